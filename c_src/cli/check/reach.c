/* Can the node connect to every member? */
#include "cli/check/check.h"
#include "cli/check/machine.h"
#include "cli/program/complain.h"

static bool reach_has_other_name(const struct answer *dial) {
    return strstr(dial->why, "certificate that is not for") != NULL;
}

static bool reach_is_unregistered(const struct answer *dial) {
    return dial->error == HM_EEPMD || strstr(dial->why, "no such node");
}

static const char *reach_advice(const struct settings *settings, const struct answer *dial) {
    if (reach_is_unregistered(dial))
        return " If the cluster runs without epmd, give its port with --no-epmd --port PORT.";
    if (!strstr(dial->why, "accept our certificate") && !strstr(dial->why, "connection closed"))
        return "";
    if (!settings_speak_tls(settings))
        return " If the cluster uses TLS, give --tls-cert, --tls-key and --tls-ca.";
    return settings->node.tls_client_certificate ? "" : " If the cluster has separate client certificates, give --tls-client-cert and --tls-client-key.";
}

/* How far an attempt to connect got. */
enum progress { PROGRESS_NONE, PROGRESS_CERTIFICATE, PROGRESS_COOKIE, PROGRESS_CONNECTED };

static enum progress reach_progress(const struct answer *dial) {
    if (!dial->error)
        return PROGRESS_CONNECTED;
    if (dial->error == HM_ECOOKIE)
        return PROGRESS_COOKIE;
    return reach_has_other_name(dial) ? PROGRESS_CERTIFICATE : PROGRESS_NONE;
}

/* Tries one more option on a member that was not reached. The plan keeps it only if the attempt gets further: another option may be wrong too. */
static bool reach_try(struct check *check, const struct member *member, const char *option, const char *value) {
    struct plan before = check->plan;
    struct answer outcome = {0};
    probe_close(&check->caller);
    plan_init(&check->plan, &before.settings);
    check->plan.changes = before.changes;
    if (plan_set(&check->plan, option, "%s", value) && check_open_probe(check, &check->caller, &outcome)) {
        probe_connect(&check->caller, member->name, &outcome);
        probe_wait(&check->caller);
    }
    probe_close(&check->caller);
    bool helps = check->plan.changes > before.changes && reach_progress(&outcome) > reach_progress(&member->dial);
    plan_fini(helps ? &before : &check->plan);
    if (!helps)
        check->plan = before;
    return helps;
}

/* NODE cannot be asked for its settings, so these are guesses. None of them turns a check of TLS off. */
static bool reach_guess(struct check *check, const struct member *target) {
    const struct settings *settings = &check->plan.settings;
    char name[HOST_BYTES];
    if (reach_has_other_name(&target->dial) && machine_certificate_name(settings->node.tls_certificate, name) &&
        reach_try(check, target, "tls-peer-name", name))
        check_find(check, FINDING_PROBLEM, "tls_name", "The certificate of %s is for the same name as ours. Use --tls-peer-name %s.",
                   target->name, name);
    else if (settings->node.no_epmd && reach_try(check, target, "no-epmd", "false"))
        check_find(check, FINDING_PROBLEM, "epmd", "%s is found through epmd. Leave out --no-epmd.", target->name);
    else if (reach_is_unregistered(&target->dial) && settings->port.first && reach_try(check, target, "no-epmd", "true"))
        check_find(check, FINDING_PROBLEM, "epmd", "%s runs without epmd. Use --no-epmd.", target->name);
    else
        return false;
    return true;
}

static void reach_complain(struct check *check, enum severity severity, const struct member *member) {
    const char *why = member->dial.why;
    check_find(check, severity, "dial", "Hermod cannot connect to %s: %s%s%s", member->name, why, check_full_stop(why),
               reach_advice(&check->plan.settings, &member->dial));
}

static void reach_add_connects(struct check *check) {
    const struct settings *settings = &check->plan.settings;
    for (size_t i = 0; i < settings->connect.count;) {
        struct node_argument node;
        char why[WHY_BYTES];
        if (node_argument_read(&node, settings->connect.items[i], settings, why, sizeof why) || node.long_names != check->target.long_names) {
            check_find(check, FINDING_PROBLEM, "connect", "--connect %s is not a %s node name. Leave it out.", settings->connect.items[i],
                       check->target.long_names ? "long" : "short");
            check_remove_connect(check, i);
            continue;
        }
        if (strcmp(node.text, check->name) != 0)
            members_add(&check->members, node.text);
        i++;
    }
}

/* A fixed port reaches one member of a cluster with epmd, but seldom the others. */
static bool reach_use_epmd(struct check *check) {
    const struct member *target = check->members.first;
    if (!target->has_settings || target->dial_port || strcmp(target->epmd_module, "erl_epmd") != 0)
        return false;
    bool had_port = plan_unset(&check->plan, "dial-port");
    if (!plan_set(&check->plan, "no-epmd", "false") && !had_port)
        return false;
    check_find(check, FINDING_PROBLEM, "epmd", "The members find each other through epmd. Leave out --no-epmd and --dial-port.");
    return true;
}

static void reach_judge_answers(struct check *check, const struct member *member) {
    for (size_t i = 0; i < ASK_COUNT; i++) {
        const struct answer *answer = &member->answers[i];
        if (answer->error && (answer->error != HM_EEXIT || i == ASK_NODES)) {
            bool is_target = member == check->members.first;
            enum severity severity = check->given->node.hidden ? FINDING_NOTE : FINDING_PROBLEM;
            check_find(check, is_target ? FINDING_BLOCKER : severity, "unanswered", "%s does not answer calls (%s), so the check is incomplete.",
                       member->name, answer->why);
            if (!is_target)
                check_hide(check);
            return;
        }
    }
    if (!member->has_settings)
        check_find(check, FINDING_NOTE, "no_settings", "%s does not report its settings. It may be another Hermod node.", member->name);
}

void check_reach(struct check *check) {
    struct member *target = members_add(&check->members, check->target.text);
    if (!target)
        return;
    target->listed = true;
    reach_add_connects(check);
    members_visit(&check->members, &check->caller);
    if (!target->reached) {
        if (!reach_guess(check, target)) {
            check->code = exit_code_of_connection(target->dial.error);
            reach_complain(check, FINDING_BLOCKER, target);
        }
        return;
    }
    MEMBERS_EACH(member, &check->members) {
        if (member->reached) {
            reach_judge_answers(check, member);
            continue;
        }
        if (member->listed && check_needs(check, member) && reach_use_epmd(check))
            return;
        bool is_expected = !check->given->node.hidden || check_connect_index(check, member) >= 0;
        reach_complain(check, is_expected ? FINDING_PROBLEM : FINDING_NOTE, member);
        if (member->listed)
            check_hide(check);
    }
}
