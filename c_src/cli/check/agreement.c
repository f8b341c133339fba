/* The settings on which all nodes of a cluster must agree. */
#include "cli/check/check.h"

static void agree_on_ticktime(struct check *check) {
    const struct member *slowest = NULL;
    double own_s = (double)check->plan.settings.node.net_ticktime_ms / 1000;
    MEMBERS_EACH(member, &check->members)
        if (member->has_settings && (!slowest || member->ticktime_s > slowest->ticktime_s))
            slowest = member;
    if (!slowest || !plan_set(&check->plan, "net-ticktime", "%u", slowest->ticktime_s))
        return;
    bool drops = own_s < slowest->ticktime_s;
    check_find(check, drops ? FINDING_PROBLEM : FINDING_NOTE, "ticktime", "The tick time of %s is %u s, and Hermod's is %g s. %s Use --net-ticktime %u.",
               slowest->name, slowest->ticktime_s, own_s,
               drops ? "Hermod could drop an idle member." : "Hermod would notice a dead node later than the members.", slowest->ticktime_s);
}

static void agree_on_global(struct check *check, const struct member *model) {
    const char *connect_all = model->connect_all ? "true" : "false";
    if (plan_set(&check->plan, "connect-all", "%s", connect_all))
        check_find(check, FINDING_PROBLEM, "connect_all", "%s has connect_all %s, and :global needs the same on all nodes. Use --connect-all %s.",
                   model->name, connect_all, connect_all);
    if (model->connect_all && plan_set(&check->plan, "no-prevent-overlapping-partitions", "%s", model->prevents_overlap ? "false" : "true"))
        check_find(check, FINDING_PROBLEM, "partitions",
                   "%s has prevent_overlapping_partitions %s, and :global needs the same on all nodes. %s --no-prevent-overlapping-partitions.", model->name,
                   model->prevents_overlap ? "true" : "false", model->prevents_overlap ? "Leave out" : "Use");
}

static void agree_on_ports(struct check *check, const struct member *model) {
    struct plan *plan = &check->plan;
    unsigned dialled = plan_dial_port(plan);
    if (model->dial_port && plan_set(plan, "port", "%u", model->dial_port)) {
        if (dialled)
            plan_set(plan, "no-epmd", "true");
        if (plan_dial_port(plan) != dialled)
            plan_set(plan, "dial-port", "%u", dialled);
        check_find(check, FINDING_PROBLEM, "port", "%s expects every node on port %u, so it would not find Hermod. Use %s--port %u.", model->name,
                   model->dial_port, dialled ? "--no-epmd " : "", model->dial_port);
    } else if (!model->dial_port && strcmp(model->epmd_module, "erl_epmd") == 0 && plan_set(plan, "no-epmd", "false")) {
        check_find(check, FINDING_PROBLEM, "epmd", "%s looks nodes up in epmd, so it would not find Hermod. Leave out --no-epmd.", model->name);
    }
}

void check_agreement(struct check *check) {
    const struct member *model = check->members.first;
    while (model && !model->has_settings)
        model = model->next;
    agree_on_ticktime(check);
    if (model && !check->plan.settings.node.hidden) {
        agree_on_global(check, model);
        agree_on_ports(check, model);
    }
}
