/* server.misuse names a handler's mistake once for each class, and changes nothing else. */
#include "unit/otp/otp_fixture.h"

static hm_from *kept;
static hm_pid other;

static enum hm_verdict discard_in_callback(hm_process *self, void *arg, int error, hm_term reply) {
    (void)arg, (void)error, (void)reply;
    hm_stop(self, "normal");
    return HM_CONTINUE;
}

static enum hm_verdict on_call(hm_process *self, hm_term request, const hm_from *from) {
    if (hm_is_atom(request, "forget"))
        return HM_CONTINUE;
    if (hm_is_atom(request, "unknown"))
        return HM_UNKNOWN;
    if (hm_is_atom(request, "stop"))
        return hm_stop(self, "normal");
    if (hm_is_atom(request, "keep")) {
        kept = hm_from_keep(from);
        return HM_CONTINUE;
    }
    if (hm_is_atom(request, "answer_kept"))
        return hm_reply(self, kept, "late");
    if (hm_is_atom(request, "discard"))
        hm_stop(self, "normal");
    if (hm_is_atom(request, "discard_later"))
        hm_callf(self, hm_to_pid(other), 1000, discard_in_callback, NULL, "hello");
    return hm_reply(self, from, "ok");
}

static const struct hm_server_class BANK = {.module = "bank", .call = on_call}, SHOP = {.module = "shop", .call = on_call};

static hm_pid ask_new(struct fixture *fixture, const struct hm_server_class *class, const char *request) {
    hm_pid pid;
    assert_int_equal(hm_server_start(fixture->node, class, NULL, NULL, &pid), HM_OK);
    probe_clear(&fixture->probe);
    fixture_call(fixture, hm_to_pid(pid), "~a", request);
    return pid;
}

static void an_open_call_is_named_once_for_each_class(void **state) {
    struct fixture *fixture = *state;
    for (int session = 0; session < 1000; session++) {
        hm_pid bank = ask_new(fixture, &BANK, "forget");
        assert_true(hm_is_alive(fixture->node, bank));
        hm_exit(fixture->probe.process, bank, ATOM_TERM("kill"));
        fixture_run(fixture);
    }
    assert_int_equal(fixture->warnings, 1);
    assert_non_null(strstr(fixture->log, "server.misuse"));
    assert_non_null(strstr(fixture->log, "hm_from_keep"));
    ask_new(fixture, &SHOP, "forget");
    assert_int_equal(fixture->warnings, 2);
}

static void a_reply_to_another_call_does_not_count(void **state) {
    struct fixture *fixture = *state;
    hm_pid bank = ask_new(fixture, &BANK, "keep");
    assert_int_equal(fixture->warnings, 0);
    fixture_call(fixture, hm_to_pid(bank), "answer_kept");
    hm_from_free(kept);
    assert_non_null(strstr(fixture->log, "hm_from_keep"));
}

static void a_discarded_stop_is_named_and_stays_discarded(void **state) {
    struct fixture *fixture = *state;
    other = ask_new(fixture, &BANK, "discard");
    expect_text(fixture, "{t,ok}");
    assert_true(hm_is_alive(fixture->node, other));
    assert_non_null(strstr(fixture->log, "return hm_stop"));
    assert_true(hm_is_alive(fixture->node, ask_new(fixture, &SHOP, "discard_later")));
    assert_int_equal(fixture->warnings, 2);
}

static void right_handlers_get_no_warning(void **state) {
    struct fixture *fixture = *state;
    static const char *const REQUESTS[] = {"hello", "keep", "stop", "unknown"};
    for (size_t i = 0; i < sizeof REQUESTS / sizeof *REQUESTS; i++)
        ask_new(fixture, &BANK, REQUESTS[i]);
    hm_from_free(kept);
    assert_null(strstr(fixture->log, "server.misuse"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(an_open_call_is_named_once_for_each_class),
        TEST(a_reply_to_another_call_does_not_count),
        TEST(a_discarded_stop_is_named_and_stays_discarded),
        TEST(right_handlers_get_no_warning),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
