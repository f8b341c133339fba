/* The server that replaces the receive loop of before.c. */
#ifndef SERVER_H
#define SERVER_H

#include <hermod/hermod.h>

/* Starts the server under the name `any`. Returns HM_OK or an error of hm_server_start. */
int start_server(hm_node *node, const char *argument);

#endif
