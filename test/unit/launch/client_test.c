/* The blocking client and threads. Its peer is a node in this process. `make tsan` runs this file too, and client_SUITE has the cases with a BEAM. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <event2/event.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/client/private.h"
#include "node/post.h"
#include "support/lost.h"

enum { THREADS = 8, CALLS = 300 };

struct caller {
    pthread_t thread;
    hm_client *client;
    int number, error;
};

static struct world {
    struct event_base *base;
    hm_node *node;
    pthread_t thread;
    hm_client *attached, *_Atomic opened;
    struct hm_options options;
    struct caller *_Atomic joined_by_terminate;
    _Atomic int casts, unanswered, error_in_log;
    _Atomic bool is_stalled;
    atomic_int send_timeouts;
} world;

#define AWAIT(condition) \
    while (!(condition)) \
    usleep(200)

static enum hm_verdict server_on_call(hm_process *self, hm_term request, const hm_from *from) {
    if (hm_is_atom(request, "from_handler"))
        return hm_reply(self, from, "~i", hm_client_call(world.attached, -1, NULL, "server", "1"));
    if (hm_is_atom(request, "casts"))
        return hm_reply(self, from, "~i", (int)world.casts);
    if (hm_is_atom(request, "disconnect") && hm_disconnect(self->node, hm_origin(self)))
        return HM_CONTINUE;
    if (hm_is_atom(request, "shrink_mailbox")) {
        self->node->options.max_mailbox = 1;
        self->node->mailbox_excess.is_allowed = false;
    }
    if (!hm_is_atom(request, "never"))
        return hm_reply(self, from, "~t", request);
    world.unanswered++;
    AWAIT(!world.is_stalled);
    return HM_CONTINUE;
}

static enum hm_verdict server_on_cast(hm_process *self, hm_term message) {
    world.casts++;
    hm_send(self, hm_to_pid(hm_sender(self)), message);
    return HM_CONTINUE;
}

static void server_on_terminate(hm_process *self, hm_term reason) {
    if (world.joined_by_terminate)
        pthread_join(world.joined_by_terminate->thread, NULL);
}

static void *world_run(void *arg) {
    event_base_dispatch(world.base);
    hm_node_stop(world.node);
    return NULL;
}

static void world_make_node(void) {
    static const struct hm_server_class server = {.module = "server", .call = server_on_call, .cast = server_on_cast, .terminate = server_on_terminate};
    struct hm_options options = {.size = sizeof options, .name = "peer@127.0.0.1", .long_names = true, .cookie = "c", .listen = "127.0.0.1", .no_epmd = true};
    world = (struct world){.base = event_base_new()};
    assert_int_equal(hm_node_new(world.base, &options, &world.node, NULL, 0), HM_OK);
    assert_int_equal(hm_client_attach(world.node, NULL, &world.attached), HM_OK);
    assert_int_equal(hm_server_start(world.node, &server, &(struct hm_start){.name = "server"}, NULL, NULL), HM_OK);
    assert_int_equal(hm_node_start(world.node, NULL, NULL), HM_OK);
}

static void world_on_log(void *arg, enum hm_log_level level, const char *id, const char *text) {
    world.send_timeouts += strcmp(id, "server.send_timeout") == 0;
    if (world.opened && strcmp(id, "peer.down") == 0)
        world.error_in_log = hm_client_receive(world.opened, -1, NULL);
}

static int world_start(void **state) {
    hm_client *client;
    world_make_node();
    world.options = (struct hm_options){.size = sizeof world.options, .cookie = "c", .dial_port = hm_node_port(world.node)};
    struct hm_options logging = world.options;
    logging.linger_us = 500; /* this client polls, and the others sleep */
    logging.log = world_on_log;
    logging.log_level = HM_LOG_DEBUG;
    assert_int_equal(pthread_create(&world.thread, NULL, world_run, NULL), 0);
    assert_int_equal(hm_client_open("peer@127.0.0.1", &logging, &client), HM_OK);
    world.opened = client;
    return 0;
}

static void world_free_node(void) {
    post_break_loop(world.node);
    pthread_join(world.thread, NULL);
    hm_node_free(world.node);
    world.node = NULL;
}

static int world_stop(void **state) {
    assert_int_equal(hm_client_close(atomic_exchange(&world.opened, NULL)), HM_OK);
    assert_int_equal(hm_client_close(world.attached), HM_OK);
    if (world.node)
        world_free_node();
    event_base_free(world.base);
    return 0;
}

