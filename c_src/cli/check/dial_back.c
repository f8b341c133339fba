/* Can the members connect to the node? A second probe listens as the node would, and each member is asked to connect to it. */
#include <errno.h>
#include <stdio.h>

#include "cli/check/check.h"
#include "cli/check/machine.h"
#include "cli/node/tool.h"

enum { EPMD_START_US = 3000000, KNOCK_US = 500000, DYNAMIC_PORT_FIRST = 49152 };

void check_hide(struct check *check) {
    const char *risk = "A visible node needs a connection to every member. While one is missing, Hermod stays outside :global and shares no global names.";
    if (check->plan.settings.node.hidden)
        return;
    if (check->plan.settings.register_global.count)
        check_find(check, FINDING_BLOCKER, "visible", "%s With --register-global, the node cannot be hidden instead.", risk);
    else if (plan_set(&check->plan, "hidden", "true"))
        check_find(check, FINDING_PROBLEM, "visible", "%s Use --hidden.", risk);
}

/* `hermod start` would start an epmd that stays. Ours exits with the check. */
static void back_provide_epmd(struct check *check) {
    const struct settings *settings = &check->plan.settings;
    if (settings->node.no_epmd || !settings->start_epmd || check->epmd || probe_ask_epmd(&check->caller, "") != HM_EEPMD)
        return;
    check->epmd = machine_start_epmd(settings);
    int64_t deadline_us = tool_now_us() + EPMD_START_US;
    while (check->epmd && probe_ask_epmd(&check->caller, "") == HM_EEPMD && probe_poll(&check->caller, deadline_us))
        continue;
}

/* Adds --listen with the host of the node's name, if the port is free there. */
static bool back_try_own_address(struct check *check) {
    struct answer outcome = {0};
    unsigned changes = check->plan.changes;
    probe_close(&check->listener);
    if (!plan_set(&check->plan, "listen", "%s", check->host))
        return false;
    if (check_open_probe(check, &check->listener, &outcome) || outcome.error == HM_EEPMD)
        return true;
    probe_close(&check->listener);
    plan_unset(&check->plan, "listen");
    check->plan.changes = changes;
    return false;
}

/* The members expect every node on one port, which is taken on this machine. A hidden node can connect to them, and listen elsewhere. */
static void back_give_up_port(struct check *check) {
    struct plan *plan = &check->plan;
    unsigned port = plan_dial_port(plan);
    if (plan->settings.register_global.count) {
        check_find(check, FINDING_BLOCKER, "listen",
                   "The cluster's port %u is in use on this machine, and --register-global needs a visible node on that port. "
                   "Let each node listen on an address of its own, or use another machine.", port);
        return;
    }
    plan_set(plan, "hidden", "true");
    plan_set(plan, "dial-port", "%u", port);
    enum option_source source = option_source(check->given, "port");
    if (source == SOURCE_DEFAULT || source == SOURCE_ARGUMENT)
        plan_unset(plan, "port");
    else /* a command can only override a variable or a line of a file */
        plan_set(plan, "port", "%d-%d", DYNAMIC_PORT_FIRST, UINT16_MAX);
    check_find(check, FINDING_PROBLEM, "listen",
               "The cluster's port %u is in use on this machine, so the members cannot connect to Hermod. Use --hidden --dial-port %u instead of --port %u.",
               port, port, port);
}

static bool back_listen(struct check *check) {
    struct plan *plan = &check->plan;
    const struct settings *settings = &plan->settings;
    struct answer outcome = {0};
    back_provide_epmd(check);
    if (check_open_probe(check, &check->listener, &outcome))
        return true;
    if (outcome.error == HM_EEPMD) {
        bool fixed = settings->node.dial_port && plan_set(plan, "no-epmd", "true");
        check_find(check, fixed ? FINDING_PROBLEM : FINDING_BLOCKER, "epmd", "The node would not start: %s. %s", outcome.why,
                   fixed ? "Use --no-epmd." : "Start epmd on this machine.");
    } else if (!settings->node.listen && settings->port.first && back_try_own_address(check)) {
        check_find(check, FINDING_PROBLEM, "listen", "Hermod cannot listen on port %u of all addresses: %s. It needs an address of its own (--listen).",
                   settings->port.first, outcome.why);
    } else if (settings->port.first && settings->port.first == plan_dial_port(plan) && strcmp(outcome.why, strerror(EADDRINUSE)) == 0) {
        back_give_up_port(check);
    } else {
        check_find(check, FINDING_BLOCKER, "listen", "Hermod cannot listen on %s, port %u: %s. Use another --listen or --port.",
                   settings->node.listen ? settings->node.listen : "all addresses", settings->port.first, outcome.why);
    }
    return false;
}

static void back_fail(struct member *member, const char *why) {
    member->dial_back = BACK_FAILS;
    snprintf(member->back.why, sizeof member->back.why, "%s", why);
}

/* Has each member open a plain TCP connection first. Without epmd, our host and port may lead to another member. That one would take a handshake
 * for a restart of the caller, and close their connection ("alive" in dist_util.erl). Returns false unless all connections arrived here. */
