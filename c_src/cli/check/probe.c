#include "cli/check/probe.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include <event2/event.h>

#include <hermod/log.h>
#include <hermod/rpc.h>

#include "cli/node/tool.h"
#include "node/node.h"

enum { POLL_US = 10000 };

void answer_clear(struct answer *answer) {
    hm_term_free(answer->value);
    *answer = (struct answer){0};
}

static void answer_begin(struct answer *answer, struct probe *probe) {
    answer_clear(answer);
    answer->probe = probe;
    probe->pending++;
}

static void answer_end(void *arg, int error, const char *text) {
    struct answer *answer = arg;
    answer->error = error;
    snprintf(answer->why, sizeof answer->why, "%s", text && *text ? text : hm_strerror(error));
    answer->probe->pending--;
}

static int probe_init_process(hm_process *self, void *argument) {
    struct probe *probe = argument;
    probe->self = self;
    return HM_OK;
}

/* The file of --listen unix:PATH would keep the next probe, and then the node, from listening. */
static void probe_remove_socket_file(const hm_node *node) {
    size_t prefix = strlen("unix:");
    if (node->listener && node->listen && strncmp(node->listen, "unix:", prefix) == 0 &&
        node->listen[prefix] != '@')
        unlink(node->listen + prefix);
}

/* Only the log says why an incoming handshake failed. Those lines begin with "node=NAME ". */
static void probe_on_log(void *arg, enum hm_log_level level, const char *id, const char *text) {
    struct probe *probe = arg;
    bool is_refusal = level == HM_LOG_WARN && strncmp(id, "hs.", strlen("hs.")) == 0;
    const char *space = strchr(text, ' ');
    if (is_refusal && space)
        snprintf(probe->refusal, sizeof probe->refusal, "%s", space + 1);
    if (probe->prints_log && (!is_refusal || probe->prints_handshakes))
        log_lines_write(&probe->setup.log, level, id, text);
}

bool probe_open(struct probe *probe, struct event_base *base, struct answer *outcome) {
    static const struct hm_server_class probe_class = {.module = "hermod_check", .init = probe_init_process};
    const struct settings *settings = probe->setup.settings;
    struct hm_options *options = &probe->setup.options;
    options->hidden = options->no_eval = options->no_atom_cache = true;
    options->tune_peers = false;
    options->epmd_start = NULL;
    if (options->setup_ms > settings->timeout_ms)
        options->setup_ms = (uint32_t)settings->timeout_ms;
    probe->prints_log = option_source(settings, "log-level") == SOURCE_ARGUMENT;
    options->log = probe_on_log;
    options->log_arg = probe;
    outcome->error = node_setup_node(&probe->setup, base, &probe->node, outcome->why, sizeof outcome->why);
    if (outcome->error)
        return false;
    probe->prints_handshakes = log_wants(probe->node->dist.log, LOG_WARN, "hs.tls");
    if (!probe->prints_handshakes)
        hm_log_set_level(probe->node, "hs", HM_LOG_WARN);
    answer_begin(outcome, probe);
    int error = hm_server_start(probe->node, &probe_class, NULL, probe, NULL);
    if (!error)
        error = hm_node_start(probe->node, answer_end, outcome);
    if (error)
        answer_end(outcome, error, error == HM_ESYSTEM ? strerror(errno) : NULL);
    probe_remove_socket_file(probe->node);
    probe_wait(probe);
    return !outcome->error;
}

void probe_close(struct probe *probe) {
    hm_node_free(probe->node);
    probe->node = NULL;
}

void probe_connect(struct probe *probe, const char *node, struct answer *answer) {
    answer_begin(answer, probe);
    int error = hm_connect(probe->node, hm_node_find(probe->node, node), answer_end, answer);
    if (error)
        answer_end(answer, error, NULL);
}

static enum hm_verdict probe_on_result(hm_process *self, void *arg, const struct hm_rpc_result *result) {
    struct answer *answer = arg;
    (void)self;
    answer_end(answer, result->error ? result->error : hm_term_copy(result->value, &answer->value), NULL);
    return HM_CONTINUE;
}

void probe_call(struct probe *probe, const char *node, struct answer *answer, const char *module, const char *function, const char *arguments, ...) {
    const hm_node_name *peer = hm_node_find(probe->node, node);
    hm_build *build = hm_build_new();
    int error = HM_ENOMEM;
    answer_begin(answer, probe);
    if (build && peer) {
        va_list values;
        va_start(values, arguments);
        hm_put_vformat(build, arguments, values);
        va_end(values);
        struct hm_rpc call = HM_RPC(peer, module, function, hm_build_term(build), (int64_t)probe->setup.settings->timeout_ms);
        error = hm_rpc_call(probe->self, &call, probe_on_result, answer);
    }
    hm_build_free(build);
    if (error)
        answer_end(answer, error, NULL);
}

void probe_wait(struct probe *probe) {
    while (probe->pending)
        event_base_loop(hm_node_base(probe->node), EVLOOP_ONCE);
}

bool probe_poll(struct probe *probe, int64_t deadline_us) {
    const struct timeval moment = {.tv_usec = POLL_US};
    struct event_base *base = hm_node_base(probe->node);
    return tool_now_us() < deadline_us && event_base_loopexit(base, &moment) == 0 && event_base_dispatch(base) >= 0;
}

struct name_search {
    struct answer answer;
    const char *name;
    bool found;
};

static void probe_on_name(void *arg, const char *name, uint16_t port, int error) {
    struct name_search *search = arg;
    (void)port;
    if (name)
        search->found |= strcmp(name, search->name) == 0;
    else
        answer_end(&search->answer, error, NULL);
}

int probe_ask_epmd(struct probe *probe, const char *name) {
    struct name_search search = {.name = name};
    answer_begin(&search.answer, probe);
    int error = hm_epmd_names(probe->node, NULL, probe_on_name, &search);
    if (error)
        answer_end(&search.answer, error, NULL);
    probe_wait(probe);
    return search.answer.error ? HM_EEPMD : search.found ? HM_ETAKEN : HM_OK;
}

uint64_t probe_knocks(const struct probe *probe) {
    const struct dist *dist = &probe->node->dist;
    uint64_t count = dist->half_open;
    for (size_t i = 0; i < sizeof dist->counters.refused / sizeof *dist->counters.refused; i++)
        count += dist->counters.refused[i];
    return count;
}