static int64_t ask_number(hm_client *client, const char *request) {
    hm_term answer;
    int64_t number = 0;
    assert_int_equal(hm_client_call(client, -1, &answer, "server", "~a", request), HM_OK);
    assert_true(hm_get_int64(answer, &number));
    hm_term_free(answer);
    return number;
}

/* ---- callers ---- */

static void callers_start(struct caller callers[], int count, hm_client *client, void *(*run)(void *arg)) {
    for (int i = 0; i < count; i++) {
        callers[i] = (struct caller){.client = client, .number = i};
        assert_int_equal(pthread_create(&callers[i].thread, NULL, run, &callers[i]), 0);
    }
}

static void callers_expect(struct caller callers[], int count, int error) {
    for (int i = 0; i < count; i++)
        pthread_join(callers[i].thread, NULL);
    for (int i = 0; i < count; i++)
        assert_int_equal(callers[i].error, error);
}

/* The first call races with its timeout, and its answer must not reach the second. */
static int caller_take_turn(hm_client *client, int number) {
    hm_term answer;
    int64_t echoed;
    hm_client_call(client, number % 2, NULL, "server", "hasty");
    int error = hm_client_call(client, -1, &answer, "server", "~i", number);
    if (!error && (!hm_get_int64(answer, &echoed) || echoed != number))
        error = HM_EBADTERM;
    hm_term_free(answer);
    if (!error)
        error = hm_client_cast(client, "server", "hello");
    return error ? error : hm_client_receive(client, -1, NULL);
}

static void *caller_work(void *arg) {
    struct caller *caller = arg;
    for (int i = 0; i < CALLS && !caller->error; i++)
        caller->error = caller_take_turn(caller->client, caller->number * CALLS + i);
    return NULL;
}

static void *caller_block(void *arg) {
    struct caller *caller = arg;
    caller->error = caller->number % 2 ? hm_client_receive(caller->client, -1, NULL) : hm_client_call(caller->client, -1, NULL, "server", "never");
    return NULL;
}

static void *caller_open(void *arg) {
    struct caller *caller = arg;
    for (int i = 0; i < 3 && !caller->error; i++) {
        caller->error = hm_client_open("peer@127.0.0.1", &world.options, &caller->client);
        if (!caller->error)
            caller->error = caller_take_turn(caller->client, i);
        hm_client_close(caller->client);
    }
    return NULL;
}

/* Each cancel races with an outcome. Only the call with "kept" is not cancelled. */
static void *caller_start_and_cancel(void *arg) {
    struct caller *caller = arg;
    for (int i = 0; i < CALLS && !caller->error; i++) {
        hm_term refs[3];
        caller->error |= hm_client_call_start(caller->client, i % 3 - 1, &refs[0], ATOM_TERM("server"), ATOM_TERM("never"));
        caller->error |= hm_client_rpc_start(caller->client, -1, &refs[1], "erlang", "node", (hm_term){(const unsigned char *)"j", 1});
        caller->error |= hm_client_call_start(caller->client, -1, &refs[2], ATOM_TERM("server"), ATOM_TERM("cancelled"));
        caller->error |= hm_client_call_start(caller->client, -1, NULL, ATOM_TERM("server"), ATOM_TERM("kept"));
        usleep((unsigned)i);
        for (size_t j = 0; j < 3; j++) {
            caller->error |= hm_client_cancel(caller->client, refs[j]);
            hm_term_free(refs[j]);
        }
    }
    return NULL;
}

/* ---- tests ---- */

static void expect_kept_outcomes(hm_client *client) {
    struct caller callers[2];
    struct pollfd mailbox = {.fd = hm_client_fd(client), .events = POLLIN};
    callers_start(callers, 2, client, caller_start_and_cancel);
    callers_expect(callers, 2, HM_OK);
    for (int i = 0; i < 2 * CALLS; i++) {
        hm_term outcome;
        assert_int_equal(poll(&mailbox, 1, -1), 1);
        assert_int_equal(hm_client_receive(client, 0, &outcome), HM_OK);
        assert_true(hm_match(outcome, "{_, {ok, kept}}"));
        hm_term_free(outcome);
    }
    ask_number(client, "casts");
    assert_int_equal(poll(&mailbox, 1, 0), 0);
}

static void only_calls_that_are_not_cancelled_have_an_outcome(void **state) {
    expect_kept_outcomes(world.opened);
    expect_kept_outcomes(world.attached);
}

