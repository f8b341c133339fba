#ifndef SENSORS_H
#define SENSORS_H

#include <hermod/server.h>

/* Starts the server `sensors`. */
int hermod_load(hm_node *node, const char *argument);

#endif
