/*
 * cli/deliver: what cast and send have in common: one message to a named process, and nothing comes back.
 */
#ifndef HM_CLI_DELIVER_H
#define HM_CLI_DELIVER_H

#include "cli/node/tool.h"
#include "cli/patient_call.h"
#include "cli/program/options.h"

/* arguments: NODE NAME TERM. Returns the exit code. */
int deliver(const struct settings *settings, const char *command, char **arguments, bool cast);

/* Asks a node something behind the messages that the tool has sent to it. Pass the error that `done` gets to deliver_is_late. */
int deliver_confirm(struct patient_call *call, struct tool *tool, const hm_node_name *node, hm_call_done *done, void *arg);
/* Whether the node should have answered, and has not. It then says so on standard error. */
bool deliver_is_late(const struct tool *tool, const hm_node_name *node, int error);

#endif
