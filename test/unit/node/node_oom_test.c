/* Every allocation of a busy scenario fails in turn: an error, a lost message and a line in the log are fine; a crash, a leak or a
 * table that points at what is gone are not. fixture_free checks the tables, the sanitizers the rest. */
#include "node_fixture.h"

#include "node/calls.h"
#include "node/fanout.h"
#include "support/alloc.h"

static enum hm_verdict quiet_receive(hm_process *self, hm_term message) {
    (void)self;
    return hm_is_atom(message, "stop") ? HM_STOP : HM_CONTINUE;
}

static const struct process_class quiet_class = {.module = "quiet", .receive = quiet_receive};

static enum hm_verdict on_outcome(hm_process *self, void *arg, int error, hm_term reply) {
    (void)self;
    (void)error;
    (void)reply;
    ++*(int *)arg;
    return HM_CONTINUE;
}

static int on_registered(hm_process *self, void *arg, hm_pid pid) {
    (void)self;
    (void)pid;
    ++*(int *)arg;
    return HM_OK;
}

static hm_process *spawn_quiet(struct hm_node *node) {
    hm_process *process;
    return process_spawn(node, &quiet_class, &process) == HM_OK ? process : NULL;
}

static void scenario(struct hm_node *node, int *outcomes) {
    hm_process *a = spawn_quiet(node), *b = spawn_quiet(node), *c = spawn_quiet(node);
    hm_ref ref, alias;
    uint64_t timer;
    if (!a || !b || !c)
        return;
    hm_register(a, "a");
    hm_trap_exit(c, true);
    hm_link(a, b->pid);
    hm_link(c, a->pid);
    hm_monitor(b, hm_to_name("a", NULL), &ref);
    hm_monitor(c, hm_to_pid(b->pid), &ref);
    hm_monitor(c, hm_to_name("nobody", NULL), NULL);
    hm_monitor_nodes(c, true, true);
    if (hm_alias(c, &alias) == HM_OK)
        hm_send_alias(a, &alias, ATOM_TERM("hello"));
    hm_send_after(a, 0, ATOM_TERM("tick"), &timer);
    hm_send_after(a, 60000, ATOM_TERM("later"), &timer);
    hm_call(c, hm_to_name("a", NULL), ATOM_TERM("silence"), 60000, on_outcome, outcomes);
    hm_call(c, hm_to_name("nobody", NULL), ATOM_TERM("x"), 60000, on_outcome, outcomes);
    hm_castf(b, hm_to_name("a", NULL), "{say, ~s}", "hi");
    fixture_run();
    hm_pid many[FANOUT_LEAST];
    for (int i = 0; i < FANOUT_LEAST; i++)
        many[i] = i % 2 ? a->pid : c->pid;
    hm_send_many(b, many, FANOUT_LEAST, ATOM_TERM("many"));
    hm_send(b, hm_to_pid(c->pid), ATOM_TERM("one"));
    hm_exit(c, b->pid, ATOM_TERM("enough"));
    hm_send(c, hm_to_pid(a->pid), ATOM_TERM("stop"));
    fixture_run();
}

static void each_allocation_may_fail(void **state) {
    (void)state;
    for (long n = 0;; n++) {
        int outcomes = 0;
        struct hm_node *node = fixture_new();
        alloc_fail_at(n);
        scenario(node, &outcomes);
        bool failed = alloc_failed();
        alloc_fail_never();
        assert_true(outcomes <= 2);
        hm_process *after = spawn_quiet(node); /* and the node goes on */
        assert_non_null(after);
        fixture_tell(after, "hello");
        fixture_run();
        assert_int_equal(after->handled, 1);
        fixture_free(node);
        if (!failed) {
            assert_int_equal(outcomes, 2);
            return;
        }
    }
}

static void none_may_succeed_from_some_point_on(void **state) {
    (void)state;
    for (long n = 0; n < 80; n++) {
        int outcomes = 0;
        struct hm_node *node = fixture_new();
        alloc_fail_from(n);
        scenario(node, &outcomes);
        alloc_fail_never();
        fixture_free(node);
    }
}

