/*
 * cli/own_name: asks a node for its full name. epmd knows only the part before the @, and a connection under any other name is refused.
 */
#ifndef HM_CLI_OWN_NAME_H
#define HM_CLI_OWN_NAME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/*
 * Begins a handshake as `from` with the node on this port, and disconnects once the node has sent its name, before cookies are checked. Blocks for at most `ms`
 * in each step. Returns false if the node sends no name: it uses TLS, hangs, or refuses.
 */
bool own_name_ask(const char *host, uint16_t port, const char *from, int ms, char *name, size_t capacity);

#endif
