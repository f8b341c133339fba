/* The report of the status page: over the daemon's services, and over servers that answer what no service would. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <hermod/metrics.h>
#include <hermod/pg.h>

#include "http/report.h"
#include "http/view.h"
#include "services/services.h"
#include "support/between.h"
#include "support/service_config.h"

static const char *const NO_TRACKERS[] = {NULL};
static const char *const ONE_TRACKER[] = {"Elixir.MyApp.Presence", NULL};

struct world {
    struct event_base *base;
    hm_node *node;
    struct report *report;
    hm_process *self;   /* of the false servers, the last one */
    const char *answer; /* a pattern for hm_reply; NULL: none ever */
    unsigned asked, given, failed;
    char *json;
};

static void give(void *arg, const char *search, struct block *json) {
    struct world *world = arg;
    (void)search;
    world->given++;
    world->failed += json == NULL;
    free(world->json);
    world->json = json ? calloc(1, json->size + 1) : NULL;
    if (json)
        memcpy(world->json, json->at, json->size);
}

static void start(struct world *world, const char *const *trackers) {
    struct hm_options options = HM_OPTIONS_INIT;
    struct report_options report = {NO_TRACKERS, trackers, give, world};
    memset(world, 0, sizeof *world);
    world->base = event_base_new();
    options.name = "n@host";
    options.cookie = "c";
    options.log_level = HM_LOG_ERROR;
    assert_int_equal(hm_node_new(world->base, &options, &world->node, NULL, 0), 0);
    assert_int_equal(report_start(world->node, &report, &world->report), 0);
}

static void stop_world(struct world *world) {
    hm_node_free(world->node);
    report_free(world->report);
    event_base_free(world->base);
    free(world->json);
}

static const char *search_for(struct world *world, const char *search) {
    unsigned given = world->given;
    assert_int_equal(report_ask(world->report, search), 0);
    while (world->given == given)
        event_base_loop(world->base, EVLOOP_ONCE);
    assert_non_null(world->json);
    return world->json;
}

static const char *ask(struct world *world) {
    return search_for(world, "");
}

static void has(const struct world *world, const char *part) {
    if (!strstr(world->json, part))
        fail_msg("no %s in %s", part, world->json);
}

/* ---- false servers ---- */

static int init(hm_process *self, void *argument) {
    struct world *world = argument;
    hm_set_data(self, world);
    world->self = self;
    return 0;
}

static enum hm_verdict on_call(hm_process *self, hm_term request, const hm_from *from) {
    struct world *world = hm_data(self);
    assert_true(hm_match(request, "{scan, _, _, _}"));
    world->asked++;
    return world->answer ? hm_reply(self, from, world->answer) : HM_CONTINUE;
}

static const struct hm_server_class false_class = {.module = "pubsub", .init = init, .call = on_call};

static void pretend(struct world *world, const char *name) {
    assert_int_equal(hm_server_start(world->node, &false_class, &(struct hm_start){.name = name}, world, NULL), 0);
}

/* ---- tests ---- */

static void a_node_without_services_has_its_numbers(void **state) {
    struct world world;
    (void)state;
    start(&world, NO_TRACKERS);
    ask(&world);
    assert_int_equal(strncmp(world.json, "{\"node\":\"n@host\",\"version\":\"" HM_VERSION "\",\"time\":", 30), 0);
    has(&world, "{\"name\":\"hermod_processes\",\"kind\":\"gauge\",\"labels\":[],\"samples\":[[[],");
    has(&world, "\"topics\":{\"rows\":[],\"silent\":[],\"total\":0,\"found\":0,\"runs\":false,\"pending\":false}");
    stop_world(&world);
}

static void it_shows_what_services_and_groups_have(void **state) {
    struct world world;
    hm_build *group = hm_build_new();
    (void)state;
    start(&world, NO_TRACKERS);
    pretend(&world, "member");
    hm_put_format(group, "{~s, 1}", "<workers>");
    assert_int_equal(hm_pg_start(world.node, "other"), 0);
    assert_int_equal(hm_pg_join(world.node, "other", hm_build_term(group), hm_self(world.self)), 0);
    assert_int_equal(hm_pg_join(world.node, "other", hm_build_term(group), hm_self(world.self)), 0);
    hm_build_free(group);
    world.answer = "{[{3, {other, 3}}, {4, {<<\"a \\\"b\\\" topic\">>, 4}}], 7, 7, 0, 0}";
    pretend(&world, "pubsub");
    ask(&world);
    has(&world, "\"groups\":{\"rows\":[[\"other\",\"{\\\"\\u003cworkers\\u003e\\\", 1}\",2,2]],\"silent\":[],\"total\":1,");
    has(&world, "\"topics\":{\"rows\":[[\"\\\"a \\\\\\\"b\\\\\\\" topic\\\"\",4],[\":other\",3]],\"silent\":[],\"total\":7,");
    stop_world(&world);
}

