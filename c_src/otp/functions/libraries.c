#include "otp/functions/libraries.h"

#include <limits.h>
#include <string.h>

#include "otp/otp.h"

/* How a peer asked for something that this node lacks. */
enum request { REQUEST_NAME, REQUEST_LOOKUP, REQUEST_MODULE };

static const char *const REQUEST_WORDS[] = {
    [REQUEST_NAME] = "addressed the process",
    [REQUEST_LOOKUP] = "looked up the process",
    [REQUEST_MODULE] = "asked for the module",
};

/* A library is recognized by the first parts of an atom. If the application chooses those, it is recognized by the last part. Dots separate the parts. */
static const struct library {
    const char *name;
    enum request request;
    const char *prefix, *suffix;
    const char *advice;
} LIBRARIES[] = {
    /* quantum/node_selector_broadcaster.ex, running_node?/2 */
    {"Quantum", REQUEST_LOOKUP, NULL, ".TaskSupervisor",
     "Jobs that it gives to this node do not run. Start this node with --hidden, or list the application's nodes in run_strategy"},
    /* horde/dynamic_supervisor_impl.ex and registry_impl.ex, crdt_name/1 */
    {"Horde", REQUEST_NAME, NULL, ".Crdt",
     "It counts this node as a dead member, which can cost the quorum. Start this node with --hidden, or list the application's nodes in members"},
    /* cachex/router.ex */
    {"Cachex", REQUEST_MODULE, "Elixir.Cachex", NULL,
     "Keys that it routes to this node fail. Add this node to the router's monitor_excludes (Ring), or list the application's nodes in nodes (Jump, Mod)"},
    /* swarm/tracker/tracker.ex */
    {"Swarm", REQUEST_NAME, "Elixir.Swarm.Tracker", NULL, "Processes that it places on this node do not start. Add this node to Swarm's node_blacklist"},
    /* phoenix/live_dashboard/system_info.ex, load/2 */
    {"LiveDashboard", REQUEST_MODULE, "Elixir.Phoenix.LiveDashboard", NULL,
     "Its pages cannot show this node. Select another node there, and use hermod top for this one"},
};
enum { LIBRARY_COUNT = sizeof LIBRARIES / sizeof *LIBRARIES };
_Static_assert(LIBRARY_COUNT <= sizeof((struct otp){0}.libraries_noticed) * CHAR_BIT, "each library needs a bit");

static bool library_matches(const struct library *library, struct bytes atom) {
    size_t size = strlen(library->prefix ? library->prefix : library->suffix);
    if (atom.size < size)
        return false;
    if (library->prefix)
        return memcmp(atom.at, library->prefix, size) == 0 && (atom.size == size || atom.at[size] == '.');
    return memcmp(atom.at + atom.size - size, library->suffix, size) == 0;
}

static void libraries_notice(struct hm_node *node, const hm_node_name *peer, enum request request, struct bytes atom) {
    if (!peer)
        return; /* this node asked itself */
    struct otp *otp = otp_of(node);
    for (unsigned i = 0; i < LIBRARY_COUNT; i++) {
        const struct library *library = &LIBRARIES[i];
        uint32_t bit = UINT32_C(1) << i;
        if (library->request != request || (otp->libraries_noticed & bit) || !library_matches(library, atom))
            continue;
        otp->libraries_noticed |= bit;
        log_warn(&node->log, "peer.library", "node=%s %s %s: %s there seems to mistake this node for one of its own. %s (docs/guide/cluster.md)",
                 log_escape(node_name_bytes(peer)).text, REQUEST_WORDS[request], log_escape(atom).text, library->name, library->advice);
    }
}

void libraries_on_unknown_name(struct hm_node *node, const hm_node_name *peer, struct bytes name) {
    libraries_notice(node, peer, REQUEST_NAME, name);
}

void libraries_on_failed_lookup(const hm_process *self, struct bytes name) {
    libraries_notice(self->node, self->on_behalf, REQUEST_LOOKUP, name);
}

void libraries_on_undef(const hm_process *self, hm_term module, hm_term arguments) {
    struct hm_list reader;
    struct hm_text text;
    /* code:load_binary/3 and its relatives take the module as their first argument. */
    if (hm_is_atom(module, "code") && !(hm_list_begin(arguments, &reader) && hm_list_next(&reader, &module)))
        return;
    if (hm_get_atom(module, &text))
        libraries_notice(self->node, self->on_behalf, REQUEST_MODULE, bytes_of(text.at, text.size));
}
