/* Sessions, the handles of a node, and the messages of parallel functions. `make tsan` runs this too. */
#include "unit/launch/session_fixture.h"

#include "launch/drain.h"
#include "node/signals.h"
#include "support/between.h"

enum { AMPLE_MS = 600000 };

#define EXPECT(request, text) assert_string_equal(await(request)->answer, text)

static uint64_t make(const char *function, uint64_t parent) {
    struct request *request = call(function, parent);
    assert_string_equal(request->answer, "return");
    assert_true(request->number);
    return request->number;
}

static void release(uint64_t number, uint64_t exports) {
    assert_int_equal(TELL("{release, [{~u, ~u}]}", number, exports), HM_OK);
}

/* Returns when the node has done all that earlier messages allow. */
static void settle(void) {
    RUN_UNTIL(turn_is_idle(node->turn));
}

static struct request *start_until_gate(const char *function, uint64_t number, int gate) {
    int before = at_gate;
    struct request *request = start(function, number, gate);
    RUN_UNTIL(at_gate > before);
    return request;
}

static unsigned running(void) {
    settle();
    return otp_of(node)->typed->turns.running_count;
}

/* ---- how long objects live ---- */

static void a_parent_lives_until_its_children_are_released(void **state) {
    uint64_t db = make("connect_db", 0), statement = make("prepare", db);
    release(db, 1);
    EXPECT(call("step", statement), "return");
    assert_int_equal(destroyed, 0);
    release(statement, 1);
    RUN_UNTIL(destroyed == 2);
}

static void two_vms_share_an_object_until_both_drop_it(void **state) {
    uint64_t db = make("connect_db", 0);
    vm = &vms[1];
    EXPECT(call("query", db), "error hermod_closed");
    assert_int_equal(make("first_db_alone", 0), db);
    release(db, 99);
    vm = &vms[0];
    EXPECT(call("query", db), "return");
    process_exit(vm->link, ATOM_TERM("normal"));
    RUN_UNTIL(destroyed == 1);
}

static void a_close_ends_an_object_for_both_vms(void **state) {
    uint64_t db = make("connect_db", 0);
    vm = &vms[1];
    make("first_db_alone", 0);
    EXPECT(call("$close", db), "return");
    assert_int_equal(destroyed, 1);
    vm = &vms[0];
    EXPECT(call("query", db), "error hermod_closed");
    EXPECT(call("$close", db), "return");
}

static void a_bare_call_destroys_the_object_that_it_returns_once(void **state) {
    hm_build *arguments = hm_build_new();
    hm_put_format(arguments, "[0]");
    assert_non_null(strstr(call_bare("twice", arguments).reason, "returns handles only to"));
    assert_int_equal(destroyed, 1);
}

static void a_call_cannot_use_a_handle_that_its_request_omits(void **state) {
    uint64_t db = make("connect_db", 0);
    struct request *request = request_new();
    REQUEST(request, "[]", "[~t, 0]", &request->alias, "query", HANDLE(db));
    EXPECT(request, "error hermod_closed");
}

/* ---- who waits for whom ---- */

static void calls_take_turns_for_a_common_ancestor(void **state) {
    uint64_t db = make("connect_db", 0), one = make("prepare", db), other = make("prepare", db);
    start_until_gate("step", one, 1);
    struct request *second = start("step", other, OPEN);
    assert_int_equal(running(), 1);
    EXPECT(call("query", make("connect_db", 0)), "return");
    is_open[1] = true;
    EXPECT(second, "return");
}

static void calls_use_a_shared_object_together(void **state) {
    uint64_t rules = make("compile", 0);
    start_until_gate("step", make("scan", rules), 1);
    start_until_gate("match", rules, 1);
    EXPECT(call("match", rules), "return");
}

static void a_younger_call_does_not_take_the_free_handle_of_an_older_one(void **state) {
    uint64_t busy = make("connect_db", 0), idle = make("connect_db", 0);
    start_until_gate("query", busy, 1);
    struct request *both = request_new();
    REQUEST(both, "[~u, ~u]", "[~t, ~t]", busy, idle, &both->alias, "copy", HANDLE(busy), HANDLE(idle));
    struct request *younger = start("query", idle, OPEN);
    assert_int_equal(running(), 1);
    is_open[1] = true;
    assert_true(await(younger)->rank > await(both)->rank);
}