static void presences_name_their_tracker(void **state) {
    struct world world;
    (void)state;
    start(&world, ONE_TRACKER);
    world.answer = "{[{1, {<<\"room\">>, <<\"ann\">>, 'n@host'}}, {1, {<<\"room\">>, 7, 'm@host'}}], 2, 2, 0, 0}";
    pretend(&world, "Elixir.MyApp.Presence");
    ask(&world);
    has(&world, "\"presences\":{\"rows\":[[\"MyApp.Presence\",\"\\\"room\\\"\",\"\\\"ann\\\"\",\"n@host\"],"
                "[\"MyApp.Presence\",\"\\\"room\\\"\",\"7\",\"m@host\"]],\"silent\":[],\"total\":2,");
    stop_world(&world);
}

/* Another server may have the name of a service. */
static void what_makes_no_sense_is_left_out(void **state) {
    static const char *const ANSWERS[] = {"ok", "{error, no_memory}", "{1, 2}", "{a, []}", "{[{1, {c, d}}], 1, 1, 0, 0}", "{[a | b], 1, 1, 0, 0}"};
    (void)state;
    for (size_t i = 0; i < sizeof ANSWERS / sizeof *ANSWERS; i++) {
        struct world world;
        start(&world, ONE_TRACKER);
        world.answer = ANSWERS[i];
        pretend(&world, "pubsub");
        pretend(&world, "Elixir.MyApp.Presence");
        ask(&world);
        assert_int_equal(world.asked, 2);
        has(&world, "\"topics\":{\"rows\":[],\"silent\":[\"pubsub\"]");
        has(&world, "\"presences\":{\"rows\":[]");
        stop_world(&world);
    }
}

static void a_service_that_is_silent_is_named(void **state) {
    struct world world;
    (void)state;
    start(&world, NO_TRACKERS);
    pretend(&world, "pubsub");
    ask(&world);
    assert_int_equal(world.asked, 1);
    has(&world, "\"topics\":{\"rows\":[],\"silent\":[\"pubsub\"],\"total\":0,\"found\":0,\"runs\":true,");
    stop_world(&world);
}

/* Many look, and the services are asked once. */
static void one_answer_is_for_all(void **state) {
    struct world world;
    (void)state;
    start(&world, NO_TRACKERS);
    world.answer = "{[], 0, 0, 0, 0}";
    pretend(&world, "pubsub");
    for (int i = 0; i < 10; i++)
        assert_int_equal(report_ask(world.report, ""), 0);
    while (!world.given)
        event_base_loop(world.base, EVLOOP_ONCE);
    for (int i = 0; i < 10; i++)
        assert_int_equal(report_ask(world.report, ""), 0);
    assert_int_equal(world.given, 11);
    assert_int_equal(world.asked, 1);
    stop_world(&world);
}

static void who_waits_is_told_that_it_ended(void **state) {
    struct world world;
    hm_build *reason = hm_build_new();
    (void)state;
    start(&world, NO_TRACKERS);
    pretend(&world, "pubsub"); /* never answers */
    hm_put_atom(reason, "kill");
    assert_int_equal(report_ask(world.report, ""), 0);
    hm_pid before = hm_whereis(world.node, "metrics_http");
    assert_int_equal(hm_exit(world.self, before, hm_build_term(reason)), 0);
    while (!world.failed)
        event_base_loop(world.base, EVLOOP_ONCE);
    while (report_ask(world.report, "") != 0) /* it comes back */
        event_base_loop(world.base, EVLOOP_ONCE);
    assert_false(hm_pid_equal(before, hm_whereis(world.node, "metrics_http")));
    world.answer = "{[], 0, 0, 0, 0}";
    ask(&world);
    hm_build_free(reason);
    stop_world(&world);
}

static void collect_many(void *arg, size_t metric, hm_metrics_out *out) {
    char text[16];
    (void)arg;
    (void)metric;
    for (int i = 0; i < REPORT_SAMPLES + 7; i++) {
        snprintf(text, sizeof text, "%d", i);
        hm_metric_put(out, (struct hm_text[]){hm_text_of(text)}, (uint64_t)i);
    }
}

static void samples_are_cut_and_counted(void **state) {
    static const struct hm_metric MANY = {"many", HM_GAUGE, "Many", {"number"}};
    struct world world;
    (void)state;
    start(&world, NO_TRACKERS);
    assert_int_equal(hm_metrics_add(world.node, &MANY, 1, collect_many, NULL, NULL), 0);
    ask(&world);
    has(&world, "[[\"499\"],499]],\"more\":7}");
    stop_world(&world);
}