/* Whoever could follow a name and whoever could be given it come together, if only a while later. */
static void who_follows_a_name_hears_of_it(void **state) {
    (void)state;
    bool failed = true;
    for (long n = 0; failed; n++) {
        struct hm_node *node = fixture_new();
        hm_process *a = spawn_quiet(node), *b = spawn_quiet(node);
        int found = 0;
        alloc_fail_at(n);
        int wanted = (hm_follow(b, "a", on_registered, &found) == HM_OK) + (hm_follow(b, "a", on_registered, &found) == HM_OK);
        if (hm_register(a, "a") != HM_OK)
            wanted = 0;
        while (found < wanted)
            event_base_loop(fixture_base, EVLOOP_ONCE);
        fixture_run();
        assert_int_equal(found, wanted);
        failed = alloc_failed();
        alloc_fail_never();
        fixture_free(node);
    }
}

/* Answers a call to its alias, and an IO request to its pid. */
static enum hm_verdict answer_without_memory(hm_process *self, hm_term message) {
    hm_term caller, tag, reference;
    hm_pid pid;
    hm_ref alias;
    hm_build *reply = hm_build_new();
    bool is_io = hm_match(message, "{io_request, ~t, ~t, _}", &caller, &tag);
    assert_true(is_io || hm_match(message, "{'$gen_call', {~t, ~t}, _}", &caller, &tag));
    assert_true(pid_decode(self->node->names, caller, &pid));
    assert_true(is_io || (hm_match(tag, "[alias | ~t]", &reference) && ref_decode(self->node->names, reference, &alias)));
    hm_put_format(reply, is_io ? "{io_reply, ~t, ok}" : "{~t, ok}", tag);
    alloc_fail_from(0);
    if (is_io)
        hm_send(self, hm_to_pid(pid), hm_build_term(reply));
    else
        hm_send_alias(self, &alias, hm_build_term(reply));
    hm_build_free(reply);
    return HM_CONTINUE;
}

static enum hm_verdict on_lost_reply(hm_process *self, void *arg, int error, hm_term reply) {
    assert_int_equal(error, HM_ENOMEM);
    return on_outcome(self, arg, error, reply);
}

static void a_reply_without_memory_fails_its_call_once(void **state) {
    static const struct process_class answering = {.module = "answering", .receive = answer_without_memory};
    for (int kind = 0; kind < 4; kind++) {
        struct hm_node *node = fixture_new();
        hm_process *caller = spawn_quiet(node), *server;
        int outcomes = 0;
        int64_t timeout_ms = kind < 2 ? -1 : 60000;
        assert_int_equal(process_spawn(node, &answering, &server), HM_OK);
        assert_int_equal((kind % 2 ? calls_io_request : hm_call)(caller, hm_to_pid(server->pid), ATOM_TERM("x"), timeout_ms, on_lost_reply, &outcomes), HM_OK);
        fixture_run();
        alloc_fail_never();
        assert_int_equal(outcomes, 1);
        hm_exit(caller, server->pid, ATOM_TERM("kill"));
        fixture_run();
        assert_int_equal(outcomes, 1);
        fixture_free(node);
    }
}

static void who_calls_is_told_once(void **state) {
    (void)state;
    bool failed = true;
    for (long n = 0; failed; n++) {
        struct hm_node *node = fixture_new();
        hm_process *a = spawn_quiet(node);
        int outcomes = 0;
        alloc_fail_from(n);
        int wanted = hm_call(a, hm_to_name("nobody", NULL), ATOM_TERM("x"), -1, on_outcome, &outcomes) == HM_OK;
        fixture_run();
        failed = alloc_failed();
        alloc_fail_never();
        assert_int_equal(outcomes, wanted);
        fixture_free(node);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_allocation_may_fail),
        cmocka_unit_test(none_may_succeed_from_some_point_on),
        cmocka_unit_test(who_follows_a_name_hears_of_it),
        cmocka_unit_test(who_calls_is_told_once),
        cmocka_unit_test(a_reply_without_memory_fails_its_call_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