static void no_call_passes_an_unmarked_call_that_waits_for_a_handle(void **state) {
    uint64_t db = make("connect_db", 0);
    start_until_gate("query", db, 1);
    struct request *unmarked = start("vacuum", db, OPEN), *younger = start("connect_db", 0, OPEN);
    assert_int_equal(running(), 1);
    is_open[1] = true;
    assert_true(await(younger)->rank > await(unmarked)->rank);
}

static void a_close_waits_for_older_calls_and_refuses_new_ones(void **state) {
    uint64_t db = make("connect_db", 0), statement = make("prepare", db);
    start_until_gate("step", statement, 1);
    struct request *older = start("prepare", db, OPEN), *close = start("$close", db, OPEN);
    EXPECT(call("step", statement), "error hermod_closed");
    EXPECT(call("vacuum", db), "error hermod_closed");
    make("compile", 0);
    assert_int_equal(destroyed, 0);
    is_open[1] = true;
    EXPECT(close, "return");
    EXPECT(older, "return");
    assert_int_equal(destroyed, 3);
}

static void a_destructor_waits_for_a_call_of_its_parent(void **state) {
    uint64_t db = make("connect_db", 0), statement = make("prepare", db);
    start_until_gate("query", db, 1);
    release(statement, 1);
    start("query", db, 2);
    settle();
    assert_int_equal(destroyed, 0);
    is_open[1] = true;
    RUN_UNTIL(destroyed == 1);
}

static void a_destructor_does_not_wait_for_a_call_of_its_shared_parent(void **state) {
    uint64_t rules = make("compile", 0), stream = make("scan", rules);
    start_until_gate("match", rules, 1);
    release(stream, 1);
    RUN_UNTIL(destroyed == 1);
}

static void an_object_that_is_returned_again_outlives_its_waiting_destructor(void **state) {
    uint64_t db = make("connect_db", 0), statement = make("prepare", db);
    start_until_gate("query", db, 1);
    struct request *again = start("cached_in", db, OPEN);
    settle();
    release(statement, 1);
    settle();
    is_open[1] = true;
    assert_int_equal(await(again)->number, statement);
    EXPECT(call("step", statement), "return");
}

/* ---- what a parallel function may do ---- */

static void a_parallel_call_cannot_return_an_unprotected_object(void **state) {
    uint64_t db = make("connect_db", 0);
    assert_non_null(strstr(call("first_db", 0)->answer, "could have destroyed"));
    EXPECT(call("query", db), "return");
    assert_int_equal(make("first_row", 0), make("first_row", 0));
    make("twice", 0);
}

static void waiting_calls_of_a_disowned_object_are_closed(void **state) {
    uint64_t db = make("connect_db", 0), statement = make("prepare", db);
    struct request *finish = start_until_gate("finish", db, 1), *step = start("step", statement, OPEN);
    settle();
    is_open[1] = true;
    EXPECT(finish, "return");
    EXPECT(step, "error hermod_closed");
    assert_true(objects[1].is_destroyed && !objects[0].is_destroyed);
}

static void a_borrowed_child_of_a_disowned_object_frees_its_address(void **state) {
    uint64_t db = make("connect_db", 0), other = make("connect_db", 0), row = make("row_of", db);
    start_until_gate("query", other, 2);
    start_until_gate("finish", db, 1);
    struct request *both = request_new(); /* keeps the disowned handle in the table */
    REQUEST(both, "[~u, ~u]", "[~t, ~t]", db, other, &both->alias, "copy", HANDLE(db), HANDLE(other));
    settle();
    is_open[1] = true;
    RUN_UNTIL(running() == 1);
    assert_int_not_equal(make("first_row", 0), row);
}

static void a_parallel_call_cannot_disown_a_shared_object(void **state) {
    uint64_t rules = make("compile", 0);
    assert_non_null(strstr(call("finish_rules", rules)->answer, "cannot disown"));
    EXPECT(call("match", rules), "error hermod_closed");
    assert_int_equal(destroyed, 0);
}

static void messages_arrive_while_the_function_runs(void **state) {
    start("report", 0, 1);
    RUN_UNTIL(reports == 1);
}

static void messages_arrive_before_the_result(void **state) {
    assert_int_equal(await(start("report", 0, 20000))->reports_before, 20000);
}

static void a_function_waits_for_a_busy_receiver_until_it_is_cancelled(void **state) {
    enum { MAILBOX = 4000, MANY = 100000 };
    node->options.max_mailbox = MAILBOX;
    process_suspend(vm->link);
    vm = &vms[1];
    struct request *request = start("report", 0, MANY);
    RUN_UNTIL(sent > MAILBOX / 2);
    TELL("{cancel, ~r}", &request->alias);
    EXPECT(request, "ended");
    assert_true(sent < MAILBOX);
    process_resume(vms[0].link);
    RUN_UNTIL(reports == sent);
}