static void search_to_the_end(struct world *world, const char *search) {
    while (strstr(search_for(world, search), "\"pending\":true"))
        event_base_loop(world->base, EVLOOP_ONCE);
}

static void the_largest_of_many_topics_comes_first(void **state) {
    static struct service_config config;
    config = service_config_default();
    struct world world;
    hm_pid pids[2];
    (void)state;
    start(&world, NO_TRACKERS);
    assert_int_equal(pubsub_start(world.node, &config), 0);
    for (int i = 0; i < 2; i++)
        assert_int_equal(hm_server_start(world.node, &false_class, NULL, &world, &pids[i]), 0);
    for (int64_t i = 0; i < 1000; i++)
        assert_int_equal(hm_castf(world.self, hm_to_name("pubsub", NULL), "{subscribe, {order, ~i}, ~p}", i, pids[0]), 0);
    assert_int_equal(hm_castf(world.self, hm_to_name("pubsub", NULL), "{subscribe, {order, 950}, ~p, #{tagged => true}}", pids[1]), 0);
    search_to_the_end(&world, "");
    has(&world, "\"topics\":{\"rows\":[[\"{:order, 950}\",2],[\"{:order, 0}\",1],");
    has(&world, "[\"{:order, 98}\",1]],\"silent\":[],\"total\":1000,\"found\":1000,");
    search_to_the_end(&world, "ORDER, 99");
    has(&world, "[\"{:order, 999}\",1]],\"silent\":[],\"total\":1000,\"found\":11,");
    stop_world(&world);
}

static void change_groups(struct world *world, int64_t first, int64_t last, bool joins) {
    hm_build *group = hm_build_new();
    for (int64_t i = first; i <= last; i++) {
        hm_build_reset(group);
        hm_put_int64(group, i);
        assert_int_equal((joins ? hm_pg_join : hm_pg_leave)(world->node, NULL, hm_build_term(group), hm_self(world->self)), 0);
    }
    hm_build_free(group);
}

/* report_ask runs the first slice, which ends at the hundredth row. */
static void groups_may_go_during_a_walk(void **state) {
    (void)state;
    for (int64_t last = 299; last <= 300; last++) {
        struct world world;
        start(&world, NO_TRACKERS);
        pretend(&world, "member");
        assert_int_equal(hm_pg_start(world.node, NULL), 0);
        change_groups(&world, 1, 300, true);
        assert_int_equal(report_ask(world.report, ""), 0);
        assert_int_equal(world.given, 0);
        change_groups(&world, 101, last, false);
        search_to_the_end(&world, "");
        has(&world, last == 300 ? "\"total\":100,\"found\":100," : "\"total\":101,\"found\":101,");
        stop_world(&world);
    }
}

/* Each slice claims 100 ms. The burst covers three, and the next one is seconds away. */
static void the_budget_holds_a_walk_back(void **state) {
    struct world world;
    (void)state;
    start(&world, NO_TRACKERS);
    world.answer = "{[], 9, 0, 1, 100000000}";
    pretend(&world, "pubsub");
    struct mono began = mono_now();
    ask(&world);
    assert_between(world.asked, 1, (VIEW_BURST_MS + mono_ms_between(began, mono_now()) * VIEW_BUDGET_PERCENT / 100) / 100 + 1);
    has(&world, "\"total\":9,\"found\":0,\"runs\":true,\"pending\":true}");
    stop_world(&world);
}

static void only_so_many_searches_wait(void **state) {
    struct world world;
    (void)state;
    start(&world, NO_TRACKERS);
    pretend(&world, "pubsub"); /* never answers */
    for (int i = 0; i < REPORT_VIEWS; i++)
        assert_int_equal(report_ask(world.report, (char[]){(char)('a' + i), '\0'}), 0);
    assert_int_equal(report_ask(world.report, "z"), HM_ELIMIT);
    while (world.given < REPORT_VIEWS)
        event_base_loop(world.base, EVLOOP_ONCE);
    while (report_ask(world.report, "z") == HM_ELIMIT)
        event_base_loop(world.base, EVLOOP_ONCE);
    stop_world(&world);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_without_services_has_its_numbers),
        cmocka_unit_test(it_shows_what_services_and_groups_have),
        cmocka_unit_test(presences_name_their_tracker),
        cmocka_unit_test(what_makes_no_sense_is_left_out),
        cmocka_unit_test(a_service_that_is_silent_is_named),
        cmocka_unit_test(one_answer_is_for_all),
        cmocka_unit_test(who_waits_is_told_that_it_ended),
        cmocka_unit_test(samples_are_cut_and_counted),
        cmocka_unit_test(the_largest_of_many_topics_comes_first),
        cmocka_unit_test(groups_may_go_during_a_walk),
        cmocka_unit_test(the_budget_holds_a_walk_back),
        cmocka_unit_test(only_so_many_searches_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
