/* Which nodes does epmd know. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/node/tool.h"
#include "cli/own_name.h"

enum { ASK_MS = 500 }; /* for each step of a node that may hang */

struct names {
    const char *host; /* NULL: this one */
    char label[256];  /* the host part of what is printed */
    char epmd[300];   /* as messages name it */
    unsigned count;
};

/* Whoever can reach epmd can register any bytes: nothing but printable ASCII gets to the terminal. */
static bool is_clean(const char *name) {
    for (; *name; name++)
        if (*name <= ' ' || *name >= 0x7f || *name == '"' || *name == '\\')
            return false;
    return true;
}

/* Whoever names a host need not name it as the nodes there do, and those of a machine may have long names and short ones. Nodes that speak TLS would not
 * tell, and log it. */
static bool ask_name(const struct names *names, uint16_t port, const char *from, char *node, size_t capacity) {
    const char *certificate = getenv("HERMOD_TLS_CERT");
    return (!certificate || !*certificate) && own_name_ask(names->host ? names->host : "localhost", port, from, ASK_MS, node, capacity);
}

static void on_name(void *arg, const char *name, uint16_t port, int error) {
    struct tool *tool = arg;
    struct names *names = tool->arg;
    const struct settings *settings = tool->settings;
    if (name) {
        char node[NODE_NAME_BYTES];
        if (!is_clean(name))
            return;
        if (!ask_name(names, port, hm_node_name_of(tool->node), node, sizeof node) || !is_clean(node))
            snprintf(node, sizeof node, "%s@%s", name, names->label);
        if (settings->json)
            printf("%s{\"node\":\"%s\",\"port\":%u}", names->count ? "," : "[", node, port);
        else if (settings->quiet)
            printf("%s\n", node);
        else
            printf("%s at port %u\n", node, port);
        names->count++;
        return;
    }
    if (error) {
        tool_finish(tool, give_up(EXIT_NO_CONNECTION, "%s: %s", names->epmd,
                                  error == HM_EEPMD           ? "none answers: no node is running there, or its epmd has ended"
                                  : error == HM_ENOCONNECTION ? "there is no such host"
                                                              : hm_strerror(error)));
        return;
    }
    if (settings->json)
        puts(names->count ? "]" : "[]");
    else if (!names->count && !settings->quiet)
        fprintf(stderr, "epmd is running, but no node is registered\n");
    tool_finish(tool, EXIT_FINE);
}

static void ask(struct tool *tool) {
    struct names *names = tool->arg;
    snprintf(names->epmd, sizeof names->epmd, "epmd on %s, port %llu", names->host ? names->host : "this machine",
             (unsigned long long)tool->settings->node.epmd_port);
    tool->asked = names->epmd;
    int error = hm_epmd_names(tool->node, names->host, on_name, tool);
    if (error)
        tool_finish(tool, give_up(exit_code_of(error), "%s", hm_strerror(error)));
}

static int run(const struct settings *settings, int count, char **arguments) {
    struct names names = {.host = count ? arguments[0] : NULL};
    if (!names.host && short_host(names.label, sizeof names.label))
        strcpy(names.label, "localhost");
    if (names.host)
        snprintf(names.label, sizeof names.label, "%s", names.host);
    return tool_run_alone(settings, "names", ask, &names);
}

static const struct example examples[] = {
    {"hermod names", "One line for each node of this machine: hermod@vm at port 40123."},
    {"hermod names db.example.org", "The nodes of another machine."},
    {"ERL_EPMD_PORT=5000 hermod names --quiet", "Names only, from an epmd on another port."},
    {NULL, NULL},
};

const struct command command_names = {
    .name = "names",
    .bit = IN_NAMES,
    .arguments = "[HOST]",
    .least = 0,
    .most = 1,
    .summary = "list the nodes that run on a machine",
    .about = "Asks epmd, here or on HOST, which nodes are registered. epmd knows the part before the @ only, so "
             "each node is asked for its full name. A node that does not answer is shown with HOST, or this machine's short name.",
    .examples = examples,
    .run = run,
};