/* ---- cancelling ---- */

static void a_cancelled_call_repeats_hm_cancel_and_its_result_is_released(void **state) {
    uint64_t db = make("connect_db", 0);
    struct request *request = start_until_gate("prepare", db, 1);
    TELL("{cancel, ~r}", &request->alias);
    RUN_UNTIL(objects[0].cancels >= 3);
    assert_string_equal(request->answer, "");
    is_open[1] = true;
    EXPECT(request, "ended");
    assert_int_equal(destroyed, 1);
}

static void hm_cancel_spares_a_shared_object_that_a_wanted_call_uses(void **state) {
    uint64_t rules = make("compile", 0);
    struct request *one = start_until_gate("match", rules, 1), *other = start_until_gate("match", rules, 1);
    TELL("{cancel, ~r}", &one->alias);
    settle();
    assert_int_equal(objects[0].cancels, 0);
    TELL("{cancel, ~r}", &other->alias);
    RUN_UNTIL(objects[0].cancels);
}

static void a_cancelled_call_leaves_the_line_of_its_handle(void **state) {
    uint64_t db = make("connect_db", 0);
    start_until_gate("query", db, 1);
    struct request *waiting = start("prepare", db, OPEN), *unknown = request_new();
    settle();
    TELL("{cancel, ~r}", &waiting->alias);
    TELL("{cancel, ~r}", &unknown->alias);
    EXPECT(waiting, "ended");
    EXPECT(unknown, "ended");
    assert_int_equal(objects[0].cancels, 0);
}

static void a_session_that_ends_cancels_its_calls(void **state) {
    start_until_gate("prepare", make("connect_db", 0), 1);
    process_exit(vm->link, ATOM_TERM("normal"));
    RUN_UNTIL(objects[0].cancels);
    assert_int_equal(destroyed, 0);
    is_open[1] = true;
    RUN_UNTIL(destroyed == 2);
}

/* ---- the protocol ---- */

static void failures_have_their_own_reasons(void **state) {
    EXPECT(call("misspell", 0), "signal bad_pattern");
    EXPECT(call("missing", 0), "error undef");
    struct request *request = request_new();
    REQUEST(request, "[x]", "[0]", &request->alias, "compile");
    EXPECT(request, "signal badarg");
    node->options.max_processes = node->process_count;
    EXPECT(call("compile", 0), "signal busy");
}

static void a_full_mailbox_refuses_requests_and_loses_no_release(void **state) {
    uint64_t db = make("connect_db", 0);
    node->options.max_mailbox = 1;
    TELL("room");
    struct request *request = start("compile", 0, OPEN);
    release(db, 1);
    EXPECT(request, "signal busy");
    RUN_UNTIL(destroyed == 1);
}

static void a_dropped_request_is_found_by_a_probe(void **state) {
    struct request *known = start_until_gate("compile", 0, 1), *dropped = request_new();
    signals_on_dropped(node, NULL, &(struct control){.kind = CONTROL_SEND, .from = vms[1].link->pid, .to = vm->session}, false);
    RUN_UNTIL(hm_pid_equal(refused, vms[1].link->pid));
    TELL("{probe, ~r}", &known->alias);
    TELL("{probe, ~r}", &dropped->alias);
    EXPECT(dropped, "signal system_limit");
    assert_string_equal(known->answer, "");
}

static void a_call_has_the_rights_of_the_node_that_sends_it(void **state) {
    assert_int_equal(hm_rpc_deny(node, "stranger@*:lib"), HM_OK);
    vm->link->on_behalf = names_intern(node->names, "stranger@host", strlen("stranger@host"));
    EXPECT(call("compile", 0), "error undef");
}

static void a_stop_tells_the_vms_and_takes_their_last_requests(void **state) {
    stop_order_give(&order, AMPLE_MS);
    stop_order_begin(&order);
    assert_string_equal(open_session().reason, "stopping");
    struct request *request = start("compile", 0, OPEN);
    process_exit(vms[1].link, ATOM_TERM("normal"));
    drain_node(node);
    assert_true(vm->is_told_of_stop);
    assert_string_equal(request->answer, "return");
    assert_int_equal(destroyed, 1);
}

static void a_silent_vm_delays_a_stop_by_a_second(void **state) {
    process_suspend(vm->link);
    struct mono began = mono_now();
    stop_order_give(&order, AMPLE_MS);
    drain_node(node);
    assert_between(mono_ms_between(began, mono_now()), STOP_SILENT_MS, PATIENCE_MS);
}

