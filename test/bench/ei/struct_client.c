/*
 * Gets a list of structs from a BEAM by rpc: struct_client ei|hermod NAME PEER.
 * Each line of input is a number of calls. The program makes them, and prints how many structs it got.
 */
#include <ei.h>
#include <string.h>

#include <hermod/client.h>

#include "require.h"

static hm_client *client;
static ei_cnode node;
static int connection;
static ei_x_buff arguments, result;

static long fetch_with_hermod(void) {
    hm_term answer;
    int status = hm_client_rpc(client, 60000, &answer, "persistent_term", "get", "[bench_structs]");
    REQUIRE(status == HM_OK);
    long length = (long)hm_list_length(answer);
    hm_term_free(answer);
    return length;
}

/* Walks the answer once, as Hermod's check does. */
static long fetch_with_ei(void) {
    char module[] = "persistent_term", function[] = "get";
    int position = 0, type, length;
    result.index = 0;
    REQUIRE(ei_rpc(&node, connection, module, function, arguments.buff, arguments.index, &result) >= 0);
    REQUIRE(ei_get_type(result.buff, &position, &type, &length) == 0 && type == ERL_LIST_EXT);
    REQUIRE(ei_skip_term(result.buff, &position) == 0);
    return length;
}

static void connect_with_ei(const char *name, char *peer) {
    REQUIRE(ei_init() == 0 && ei_connect_init(&node, name, NULL, 1) >= 0);
    connection = ei_connect(&node, peer);
    REQUIRE(connection >= 0 && ei_x_new(&arguments) == 0 && ei_x_new(&result) == 0);
    REQUIRE(ei_x_format_wo_ver(&arguments, "[bench_structs]") == 0);
}

int main(int argc, char **argv) {
    struct hm_options options = HM_OPTIONS_INIT;
    char line[32];
    REQUIRE(argc == 4);
    if (strcmp(argv[1], "ei") == 0)
        connect_with_ei(argv[2], argv[3]);
    else
        REQUIRE(hm_client_open(argv[3], &options, &client) == HM_OK);
    while (fgets(line, sizeof line, stdin)) {
        long structs = 0;
        for (long calls = strtol(line, NULL, 10); calls > 0; calls--)
            structs += client ? fetch_with_hermod() : fetch_with_ei();
        printf("%ld\n", structs);
        fflush(stdout);
    }
    return client && hm_client_close(client) != HM_OK;
}