static void each_thread_gets_its_own_answers(void **state) {
    struct caller remote[THREADS], local[THREADS];
    callers_start(remote, THREADS, world.opened, caller_work);
    callers_start(local, THREADS, world.attached, caller_work);
    callers_expect(remote, THREADS, HM_OK);
    callers_expect(local, THREADS, HM_OK);
    assert_int_equal(ask_number(world.opened, "casts"), 2 * THREADS * CALLS);
    assert_int_equal(hm_client_receive(world.opened, 0, NULL), HM_ETIMEOUT);
}

static void a_function_of_a_hermod_node_can_be_called(void **state) {
    hm_client *clients[] = {world.opened, world.attached};
    for (size_t i = 0; i < 2; i++) {
        hm_term answer;
        assert_int_equal(hm_client_rpc(clients[i], -1, &answer, "erlang", "node", "[]"), HM_OK);
        assert_true(hm_is_atom(answer, "peer@127.0.0.1"));
        hm_term_free(answer);
        assert_int_equal(hm_client_rpc(clients[i], -1, &answer, "erlang", "abs", "[~d]", 1), HM_EINVAL);
        assert_int_equal(answer.size, 0);
        assert_non_null(strstr(hm_client_why(), "bad pattern \"[~d]\""));
    }
}

static void threads_open_clients_at_once(void **state) {
    struct caller callers[THREADS];
    callers_start(callers, THREADS, NULL, caller_open);
    callers_expect(callers, THREADS, HM_OK);
}

static void close_with_blocked_callers(hm_client *client) {
    struct caller callers[THREADS];
    callers_start(callers, THREADS, client, caller_block);
    AWAIT(client->callers == THREADS);
    assert_int_equal(hm_client_close(client), HM_OK);
    callers_expect(callers, THREADS, HM_ESTATE);
}

static void closing_wakes_blocked_calls(void **state) {
    close_with_blocked_callers(atomic_exchange(&world.opened, NULL));
    close_with_blocked_callers(world.attached);
    world.attached = NULL;
}

static void terminate_can_join_a_blocked_caller(void **state) {
    static struct caller caller;
    callers_start(&caller, 1, world.attached, caller_block);
    world.joined_by_terminate = &caller;
    AWAIT(world.unanswered);
    world_free_node();
    assert_int_equal(caller.error, HM_ESTATE);
    assert_int_equal(hm_client_cast(world.attached, "server", "late"), HM_ESTATE);
    assert_string_equal(hm_client_why(), "the client's node has stopped");
    AWAIT(world.error_in_log);
}

static void a_timeout_holds_while_a_handler_blocks(void **state) {
    struct caller caller;
    world.is_stalled = true;
    callers_start(&caller, 1, world.opened, caller_block);
    AWAIT(world.unanswered);
    int error = hm_client_call(world.attached, 10, NULL, "server", "never");
    world.is_stalled = false;
    assert_int_equal(error, HM_ETIMEOUT);
    ask_number(world.attached, "casts");
    assert_int_equal(world.unanswered, 1);
    hm_client_close(atomic_exchange(&world.opened, NULL));
    callers_expect(&caller, 1, HM_ESTATE);
}

/* The first message expires while a handler blocks the node. The second one expires while its node does not answer. */
static void messages_that_time_out_are_counted(void **state) {
    struct caller caller;
    hm_build *to = hm_build_new();
    hm_put_format(to, "{server, 'other@127.0.0.1'}");
    hm_client_set_send_timeout(world.attached, 0);
    hm_client_set_send_timeout(world.opened, 0);
    world.is_stalled = true;
    callers_start(&caller, 1, world.opened, caller_block);
    AWAIT(world.unanswered);
    assert_int_equal(hm_client_send_term(world.attached, hm_build_term(to), hm_build_term(to)), HM_ETIMEOUT);
    assert_int_equal(hm_client_send_term(world.opened, hm_build_term(to), hm_build_term(to)), HM_ETIMEOUT);
    world.is_stalled = false;
    ask_number(world.attached, "casts");
    AWAIT(world.send_timeouts == 1);
    hm_client_close(atomic_exchange(&world.opened, NULL));
    callers_expect(&caller, 1, HM_ESTATE);
    post_break_loop(world.node);
    pthread_join(world.thread, NULL);
    assert_int_equal(lost_count(world.node, "server.send_timeout"), 1);
    hm_node_free(world.node);
    world.node = NULL;
    hm_build_free(to);
}

static void the_nodes_thread_cannot_call(void **state) {
    assert_int_equal(ask_number(world.opened, "from_handler"), HM_ETHREAD);
    world_free_node();
    AWAIT(world.error_in_log);
    assert_int_equal(world.error_in_log, HM_ETHREAD);
}

