/* Each allocation of a search fails in turn. The request gets an answer or an error, and no list claims to be empty. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <event2/event.h>
#include <string.h>

#include <hermod/pg.h>

#include "http/report.h"
#include "services/services.h"
#include "support/alloc.h"
#include "support/service_config.h"

static const char *const NO_NAMES[] = {NULL};

struct outcome {
    bool is_given, has_topic, has_group;
};

static bool json_has(const struct block *json, const char *part) {
    return memmem(json->at, json->size, part, strlen(part)) != NULL;
}

static void outcome_note(void *arg, const char *search, struct block *json) {
    struct outcome *outcome = arg;
    (void)search;
    outcome->is_given = true;
    if (!json)
        return;
    outcome->has_topic = json_has(json, "\"topics\":{\"rows\":[[\":needle\",1]]");
    outcome->has_group = json_has(json, "\"groups\":{\"rows\":[[\"pg\",\":needle\",1,1]]");
    assert_false(json_has(json, "\"topics\":{\"rows\":[],\"silent\":[]"));
    assert_false(json_has(json, "\"groups\":{\"rows\":[],\"silent\":[]"));
}

static int member_init(hm_process *self, void *argument) {
    (void)argument;
    int error = hm_pg_join(hm_node_of(self), NULL, (hm_term){(const unsigned char *)"w\x06needle", 8}, hm_self(self));
    return error ? error : hm_castf(self, hm_to_name("pubsub", NULL), "{subscribe, needle, ~p}", hm_self(self));
}

/* Returns whether an allocation has failed. */
static bool search_with_failure_at(long allocation) {
    static const struct hm_server_class MEMBER = {.module = "member", .init = member_init};
    static struct service_config config;
    config = service_config_default();
    struct hm_options options = HM_OPTIONS_INIT;
    struct event_base *base = event_base_new();
    struct outcome outcome = {0};
    struct report *report;
    hm_node *node;
    options.name = "n@host";
    options.cookie = "c";
    options.log_level = HM_LOG_ERROR;
    assert_int_equal(hm_node_new(base, &options, &node, NULL, 0), 0);
    assert_int_equal(report_start(node, &(struct report_options){NO_NAMES, NO_NAMES, outcome_note, &outcome}, &report), 0);
    assert_int_equal(hm_pg_start(node, NULL), 0);
    assert_int_equal(pubsub_start(node, &config), 0);
    assert_int_equal(hm_server_start(node, &MEMBER, NULL, NULL, NULL), 0);
    event_base_loop(base, EVLOOP_NONBLOCK);

    alloc_fail_at(allocation);
    int error = report_ask(report, "eedl");
    while (!error && !outcome.is_given)
        event_base_loop(base, EVLOOP_ONCE);
    bool has_failed = alloc_failed();
    alloc_fail_never();
    assert_true(has_failed || (outcome.has_topic && outcome.has_group));
    hm_node_free(node);
    report_free(report);
    event_base_free(base);
    return has_failed;
}

static void every_allocation_may_fail(void **state) {
    long allocation = 0;
    (void)state;
    while (search_with_failure_at(allocation))
        allocation++;
    assert_true(allocation > 10);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(every_allocation_may_fail)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
