/* The node on Hermod, with the command line and the lifetime of before.c: own_main NAME COOKIE. */
#include <stdio.h>
#include <stdlib.h>
#include <ei.h>
#include <event2/event.h>
#include <hermod/server.h>

#include "server.h"

static hm_term parent; /* the name of the first node that connected */
static int status = 1;

static int watch_nodes(hm_process *self, void *argument) {
    (void)argument;
    return hm_monitor_nodes(self, true, true);
}

static enum hm_verdict on_node(hm_process *self, hm_term message) {
    struct event_base *base = hm_node_base(hm_node_of(self));
    hm_term name;
    if (!parent.size && hm_match(message, "{nodeup, ~t}", &name)) {
        if (hm_term_copy(name, &parent) != HM_OK)
            event_base_loopbreak(base);
    } else if (hm_match(message, "{nodedown, ~t}", &name) && hm_term_equal(name, parent)) {
        status = 0;
        event_base_loopbreak(base);
    }
    return HM_CONTINUE;
}

static void on_ready(void *node, int error, const char *why) {
    if (error) {
        fprintf(stderr, "%s\n", why);
        event_base_loopbreak(hm_node_base(node));
    } else {
        printf("%s is ready\n", hm_node_name_of(node));
        fflush(stdout);
    }
}

static void write_log(void *arg, enum hm_log_level level, const char *id, const char *text) {
    (void)arg;
    (void)level;
    fprintf(stderr, "%s: %s\n", id, text);
}

static struct hm_options options_for(const char *name, const char *cookie) {
    const char *epmd_port = getenv("ERL_EPMD_PORT");
    struct hm_options options = HM_OPTIONS_INIT;
    options.name = name;
    options.cookie = cookie;
    options.hidden = true;
    options.long_names = strpbrk(name, ".:") != NULL;
    options.epmd_port = epmd_port ? (uint16_t)atoi(epmd_port) : 0;
    options.no_eval = true;
    options.log = write_log;
    options.log_level = HM_LOG_WARN;
    return options;
}

static void run(hm_node *node) {
    static const struct hm_server_class watcher = {.module = "watcher", .init = watch_nodes, .info = on_node};
    int error = start_server(node, "");
    if (!error)
        error = hm_server_start(node, &watcher, NULL, NULL, NULL);
    if (!error)
        error = hm_node_start(node, on_ready, node);
    if (error)
        fprintf(stderr, "%s\n", hm_strerror(error));
    else
        event_base_dispatch(hm_node_base(node));
}

int main(int argc, char **argv) {
    if (argc != 3) {
        fprintf(stderr, "Usage: %s NAME COOKIE\n", argv[0]);
        return 2;
    }
    struct hm_options options = options_for(argv[1], argv[2]);
    struct event_base *base = event_base_new();
    hm_node *node = NULL;
    char why[512];
    if (!base || ei_init() != 0)
        return 1;
    if (hm_node_new(base, &options, &node, why, sizeof why) == HM_OK)
        run(node);
    else
        fprintf(stderr, "%s\n", why);
    hm_node_free(node);
    event_base_free(base);
    hm_term_free(parent);
    return status;
}