static void a_call_before_the_loop_runs_fails(void **state) {
    world_make_node();
    assert_int_equal(hm_client_call(world.attached, -1, NULL, "server", "1"), HM_ETHREAD);
    assert_int_equal(hm_client_close(world.attached), HM_OK);
    hm_node_free(world.node);
    event_base_free(world.base);
}

static void a_forked_child_gets_errors(void **state) {
    int status, fd = hm_client_fd(world.opened);
    pid_t child = fork();
    if (child == 0)
        _exit(hm_client_call(world.opened, -1, NULL, "server", "1") != HM_ESTATE || hm_client_receive(world.attached, -1, NULL) != HM_ESTATE ||
              hm_client_close(world.opened) != HM_ESTATE || hm_client_fd(world.opened) != HM_ESTATE || fcntl(fd, F_GETFD) != -1);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    assert_int_equal(ask_number(world.opened, "casts"), 0);
}

/* The signal would kill this process if the client's thread accepted it. */
static void signals_stay_with_the_program(void **state) {
    sigset_t signals;
    int number;
    world_free_node();
    AWAIT(world.error_in_log);
    sigemptyset(&signals);
    sigaddset(&signals, SIGUSR1);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    kill(getpid(), SIGUSR1);
    assert_int_equal(sigwait(&signals, &number), 0);
    pthread_sigmask(SIG_UNBLOCK, &signals, NULL);
}

/* ---- a host that never waits ---- */

static hm_client *open_without_waiting(const struct hm_options *options) {
    hm_client *client;
    assert_int_equal(hm_client_open_lazy("peer@127.0.0.1", options, &client), HM_OK);
    assert_int_equal(hm_client_set_send_timeout(client, 0), HM_OK);
    return client;
}

static void a_send_timeout_of_0_connects_without_a_request(void **state) {
    hm_client *lazy;
    assert_int_equal(hm_client_open_lazy("peer@127.0.0.1", &world.options, &lazy), HM_OK);
    assert_int_equal(hm_client_register(lazy, "lazy"), HM_OK);
    hm_client *client = open_without_waiting(&world.options);
    AWAIT(client->has_room);
    assert_int_equal(hm_client_call(client, -1, NULL, "server", "disconnect"), HM_ENOCONNECTION);
    assert_int_equal(hm_client_receive(client, -1, NULL), HM_ENOCONNECTION);
    AWAIT(client->has_room);
    assert_int_equal(hm_client_cast(client, "server", "hello"), HM_OK);
    assert_int_equal(ask_number(client, "casts"), 1);
    assert_false(lazy->has_room);
    assert_int_equal(hm_client_close(client), HM_OK);
    assert_int_equal(hm_client_close(lazy), HM_OK);
}

static void a_failed_cast_names_the_last_failure(void **state) {
    world.options.cookie = "wrong";
    hm_client *client = open_without_waiting(&world.options);
    AWAIT(hm_client_cast(client, "server", "hello") == HM_ETIMEOUT && strstr(hm_client_why(), "last attempt"));
    assert_non_null(strstr(hm_client_why(), "cookie"));
    assert_int_equal(hm_client_close(client), HM_OK);
}

static void one_of_two_clients_with_one_name_stops_reconnecting(void **state) {
    world.options.name = "twin@127.0.0.1";
    world.options.long_names = true;
    hm_client *first = open_without_waiting(&world.options);
    ask_number(first, "casts");
    hm_client *second = open_without_waiting(&world.options);
    assert_int_equal(hm_client_receive(second, -1, NULL), HM_ENOCONNECTION);
    assert_true(LIST_EMPTY(&second->backlogs));
    assert_int_equal(hm_client_close(second), HM_OK);
    assert_int_equal(hm_client_close(first), HM_OK);
}

static void a_started_monitor_does_not_wait_for_a_frozen_peer(void **state) {
    hm_term outcome, down, monitor, fired;
    world.is_stalled = true;
    assert_int_equal(hm_client_call_start(world.opened, -1, NULL, ATOM_TERM("server"), ATOM_TERM("never")), HM_OK);
    AWAIT(world.unanswered);
    hm_client *client = open_without_waiting(&world.options);
    assert_int_equal(hm_client_monitor_start(client, -1, NULL, ATOM_TERM("nobody")), HM_OK);
    world.is_stalled = false;
    assert_int_equal(hm_client_receive(client, -1, &outcome), HM_OK);
    assert_int_equal(hm_client_receive(client, -1, &down), HM_OK);
    assert_true(hm_match(outcome, "{_, {ok, ~r}}", &monitor));
    assert_true(hm_match(down, "{'DOWN', ~r, process, _, noproc}", &fired));
    assert_true(hm_term_equal(monitor, fired));
    hm_term_free(outcome);
    hm_term_free(down);
    assert_int_equal(hm_client_close(client), HM_OK);
}

