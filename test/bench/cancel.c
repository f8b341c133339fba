/* Starts rpcs and cancels them, oldest first. Prints the CPU seconds for both: cancel NODE COOKIE COUNT. Each rpc calls this client, which never answers. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include <hermod/client.h>

enum { MAX_CALLS = 100000, BATCH = 100, TIMEOUT_MS = 60000 };

static void require_ok(int error) {
    if (error) {
        fprintf(stderr, "%s\n", hm_client_why());
        exit(1);
    }
}

/* Waits until the client's thread has handled all earlier requests. */
static void await_client(hm_client *client) {
    require_ok(hm_client_rpc(client, TIMEOUT_MS, NULL, "erlang", "node", "[]"));
}

static void await_calls(hm_client *client) {
    for (int i = 0; i < BATCH; i++) {
        hm_term message;
        require_ok(hm_client_receive(client, TIMEOUT_MS, &message));
        require_ok(hm_match(message, "{'$gen_call', _, wait}") ? HM_OK : HM_EEXIT);
        hm_term_free(message);
    }
}

int main(int argc, char **argv) {
    static hm_term refs[MAX_CALLS];
    struct hm_options options = HM_OPTIONS_INIT;
    hm_client *client;
    long count = argc == 4 ? strtol(argv[3], NULL, 10) : 0;
    hm_build *arguments = hm_build_new();
    if (count < 1 || count > MAX_CALLS || !arguments)
        return 2;
    options.cookie = argv[2];
    require_ok(hm_client_open(argv[1], &options, &client));
    hm_put_format(arguments, "[~p, wait, infinity]", hm_client_self(client));
    await_client(client);

    clock_t start = clock();
    for (long i = 0; i < count; i++) {
        require_ok(hm_client_rpc_start(client, TIMEOUT_MS, &refs[i], "gen_server", "call", hm_build_term(arguments)));
        if ((i + 1) % BATCH == 0)
            await_calls(client);
    }
    for (long i = 0; i < count; i++) {
        require_ok(hm_client_cancel(client, refs[i]));
        hm_term_free(refs[i]);
        if ((i + 1) % BATCH == 0)
            await_client(client);
    }
    printf("%.6f\n", (double)(clock() - start) / CLOCKS_PER_SEC);
    hm_build_free(arguments);
    return hm_client_close(client) != HM_OK;
}
