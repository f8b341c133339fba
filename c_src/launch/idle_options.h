/*
 * launch/idle_options: warns about options that were given but have no effect.
 */
#ifndef HM_LAUNCH_IDLE_OPTIONS_H
#define HM_LAUNCH_IDLE_OPTIONS_H

#include <hermod/hermod.h>

#include "launch/options/table.h"

/* Logs a line for each such option. Call it after all servers and functions are registered, and before the node can be reached. */
void idle_options_tell(hm_node *node, const struct settings *settings);

#endif