static void a_stop_waits_longer_for_a_vm_with_calls(void **state) {
    enum { WORK_MS = 2000 };
    start_until_gate("compile", 0, 1);
    process_suspend(vm->link);
    struct mono began = mono_now();
    stop_order_give(&order, WORK_MS);
    is_open[1] = true;
    drain_node(node);
    assert_true(mono_ms_between(began, mono_now()) > STOP_SILENT_MS + 400);
}

/* ---- all of it ---- */

static void random_calls_cancels_releases_and_closes(void **state) {
    static const char *const OF_DB[] = {"query", "begin", "begin", "vacuum"}, *const OF_RULES[] = {"match", "scan"};
    static const char *makers[REQUESTS];
    for (unsigned round = 0; round < 20; round++) {
        unsigned seed = round;
        assert_int_equal(setup(NULL), 0);
        while (request_count < REQUESTS) {
            int kind = rand_r(&seed) % 16, index = request_count ? request_count - 1 - rand_r(&seed) % request_count % 40 : 0;
            struct request *earlier = &requests[index];
            const char *function = kind % 2 ? "connect_db" : "compile";
            if (earlier->number && kind > 1)
                function = *makers[index] != 'c' ? "step" : strcmp(makers[index], "compile") ? OF_DB[kind % 4] : OF_RULES[kind % 2];
            if (earlier->number && kind == 0) {
                release(earlier->number, 1);
            } else if (!earlier->number && kind == 0 && !*earlier->answer && request_count) {
                TELL("{cancel, ~r}", &earlier->alias);
            } else {
                makers[request_count] = function;
                start(earlier->number && kind == 1 ? "$close" : function, earlier->number, OPEN);
            }
            if (rand_r(&seed) % 4 == 0 || !earlier->number)
                event_base_loop(base, EVLOOP_NONBLOCK), sched_yield();
        }
        RUN_UNTIL(answers == request_count);
        process_exit(vm->link, ATOM_TERM("normal"));
        RUN_UNTIL(destroyed == made);
        assert_int_equal(teardown(NULL), 0);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(a_parent_lives_until_its_children_are_released),
        TEST(two_vms_share_an_object_until_both_drop_it),
        TEST(a_close_ends_an_object_for_both_vms),
        TEST(a_bare_call_destroys_the_object_that_it_returns_once),
        TEST(a_call_cannot_use_a_handle_that_its_request_omits),
        TEST(calls_take_turns_for_a_common_ancestor),
        TEST(calls_use_a_shared_object_together),
        TEST(a_younger_call_does_not_take_the_free_handle_of_an_older_one),
        TEST(no_call_passes_an_unmarked_call_that_waits_for_a_handle),
        TEST(a_close_waits_for_older_calls_and_refuses_new_ones),
        TEST(a_destructor_waits_for_a_call_of_its_parent),
        TEST(a_destructor_does_not_wait_for_a_call_of_its_shared_parent),
        TEST(an_object_that_is_returned_again_outlives_its_waiting_destructor),
        TEST(a_parallel_call_cannot_return_an_unprotected_object),
        TEST(waiting_calls_of_a_disowned_object_are_closed),
        TEST(a_borrowed_child_of_a_disowned_object_frees_its_address),
        TEST(a_parallel_call_cannot_disown_a_shared_object),
        TEST(messages_arrive_while_the_function_runs),
        TEST(messages_arrive_before_the_result),
        TEST(a_function_waits_for_a_busy_receiver_until_it_is_cancelled),
        TEST(a_cancelled_call_repeats_hm_cancel_and_its_result_is_released),
        TEST(hm_cancel_spares_a_shared_object_that_a_wanted_call_uses),
        TEST(a_cancelled_call_leaves_the_line_of_its_handle),
        TEST(a_session_that_ends_cancels_its_calls),
        TEST(failures_have_their_own_reasons),
        TEST(a_full_mailbox_refuses_requests_and_loses_no_release),
        TEST(a_dropped_request_is_found_by_a_probe),
        TEST(a_call_has_the_rights_of_the_node_that_sends_it),
        TEST(a_stop_tells_the_vms_and_takes_their_last_requests),
        TEST(a_silent_vm_delays_a_stop_by_a_second),
        TEST(a_stop_waits_longer_for_a_vm_with_calls),
        cmocka_unit_test(random_calls_cancels_releases_and_closes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
