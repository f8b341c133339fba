/*
 * cli/daemon/idle_options: warns about options that were given but have no effect.
 */
#ifndef HM_CLI_DAEMON_IDLE_OPTIONS_H
#define HM_CLI_DAEMON_IDLE_OPTIONS_H

#include <hermod/hermod.h>

#include "cli/program/options.h"

/* Logs a line for each such option. Call it after all servers and functions are registered, and before the node can be reached. */
void idle_options_tell(hm_node *node, const struct settings *settings);

#endif
