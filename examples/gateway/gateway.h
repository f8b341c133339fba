#ifndef GATEWAY_H
#define GATEWAY_H

#include <hermod/server.h>

/* Starts the server `scale` for the serial port at path. Borrows the path for the life of the node. */
int hermod_load(hm_node *node, const char *path);

#endif
