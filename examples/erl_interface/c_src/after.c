/* The node on Hermod: after --hidden NAME COOKIE. It serves any number of nodes until it gets SIGTERM or SIGINT. */
#include <ei.h>

#include "server.h"

int main(int argc, char **argv) { return ei_init() == 0 ? hm_main(argc, argv, start_server) : 1; }
