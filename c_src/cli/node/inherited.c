#include "cli/node/inherited.h"

#include <stdio.h>
#include <string.h>

#include <event2/event.h>

#include <hermod/hermod.h>

#include "cli/node/tool.h"
#include "cli/own_name.h"
#include "dist/epmd/epmd.h"
#include "launch/name_mark.h"
#include "node/node.h"

/* A script may give its command a host that never answers. So each step of the search for a node of that name is short. */
enum { STEP_MAX_MS = 500, STEPS_PER_TIMEOUT = 8 };

struct lookup {
    struct event_base *base;
    struct epmd_query *query;
    int error;
    uint16_t port;
};

static void lookup_on_port(void *arg, int error, uint16_t port) {
    struct lookup *lookup = arg;
    lookup->query = NULL;
    lookup->error = error;
    lookup->port = port;
    event_base_loopbreak(lookup->base);
}

static void lookup_run(struct lookup *lookup, hm_node *asker, const struct node_argument *node, uint64_t limit_ms) {
    const struct timeval limit = {.tv_sec = (time_t)(limit_ms / 1000), .tv_usec = (suseconds_t)(limit_ms % 1000 * 1000)};
    char alive[NODE_NAME_BYTES];
    snprintf(alive, sizeof alive, "%.*s", (int)strcspn(node->text, "@"), node->text);
    lookup->query = epmd_lookup(&asker->dist, node->host, alive, lookup_on_port, lookup);
    if (lookup->query && event_base_loopexit(lookup->base, &limit) == 0) {
        lookup->error = HM_ETIMEOUT;
        event_base_dispatch(lookup->base);
    }
    epmd_query_cancel(lookup->query);
}

/* Asks epmd on the node's host. Returns the errors of epmd_lookup, or HM_ETIMEOUT. Sets *port only on success. */
static int lookup_port(const struct settings *settings, const struct node_argument *node, uint64_t limit_ms, uint16_t *port) {
    struct lookup lookup = {.base = event_base_new(), .error = HM_ENOMEM};
    if (!lookup.base)
        return HM_ENOMEM;
    struct hm_options options = HM_OPTIONS_INIT;
    options.name = "lookup@localhost";
    options.cookie = "none"; /* this node connects only to epmd */
    options.hidden = true;
    options.no_listen = true;
    options.no_eval = true;
    options.family = settings->node.family;
    options.epmd_port = settings->node.epmd_port;
    hm_node *asker = NULL;
    char why[WHY_BYTES];
    if (hm_node_new(lookup.base, &options, &asker, why, sizeof why) == HM_OK)
        lookup_run(&lookup, asker, node, limit_ms);
    hm_node_free(asker);
    event_base_free(lookup.base);
    if (lookup.error == HM_OK)
        *port = lookup.port;
    return lookup.error;
}

/* Returns the port of --no-epmd --port, or 0. */
static uint16_t inherited_port(const struct settings *settings) {
    return settings->node.no_epmd && settings->port.first == settings->port.last ? settings->port.first : 0;
}

/* Finds a node that has no mark: a BEAM, or a daemon on another machine or system. */
static bool inherited_node_runs(const struct settings *settings, const struct node_argument *node) {
    uint64_t step_ms = settings->timeout_ms / STEPS_PER_TIMEOUT + 1;
    if (step_ms > STEP_MAX_MS)
        step_ms = STEP_MAX_MS;
    uint16_t port = inherited_port(settings);
    int error = lookup_port(settings, node, step_ms, &port);
    bool host_answers = error == HM_OK || error == HM_ENOENT || error == HM_EEPMD;

    /* epmd knows only the part before the @, and a fixed port may be any node's. Without TLS, the node tells its full name. */
    char asker[NODE_NAME_BYTES];
    char found[NODE_NAME_BYTES];
    snprintf(asker, sizeof asker, "remsh-hermod-lookup-%u@%s", tool_own_number("lookup"), node->host);
    if (host_answers && port && !settings_speak_tls(settings) && own_name_ask(node->host, port, asker, (int)step_ms, found, sizeof found))
        return strcmp(found, node->text) == 0;
    return error == HM_OK;
}

bool inherited_name_is_taken(const struct settings *settings) {
    const char *given = settings->name ? settings->name : settings->sname;
    if (!given || option_source(settings, settings->name ? "name" : "sname") != SOURCE_ENVIRONMENT)
        return false;
    struct node_argument node;
    char why[WHY_BYTES];
    if (node_argument_read(&node, given, settings, why, sizeof why) != HM_OK)
        return false;
    return name_mark_exists(node.text) || inherited_node_runs(settings, &node);
}

struct settings inherited_without_identity(const struct settings *settings) {
    struct settings own = *settings;
    own.name = NULL;
    own.sname = NULL;
    if (option_source(settings, "port") == SOURCE_ENVIRONMENT && own.port.first == own.port.last) {
        own.node.dial_port = settings->node.dial_port ? settings->node.dial_port : inherited_port(settings);
        own.port = (struct port_range){0};
    }
    return own;
}

bool inherited_skips_epmd(const struct settings *settings, const struct node_argument *target) {
    if (option_source(settings, "no-epmd") == SOURCE_ARGUMENT || option_source(settings, "port") == SOURCE_ARGUMENT)
        return settings->node.no_epmd;
    uint16_t port = inherited_port(settings);
    if (!port || !target->host || settings->node.dial_port)
        return false;
    return lookup_port(settings, target, settings->timeout_ms / 2, &port) != HM_OK;
}
