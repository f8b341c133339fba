/* Libraries that give work to every node. The table follows docs/reference/differences.md. */
#include "cli/check/check.h"

const struct known_library known_libraries[] = {
    {"quantum", "Quantum", true, "a job that is given to a visible Hermod node does not run, unless run_strategy excludes it"},
    {"horde", "Horde", true, "with members: :auto, a visible Hermod node counts as a dead member"},
    {"libring", "libring", false, "a ring with monitor_nodes: true needs Hermod in its node_blacklist, even if it is hidden"},
    {"cachex", "Cachex", false, "the router Ring needs Hermod in monitor_excludes, and Jump and Mod need nodes:, even if it is hidden"},
    {"swarm", "Swarm", false, "it needs Hermod in its node_blacklist, even if it is hidden"},
    {"oban", "Oban", false, "it needs no setting"},
    {"nebulex", "Nebulex", false, "it needs no setting"},
    {"phoenix_live_dashboard", "LiveDashboard", false, "its node switcher lists Hermod, and selecting it fails"},
    {NULL, NULL, false, NULL},
};

bool check_sees(const struct check *check, const struct known_library *library) {
    MEMBERS_EACH(member, &check->members)
        if (member_runs(member, library->application))
            return true;
    return false;
}

/* The patterns are strings or Regex structs. The member runs them, since POSIX has another syntax. */
static bool library_lists_node(struct check *check, const struct member *member, hm_term patterns) {
    struct hm_list list;
    bool matches = false;
    if (hm_list_begin(patterns, &list))
        for (hm_term pattern; !matches && hm_list_next(&list, &pattern);) {
            struct answer answer = {0};
            hm_map_get_atom(pattern, "source", &pattern);
            probe_call(&check->caller, member->name, &answer, "re", "run", "[~s, ~t]", check->name, pattern);
            probe_wait(&check->caller);
            matches = hm_match(answer.value, "{match, _}");
            answer_clear(&answer);
        }
    return matches;
}

static void library_judge_lists(struct check *check, const struct member *member, const char *library, hm_term options) {
    hm_term whitelist = keyword_value(options, "node_whitelist");
    bool is_used = hm_list_length(whitelist) > 0 ? library_lists_node(check, member, whitelist)
                                                 : !library_lists_node(check, member, keyword_value(options, "node_blacklist"));
    if (is_used)
        check_find(check, FINDING_PROBLEM, "library",
                   "%s would give work to Hermod, and no option prevents that. First add \"^%.*s@\" to its node_blacklist in the application.", library,
                   (int)strcspn(check->name, "@"), check->name);
}

static void library_judge_configuration(struct check *check, const struct member *member) {
    struct answer swarm = {0}, rings = {0};
    struct hm_list list;
    if (member_runs(member, "swarm"))
        probe_call(&check->caller, member->name, &swarm, "application", "get_all_env", "[swarm]");
    if (member_runs(member, "libring"))
        probe_call(&check->caller, member->name, &rings, "application", "get_env", "[libring, rings, []]");
    probe_wait(&check->caller);
    if (member_runs(member, "swarm"))
        library_judge_lists(check, member, "Swarm", swarm.value);
    if (hm_list_begin(rings.value, &list))
        for (hm_term ring, options; hm_list_next(&list, &ring);)
            if (hm_match(ring, "{_, ~t}", &options) && hm_is_atom(keyword_value(options, "monitor_nodes"), "true"))
                library_judge_lists(check, member, "libring", options);
    answer_clear(&swarm);
    answer_clear(&rings);
}

void check_libraries(struct check *check) {
    const struct settings *settings = &check->plan.settings;
    bool can_hide = !settings->register_global.count;
    for (const struct known_library *library = known_libraries; library->application; library++)
        if (library->needs_hidden && !check->given->node.hidden && check_sees(check, library)) {
            check_find(check, FINDING_PROBLEM, "library", "The cluster runs %s, which can count on every visible node. %s", library->name,
                       can_hide ? "Use --hidden." : "First exclude Hermod in the application.");
            if (can_hide)
                plan_set(&check->plan, "hidden", "true");
        }
    MEMBERS_EACH(member, &check->members)
        library_judge_configuration(check, member);
}