static bool back_knock(struct check *check) {
    unsigned port = hm_node_port(check->listener.node);
    uint64_t expected = probe_knocks(&check->listener);
    MEMBERS_EACH(member, &check->members) {
        if (check_is_unrelated(check, member))
            continue;
        if (member->dial_port && member->dial_port != port)
            back_fail(member, "it expects nodes on another port");
        else if (member->has_settings)
            probe_call(&check->caller, member->name, &member->back, "gen_tcp", "connect", "[~c, ~u, [~a], ~u]", check->host, (uint64_t)port,
                       strstr(member->protocol, "inet6") ? "inet6" : "inet", check->given->timeout_ms);
    }
    probe_wait(&check->caller);
    MEMBERS_EACH(member, &check->members) {
        if (!member->back.probe)
            continue;
        if (hm_match(member->back.value, "{ok, _}"))
            expected++;
        else if (hm_match(member->back.value, "{error, nxdomain}"))
            back_fail(member, "it finds no address for that host");
        else if (hm_match(member->back.value, "{error, econnrefused}"))
            back_fail(member, "the connection is refused; the host must lead to the address of --listen");
        else if (hm_match(member->back.value, "{error, _}") && !hm_match(member->back.value, "{error, timeout}"))
            back_fail(member, "it has no route to that host");
        else
            back_fail(member, "the port does not answer; choose a --port that the firewall allows");
    }
    int64_t deadline_us = tool_now_us() + KNOCK_US;
    while (probe_knocks(&check->listener) < expected)
        if (!probe_poll(&check->listener, deadline_us))
            return false;
    return true;
}

static void back_ask(struct check *check, struct member *member) {
    probe_call(&check->caller, member->name, &member->back, "net_kernel", "connect_node", "[~a]", hm_node_name_of(check->listener.node));
}

/* TLS fails before a peer has sent its name. So a member that failed tries again alone, and the listener's reason is then about that member. */
static void back_judge(struct check *check, struct member *member) {
    char *refusal = check->listener.refusal;
    *refusal = '\0';
    if (hm_is_atom(member->back.value, "false")) {
        back_ask(check, member);
        probe_wait(&check->caller);
        int64_t deadline_us = tool_now_us() + KNOCK_US;
        while (!*refusal && probe_poll(&check->listener, deadline_us))
            continue;
    }
    if (hm_is_atom(member->back.value, "true")) {
        member->dial_back = BACK_WORKS;
    } else if (strstr(refusal, "shows no certificate")) {
        back_fail(member, "it shows no client certificate, and Hermod requires one. Give the member a client certificate, or check again with "
                          "--tls-verify dialled. With that option, a peer needs only the cookie to connect to Hermod");
    } else if (*refusal) {
        member->dial_back = BACK_FAILS;
        snprintf(member->back.why, sizeof member->back.why, "the member %s", refusal);
    } else {
        back_fail(member, "the lookup of the port or the handshake fails");
    }
}

static void back_connect(struct check *check) {
    bool arrived = back_knock(check), is_safe = true;
    MEMBERS_EACH(member, &check->members) {
        if (!arrived && member->back.probe && member->dial_back != BACK_FAILS)
            back_fail(member, "that host and port lead to another program");
        is_safe &= member->dial_back != BACK_FAILS;
    }
    /* A member that does not report its settings cannot knock either. */
    unsigned fixed_port = plan_dial_port(&check->plan);
    is_safe &= !fixed_port || fixed_port == hm_node_port(check->listener.node);
    MEMBERS_EACH(member, &check->members)
        if (member->reached && member->dial_back != BACK_FAILS && (member->has_settings || is_safe) && !check_is_unrelated(check, member))
            back_ask(check, member);
    probe_wait(&check->caller);
    MEMBERS_EACH(member, &check->members)
        if (member->back.probe && member->dial_back != BACK_FAILS)
            back_judge(check, member);
}

/* Corrects the host or port if that may let the member through. */
static bool back_correct(struct check *check, const struct member *member) {
    struct plan *plan = &check->plan;
    const struct settings *settings = &plan->settings;
    char address[HOST_BYTES];
    if (settings->name && !settings->node.listen && !settings_speak_tls(settings) && machine_address_towards(check->target.host, settings, address) &&
        plan_set(plan, "name", "%.*s@%s", (int)strcspn(check->name, "@"), check->name, address)) {
        check_find(check, FINDING_PROBLEM, "host", "This machine reaches the cluster from %s. Use --name %s.", address, settings->name);
        return true;
    }
    if (!settings->port.first && strstr(member->back.why, "firewall") && plan_set(plan, "port", "%u-%u", member->port_first, member->port_last)) {
        check_find(check, FINDING_PROBLEM, "port", "A firewall may allow only the members' ports. Use --port %u-%u.", member->port_first, member->port_last);
        return true;
    }
    return false;
}

void check_dial_back(struct check *check) {
    const struct member *failed = NULL;
    bool hidden = check->plan.settings.node.hidden;
    if (!back_listen(check))
        return;
    back_connect(check);
    MEMBERS_EACH(member, &check->members)
        if (member->dial_back == BACK_FAILS) {
            failed = member;
            check_find(check, hidden ? FINDING_NOTE : FINDING_PROBLEM, "dial_back", "%s cannot connect to a node on %s: %s%s", member->name, check->host,
                       member->back.why, check_full_stop(member->back.why));
        }
    if (failed && !hidden && !back_correct(check, failed))
        check_hide(check);
}
