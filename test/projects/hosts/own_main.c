/*
 * A node with its own main, which leaves malloc's settings alone: own_main NAME. It prints `ready`, and `closed NAME` for each server that a stop ends.
 * It starts the servers `journal` and `batcher`, in this order. The argument after NAME makes them restart. Their calls:
 *
 *   {keep, Term}, {echo, Term}   the second returns the term
 *   fill_small, fill_large       fills 200 MB of blocks, of 100 KB or 12 MB each
 *   free_all, free_earlier       frees them; the second keeps the last one
 *   close                        the server exits
 *   reopen                       starts `journal` again
 *   open_session                 starts the server `session`
 *   quit                         ends the program
 *   stop_in_handler              a mistake: calls hm_node_stop
 *   remember, use_remembered     a mistake after `close`: keeps `self`, and uses it
 */
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <hermod/server.h>

static char JOURNAL[] = "journal", BATCHER[] = "batcher", SESSION[] = "session";
static hm_process *remembered;
enum { BLOCKS_MAX = 2000 };
static char *blocks[BLOCKS_MAX];
static size_t block_count;

static int layer_init(hm_process *self, void *name) {
    hm_set_data(self, name);
    return HM_OK;
}

static void layer_terminate(hm_process *self, hm_term reason) {
    if (hm_is_atom(reason, "shutdown"))
        dprintf(1, "closed %s\n", (const char *)hm_data(self));
}

static void blocks_fill(size_t bytes) {
    for (; block_count < BLOCKS_MAX && block_count * bytes < 200000000; block_count++) {
        blocks[block_count] = malloc(bytes);
        if (!blocks[block_count])
            abort();
        memset(blocks[block_count], 1, bytes);
    }
}

static void blocks_free(size_t kept) {
    for (size_t i = 0; i + kept < block_count; i++)
        free(blocks[i]);
    block_count = 0;
}

static enum hm_verdict layer_call(hm_process *self, hm_term request, const hm_from *from);

static int layer_start(hm_node *node, char *name, bool restart) {
    static const struct hm_server_class layer = {.module = "layer", .init = layer_init, .call = layer_call, .terminate = layer_terminate};
    return hm_server_start(node, &layer, &(struct hm_start){.name = name, .restart = restart}, name, NULL);
}

static enum hm_verdict layer_call(hm_process *self, hm_term request, const hm_from *from) {
    hm_node *node = hm_node_of(self);
    hm_term term;
    if (hm_match(request, "{echo, ~t}", &term))
        return hm_reply(self, from, "{ok, ~t}", term);
    if (hm_is_atom(request, "reopen"))
        layer_start(node, JOURNAL, false);
    else if (hm_is_atom(request, "open_session"))
        layer_start(node, SESSION, false);
    else if (hm_is_atom(request, "fill_small"))
        blocks_fill(100000);
    else if (hm_is_atom(request, "fill_large"))
        blocks_fill(12000000);
    else if (hm_is_atom(request, "free_all"))
        blocks_free(0);
    else if (hm_is_atom(request, "free_earlier"))
        blocks_free(1);
    else if (hm_is_atom(request, "quit"))
        event_base_loopexit(hm_node_base(node), NULL);
    else if (hm_is_atom(request, "stop_in_handler"))
        hm_node_stop(node);
    else if (hm_is_atom(request, "remember"))
        remembered = self;
    else if (hm_is_atom(request, "use_remembered"))
        hm_stop(remembered, "expired");
    hm_reply(self, from, "ok");
    return hm_is_atom(request, "close") ? hm_stop(self, "normal") : HM_CONTINUE;
}

/* An optional server that fails because its helper does. Both leave a free slot. */
static int optional_init(hm_process *self, void *is_helper) {
    static const struct hm_server_class helper = {.module = "helper", .init = optional_init};
    return is_helper ? HM_EINVAL : hm_server_start(hm_node_of(self), &helper, NULL, self, NULL);
}

static void print_ready(void *arg, int error, const char *why) {
    (void)arg;
    dprintf(1, "%s\n", error ? why : "ready");
}

int main(int argc, char **argv) {
    struct event_base *base = event_base_new();
    struct hm_options options = HM_OPTIONS_INIT;
    const char *epmd_port = getenv("ERL_EPMD_PORT");
    hm_node *node;
    if (argc < 2 || !base || !epmd_port)
        return 2;
    options.name = argv[1];
    options.long_names = options.hidden = true;
    options.cookie = "secret";
    options.epmd_port = (uint16_t)strtoul(epmd_port, NULL, 10);
    static const struct hm_server_class optional = {.module = "optional", .init = optional_init};
    if (hm_node_new(base, &options, &node, NULL, 0) || hm_server_start(node, &optional, NULL, NULL, NULL) == HM_OK)
        return 1;
    bool restarts = argc > 2;
    if (layer_start(node, JOURNAL, restarts) || layer_start(node, BATCHER, restarts) || hm_node_start(node, print_ready, NULL))
        return 1;
    event_base_dispatch(base);
    hm_node_free(node);
    event_base_free(base);
    return 0;
}
