/* A programming error affects only the server or the call that made it. */
#include "unit/otp/otp_fixture.h"

#include <hermod/function.h>
#include <math.h>
#include <sched.h>

#include "node/pool.h"

/* The error shows only at run time, like a bad format that is used once a month. */
static void work_wrongly(void *arg) {
    hm_build *build = hm_build_new();
    (void)arg;
    hm_put_format(build, "{ok, ~z}");
    hm_build_free(build);
}

static enum hm_verdict worked(hm_process *self, void *arg) {
    (void)self;
    (void)arg;
    return HM_CONTINUE;
}

static enum hm_verdict on_call(hm_process *self, hm_term request, const hm_from *from) {
    hm_term what;
    if (hm_match(request, "{slip, ~t}", &what))
        return hm_match(what, "{ok") ? HM_CONTINUE : HM_UNKNOWN;
    if (hm_is_atom(request, "infinite"))
        return hm_reply(self, from, "{ok, ~f}", INFINITY);
    if (hm_is_atom(request, "nobody"))
        return hm_reply(self, NULL, "lost"), hm_reply_term(self, hm_from_keep(NULL), request), hm_reply(self, from, "fine");
    if (hm_is_atom(request, "nothing"))
        return hm_reply_term(self, from, (hm_term){0});
    if (hm_is_atom(request, "work"))
        return hm_work(self, work_wrongly, worked, NULL) == HM_OK ? HM_CONTINUE : HM_STOP;
    return hm_reply(self, from, "fine");
}

static int on_init(hm_process *self, void *argument) {
    (void)self;
    if (argument)
        (void)hm_match(ATOM_TERM("a"), "a b");
    return HM_OK;
}

static void put_state(hm_process *self, hm_build *state) {
    (void)self;
    hm_put_double(state, NAN);
}

static const struct hm_server_class clumsy = {.module = "clumsy", .init = on_init, .call = on_call, .state = put_state};

static hm_pid start(struct fixture *fixture) {
    hm_pid pid;
    assert_int_equal(hm_server_start(fixture->node, &clumsy, NULL, NULL, &pid), HM_OK);
    return pid;
}

struct outcome {
    int count, error;
    char reason[64];
};

static enum hm_verdict on_outcome(hm_process *self, void *arg, int error, hm_term reply) {
    struct outcome *outcome = arg;
    struct hm_text reason = {"", 0};
    (void)self;
    hm_get_atom(reply, &reason);
    outcome->count++;
    outcome->error = error;
    snprintf(outcome->reason, sizeof outcome->reason, "%.*s", (int)reason.size, reason.at);
    return HM_CONTINUE;
}

/* The call has no timeout, so a missing answer would hang the test. */
static void expect_failure(struct fixture *fixture, hm_pid pid, bool system, const char *request, const char *reason) {
    struct outcome outcome = {0};
    hm_build *build = hm_build_new();
    hm_put_format(build, request);
    hm_process *self = fixture->probe.process;
    int error = system ? hm_system_call(self, hm_to_pid(pid), hm_build_term(build), -1, on_outcome, &outcome)
                       : hm_call(self, hm_to_pid(pid), hm_build_term(build), -1, on_outcome, &outcome);
    assert_int_equal(error, HM_OK);
    hm_build_free(build);
    while (!outcome.count)
        event_base_loop(fixture->base, EVLOOP_ONCE);
    assert_int_equal(outcome.error, HM_EEXIT);
    assert_string_equal(outcome.reason, reason);
}

static void an_answer_that_is_none_is_told_to_the_caller(void **state) {
    struct fixture *fixture = *state;
    hm_pid pid = start(fixture);
    expect_failure(fixture, pid, false, "infinite", "badarg");
    expect_failure(fixture, pid, false, "nothing", "badarg");
    expect_failure(fixture, pid, true, "get_state", "badarg");
    fixture_call(fixture, hm_to_pid(pid), "hello"); /* the server keeps running */
    expect_text(fixture, "{t,fine}");
    fixture_call(fixture, hm_to_pid(pid), "nobody");
    expect_text(fixture, "{t,fine}");
}

static void a_wrong_pattern_ends_its_server(void **state) {
    struct fixture *fixture = *state;
    hm_pid other = start(fixture), pid = start(fixture);
    expect_failure(fixture, pid, false, "{slip, {ok}}", "bad_pattern");
    assert_false(hm_is_alive(fixture->node, pid));
    pid = start(fixture);
    expect_failure(fixture, pid, false, "work", "bad_pattern");
    assert_true(hm_is_alive(fixture->node, other));
}

static void a_wrong_pattern_in_init_is_a_failed_start(void **state) {
    struct fixture *fixture = *state;
    hm_pid pid;
    assert_int_equal(hm_server_start(fixture->node, &clumsy, NULL, fixture, &pid), HM_EINVAL);
    fixture_run(fixture);
    assert_true(hm_is_alive(fixture->node, fixture->probe.process->pid));
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)
    const struct CMUnitTest tests[] = {
        TEST(an_answer_that_is_none_is_told_to_the_caller),
        TEST(a_wrong_pattern_ends_its_server),
        TEST(a_wrong_pattern_in_init_is_a_failed_start),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
