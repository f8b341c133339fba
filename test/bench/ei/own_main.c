/* Runs hermod_server.c in a program of its own: own_main NAME. Unlike `hermod start`, such a program leaves malloc's settings alone. */
#include <event2/event.h>
#include <hermod/hermod.h>

#include "require.h"

int hermod_load(hm_node *node, const char *argument);

int main(int argc, char **argv) {
    struct event_base *base = event_base_new();
    struct hm_options options = HM_OPTIONS_INIT;
    const char *epmd_port = getenv("ERL_EPMD_PORT");
    hm_node *node;
    char why[200];
    REQUIRE(argc == 2 && base && epmd_port);
    options.name = argv[1];
    options.cookie = getenv("COOKIE");
    options.epmd_port = (uint16_t)strtoul(epmd_port, NULL, 10);
    REQUIRE(hm_node_new(base, &options, &node, why, sizeof why) == HM_OK);
    REQUIRE(hermod_load(node, "") == HM_OK && hm_node_start(node, NULL, NULL) == HM_OK);
    return event_base_dispatch(base);
}
