/* launch/apply: applies settings to a node, in the same way for the daemon and for hm_main. Prints nothing: errors come with a sentence in why. */
#ifndef HM_LAUNCH_APPLY_H
#define HM_LAUNCH_APPLY_H

#include <hermod/hermod.h>

#include "launch/options/table.h"

/* Sets everything except the name, the cookie and the log function. The options borrow from the settings. Exports the variables that epmd reads. */
void apply_options(struct hm_options *options, const struct settings *settings);
/* Sets the levels of single modules. any_module: unknown modules are accepted, because the user's servers may log under them. */
int apply_log_levels(hm_node *node, const struct settings *settings, bool any_module, char *why, size_t capacity);
/* Applies --allow-rpc and --deny-rpc. */
int apply_rpc_rules(hm_node *node, const struct settings *settings, char *why, size_t capacity);
/* Checks the names of --connect. With dial, it also connects to them, for which the node must be ready. */
int apply_connects(hm_node *node, const struct settings *settings, bool dial, char *why, size_t capacity);
/* Calls hm_node_start. HM_EINVAL: this machine does not have the address of --listen. */
int apply_start(hm_node *node, const struct settings *settings, hm_node_ready *ready, void *arg, char *why, size_t capacity);
/* What the user can do about an error that `ready` got. Returns a static string to append to its text, or "". */
const char *apply_start_advice(int error, const char *text);

#endif