static bool is_urgent(enum request_kind kind, int64_t timeout_ms) {
    return request_is_urgent(&(struct request){.question = {.kind = kind, .timeout_ms = timeout_ms}});
}

static void messages_and_short_calls_get_the_short_pause(void **state) {
    assert_true(is_urgent(REQUEST_CAST, CLIENT_SEND_TIMEOUT_MS));
    assert_true(is_urgent(REQUEST_SEND, -1));
    assert_true(is_urgent(REQUEST_CALL, 0));
    assert_true(is_urgent(REQUEST_RPC, 999));
    assert_false(is_urgent(REQUEST_RPC, 1000));
    assert_false(is_urgent(REQUEST_CALL, -1));
    assert_false(is_urgent(REQUEST_MONITOR, CLIENT_SEND_TIMEOUT_MS));
}

/* ---- senders and dropped calls ---- */

static void a_message_has_a_sender_and_an_outcome_has_none(void **state) {
    hm_pid sender;
    hm_term name;
    assert_int_equal(hm_client_cast(world.opened, "server", "hello"), HM_OK);
    assert_int_equal(hm_client_receive_from(world.opened, -1, NULL, &sender), HM_OK);
    assert_int_equal(hm_client_rpc(world.opened, -1, &name, "erlang", "process_info", "[~p, registered_name]", sender), HM_OK);
    assert_true(hm_match(name, "{registered_name, server}"));
    hm_term_free(name);
    assert_int_equal(hm_client_call_start(world.opened, -1, NULL, ATOM_TERM("server"), ATOM_TERM("hello")), HM_OK);
    assert_int_equal(hm_client_receive_from(world.opened, -1, NULL, &sender), HM_OK);
    assert_null(sender.node);
}

static void a_full_mailbox_is_told_from_a_timeout(void **state) {
    assert_int_equal(hm_client_call_start(world.opened, 20, NULL, ATOM_TERM("server"), ATOM_TERM("never")), HM_OK);
    assert_int_equal(hm_client_receive(world.opened, -1, NULL), HM_OK);
    assert_non_null(strstr(hm_client_why(), "within 20 ms"));
    assert_int_equal(hm_client_call(world.opened, -1, NULL, "server", "shrink_mailbox"), HM_OK);
    assert_int_equal(hm_client_send(world.opened, "server", "{system, {~p, tag}, suspend}", hm_client_self(world.opened)), HM_OK);
    assert_int_equal(hm_client_receive(world.opened, -1, NULL), HM_OK);
    assert_int_equal(hm_client_call_start(world.opened, -1, NULL, ATOM_TERM("server"), ATOM_TERM("queued")), HM_OK);
    assert_int_equal(hm_client_call(world.opened, 60000, NULL, "server", "dropped"), HM_ETIMEOUT);
    assert_non_null(strstr(hm_client_why(), "mailbox is full"));
}

#define WITH_WORLD(test) cmocka_unit_test_setup_teardown(test, world_start, world_stop)

int main(void) {
    const struct CMUnitTest tests[] = {
        WITH_WORLD(each_thread_gets_its_own_answers),
        WITH_WORLD(a_function_of_a_hermod_node_can_be_called),
        WITH_WORLD(only_calls_that_are_not_cancelled_have_an_outcome),
        WITH_WORLD(threads_open_clients_at_once),
        WITH_WORLD(closing_wakes_blocked_calls),
        WITH_WORLD(a_timeout_holds_while_a_handler_blocks),
        WITH_WORLD(messages_that_time_out_are_counted),
        WITH_WORLD(a_send_timeout_of_0_connects_without_a_request),
        WITH_WORLD(a_failed_cast_names_the_last_failure),
        WITH_WORLD(one_of_two_clients_with_one_name_stops_reconnecting),
        WITH_WORLD(a_started_monitor_does_not_wait_for_a_frozen_peer),
        cmocka_unit_test(messages_and_short_calls_get_the_short_pause),
        WITH_WORLD(a_message_has_a_sender_and_an_outcome_has_none),
        WITH_WORLD(a_full_mailbox_is_told_from_a_timeout),
        WITH_WORLD(the_nodes_thread_cannot_call),
        cmocka_unit_test(a_call_before_the_loop_runs_fails),
        WITH_WORLD(a_forked_child_gets_errors),
        WITH_WORLD(signals_stay_with_the_program),
        WITH_WORLD(terminate_can_join_a_blocked_caller),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
