/* The name that the node would have, and the names of the probes. No probe takes the node's name: a running node of that name would be disconnected. */
#include <stdio.h>

#include "cli/check/check.h"
#include "cli/check/machine.h"
#include "cli/program/complain.h"
#include "launch/apply.h"

void check_name_kind(struct check *check) {
    struct plan *plan = &check->plan;
    const struct settings *settings = &plan->settings;
    const char *name = plan_name(plan), *host = settings->node.listen;
    int alive = (int)strcspn(name, "@");
    char address[HOST_BYTES], why[WHY_BYTES];
    const char *problem = settings->name || settings->sname
                              ? "Nodes with long and short names cannot connect"
                              : "This cluster has long names, and Hermod's default name is short";
    if (check->target.long_names == (settings->name != NULL))
        return;
    if (check->target.long_names) {
        if (!host || !strpbrk(host, ".:") || !host[strspn(host, "0.:")])
            host = machine_address_towards(check->target.host, settings, address) ? address : "127.0.0.1";
        plan_set(plan, "name", "%.*s@%s", alive, name, host);
        plan_unset(plan, "sname");
    } else {
        plan_set(plan, "sname", "%.*s", alive, name);
        plan_unset(plan, "name");
    }
    settings_check(&plan->settings, why, sizeof why); /* drops the other name if it came from a weaker source */
    check_find(check, FINDING_PROBLEM, "name_kind", "%s. For %s, use --%s %s.", problem, check->target.text,
               check->target.long_names ? "name" : "sname", plan_name(plan));
}

static void identity_set_up(struct check *check, struct node_setup *setup) {
    node_setup_init(setup, &check->plan.settings, NODE_COMMAND);
    node_setup_name(setup, &check->plan.settings, "hermod");
    setup->options.cookie = check->cookie;
    setup->options.dial_port = (uint16_t)plan_dial_port(&check->plan);
}

/* The round is in the name, because a member may still be trying to reach the last round's probe. The name ends with a letter, because some
 * epmd modules compute the port from trailing digits. */
bool check_open_probe(struct check *check, struct probe *probe, struct answer *outcome) {
    bool listens = probe == &check->listener;
    identity_set_up(check, &probe->setup);
    snprintf(probe->setup.name, sizeof probe->setup.name, "remsh-hermod-check-%u-%u-%s@%s", check->number, check->round, listens ? "in" : "out", check->host);
    probe->setup.options.no_listen = !listens;
    return probe_open(probe, check->base, outcome);
}

void check_identity(struct check *check) {
    struct answer outcome = {0};
    struct node_setup setup;
    hm_node *unstarted = NULL;
    identity_set_up(check, &setup);
    setup.options.log = NULL;
    outcome.error = hm_node_new(check->base, &setup.options, &unstarted, outcome.why, sizeof outcome.why);
    if (!outcome.error) {
        snprintf(check->name, sizeof check->name, "%s", hm_node_name_of(unstarted));
        check->host = check->name + strcspn(check->name, "@") + 1;
        outcome.error = apply_rpc_rules(unstarted, &check->plan.settings, outcome.why, sizeof outcome.why);
        hm_node_free(unstarted);
        if (!outcome.error && check_open_probe(check, &check->caller, &outcome))
            return;
    }
    check->code = exit_code_of(outcome.error);
    check_find(check, FINDING_BLOCKER, "start", "The node would not start: %s", outcome.why);
}

static bool identity_is_taken(struct check *check, const char *alive) {
    char name[2 * NODE_NAME_BYTES];
    snprintf(name, sizeof name, "%s@%s", alive, check->host);
    MEMBERS_EACH(member, &check->members)
        if (member_knows(member, name) && !check_is_unrelated(check, member))
            return true;
    return !check->plan.settings.node.no_epmd && probe_ask_epmd(&check->caller, alive) == HM_ETAKEN;
}

void check_name_free(struct check *check) {
    const char *option = check->target.long_names ? "name" : "sname";
    int size = (int)strcspn(check->name, "@");
    char alive[NODE_NAME_BYTES];
    unsigned suffix = 1;
    snprintf(alive, sizeof alive, "%.*s", size, check->name);
    while (identity_is_taken(check, alive))
        snprintf(alive, sizeof alive, "%.*s%u", size, check->name, ++suffix);
    if (suffix > 1 && plan_set(&check->plan, option, "%s@%s", alive, check->host))
        check_find(check, FINDING_PROBLEM, "name_taken", "The name %s is in use. Stop that node, or use --%s %s.", check->name, option,
                   plan_name(&check->plan));
}
