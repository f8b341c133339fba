/*
 * cli/node/inherited: what a command makes of variables that may be meant for a daemon.
 *
 * In a container or a service's shell, commands inherit the daemon's environment. Call these functions before the
 * command's node exists. They may block for a part of --timeout.
 */
#ifndef HM_CLI_NODE_INHERITED_H
#define HM_CLI_NODE_INHERITED_H

#include "launch/node_argument.h"

/* Whether the name comes from the environment, and a running node has it. Peers would drop that node for the command. */
bool inherited_name_is_taken(const struct settings *settings);

/* Returns the settings without that node's name and listening port. The copy borrows their strings. */
struct settings inherited_without_identity(const struct settings *settings);

/* Whether a command that does not listen follows --no-epmd. The variables alone count only for a target that epmd does
 * not know, because a daemon without epmd may run beside nodes with it. */
bool inherited_skips_epmd(const struct settings *settings, const struct node_argument *target);

#endif
