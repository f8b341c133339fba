/* The chat server on a hub, with users on the hub and on a peer. The peer has its own loop, so that it can stop reading. */
#include "../star_fixture.h"
#include "support/lost.h"
#include "support/service_config.h"

enum { MAX_NICK = 8, MAX_MESSAGE = 8000, MAX_USERS = 3, QUEUE_LINES = (16 << 20) / MAX_MESSAGE, PATIENCE_MS = 60000 };

/* A node's message_handler, which also sends that node's requests. */
struct client {
    hm_process *process;
    long lines, last_number, misplaced, departures, refusals;
};

static struct fixture {
    struct event_base *hub_base, *peer_base;
    hm_node *hub, *peer;
    struct client local, remote;
    bool is_frozen;
    long said, slow_warnings, unsent_warnings, length_warnings;
    char *reply;
} it;

static void run_once(int64_t start_ms) {
    assert_true(star_now_ms() - start_ms < PATIENCE_MS);
    event_base_loop(it.hub_base, EVLOOP_NONBLOCK | EVLOOP_ONCE);
    if (!it.is_frozen)
        event_base_loop(it.peer_base, EVLOOP_NONBLOCK | EVLOOP_ONCE);
}

#define RUN_UNTIL(condition) for (int64_t start_ms = star_now_ms(); !(condition); run_once(start_ms))

static enum hm_verdict client_cast(hm_process *self, hm_term message) {
    struct client *client = self == it.local.process ? &it.local : &it.remote;
    char text[MAX_MESSAGE + 1];
    hm_term term;
    size_t size;
    assert_true(hm_match(message, "{message, _, ~t}", &term));
    assert_true(hm_get_text(term, text, sizeof text, &size));
    client->departures += strstr(text, "has left") != NULL;
    client->refusals += strstr(text, "too long") != NULL;
    if (size == MAX_MESSAGE) {
        long number = strtol(text, NULL, 10);
        client->misplaced += number < client->last_number;
        client->last_number = number;
        client->lines++;
    }
    return HM_CONTINUE;
}

static void client_start(struct client *client, hm_node *node) {
    static const struct hm_server_class class = {.module = "client", .init = star_keep_process, .cast = client_cast};
    struct hm_start start = {.name = "message_handler"};
    assert_int_equal(hm_server_start(node, &class, &start, &client->process, NULL), 0);
}

static hm_address server_of(const struct client *client) {
    return hm_to_name("message_server", star_hub_of(hm_node_of(client->process)));
}

static enum hm_verdict keep_reply(hm_process *self, void *arg, int error, hm_term reply) {
    assert_int_equal(error, 0);
    assert_int_equal(hm_term_print(reply, HM_SYNTAX_ELIXIR, 200, &it.reply), 0);
    return HM_CONTINUE;
}

/* Returns the printed reply, which is valid until the next call. */
static const char *call(struct client *client, const char *request, const char *nick) {
    free(it.reply);
    it.reply = NULL;
    assert_int_equal(hm_callf(client->process, server_of(client), PATIENCE_MS, keep_reply, NULL, "{~a, ~s}", request, nick), 0);
    RUN_UNTIL(it.reply) {}
    return it.reply;
}

/* Waits until the server has handled the hub's casts, and then its messages to itself. */
static void await_server(void) {
    for (int i = 0; i < 2; i++)
        assert_string_equal(call(&it.local, "disconnect", "nobody"), ":user_not_found");
}

/* Says numbered lines of the largest size. */
static void say_lines(const char *nick, int count) {
    char text[MAX_MESSAGE + 1];
    for (int i = 0; i < count; i++) {
        snprintf(text, sizeof text, "%-*ld", MAX_MESSAGE, ++it.said);
        assert_int_equal(hm_castf(it.local.process, server_of(&it.local), "{say, ~s, ~s}", nick, text), 0);
    }
    await_server();
}

static void freeze_until_busy(void) {
    it.is_frozen = true;
    RUN_UNTIL(hm_is_busy(it.hub, hm_node_find(it.hub, "peer@127.0.0.1")))
        say_lines("guest", 10);
}

static void count_warning(void *arg, enum hm_log_level level, const char *id, const char *text) {
    it.slow_warnings += strcmp(id, "chat.slow") == 0;
    it.unsent_warnings += strcmp(id, "chat.unsent") == 0;
    it.length_warnings += strcmp(id, "chat.too_long") == 0;
}

static int setup(void **state) {
    static struct service_config config;
    config = service_config_default();
    config.options.chat_max_nick = MAX_NICK;
    config.options.chat_max_message = MAX_MESSAGE;
    config.options.chat_max_users = MAX_USERS;
    struct hm_options options = HM_OPTIONS_INIT;
    options.output_high = 256 << 10;
    options.output_low = 64 << 10;
    options.log = count_warning;
    options.log_level = HM_LOG_WARN;
    it = (struct fixture){.hub = star_node("hub@127.0.0.1", NULL, options)};
    it.hub_base = star_base;
    it.peer_base = star_base = event_base_new();
    it.peer = star_node("peer@127.0.0.1", it.hub, options);
    assert_int_equal(message_server_start(it.hub, &config), 0);
    client_start(&it.local, it.hub);
    client_start(&it.remote, it.peer);
    assert_string_equal(call(&it.local, "connect", "ann"), "{:ok, \"ann\"}");
    assert_string_equal(call(&it.remote, "connect", "bob"), "{:ok, \"ann:bob\"}");
    return 0;
}

static int teardown(void **state) {
    hm_disconnect(it.peer, star_hub_of(it.peer));
    hm_node_free(it.peer);
    hm_node_free(it.hub);
    event_base_free(it.peer_base);
    event_base_free(it.hub_base);
    free(it.reply);
    return 0;
}

static void new_lines_do_not_overtake_a_queue(void **state) {
    call(&it.remote, "connect", "cid");
    freeze_until_busy();
    say_lines("guest", 400);
    it.is_frozen = false;
    for (int i = 0; i < 200; i++)
        say_lines("guest", 1);
    RUN_UNTIL(it.remote.lines == 2 * it.said) {}
    assert_int_equal(it.remote.misplaced, 0);
    assert_int_equal(it.slow_warnings, 0);
}

static void a_full_queue_drops_new_lines_for_its_node_alone(void **state) {
    freeze_until_busy();
    say_lines("guest", QUEUE_LINES * 9 / 10);
    assert_int_equal(it.slow_warnings, 0);
    long accepted = it.said;
    RUN_UNTIL(it.slow_warnings || it.said > 4 * QUEUE_LINES)
        say_lines("guest", 100);
    say_lines("guest", 100);
    assert_int_equal(it.slow_warnings, 1);
    assert_int_equal(it.local.lines, it.said);

    it.is_frozen = false;
    RUN_UNTIL(it.remote.lines >= accepted) {}
    say_lines("guest", 1);
    RUN_UNTIL(it.remote.last_number == it.said) {}
    assert_true(it.remote.lines < it.said);
    assert_int_equal(it.remote.misplaced, 0);
}

static void each_user_but_the_speaker_gets_a_line(void **state) {
    call(&it.remote, "connect", "cid");
    say_lines("bob", 1);
    say_lines("ann", 1);
    assert_string_equal(call(&it.remote, "disconnect", "ann"), ":not_allowed");
    assert_int_equal(it.local.lines, 1);
    assert_int_equal(it.remote.lines, 3);
}

static void all_users_of_a_lost_node_leave(void **state) {
    call(&it.remote, "connect", "cid");
    freeze_until_busy();
    say_lines("guest", 100);
    assert_true(hm_disconnect(it.hub, hm_node_find(it.hub, "peer@127.0.0.1")));
    RUN_UNTIL(it.local.departures) {}
    assert_string_equal(call(&it.local, "connect", "dan"), "{:ok, \"ann:dan\"}");
    assert_int_equal(it.local.departures, 2);
}

static void assert_each_line_arrives_or_is_counted(long users) {
    RUN_UNTIL(it.unsent_warnings) {}
    long lost = (long)lost_count(it.hub, "chat.unsent");
    assert_true(lost > 0);
    it.is_frozen = false;
    RUN_UNTIL(it.remote.lines + lost >= users * it.said) {}
    assert_int_equal(it.remote.lines + lost, users * it.said);
}

static void a_stop_reports_the_queue(void **state) {
    unsigned char room[HM_ATOM_ROOM];
    call(&it.remote, "connect", "cid");
    freeze_until_busy();
    say_lines("guest", 1500);
    assert_int_equal(hm_exit(it.local.process, hm_whereis(it.hub, "message_server"), hm_atom_in(room, "shutdown")), 0);
    assert_each_line_arrives_or_is_counted(2);
}

static void the_last_user_of_a_node_leaves_a_queue(void **state) {
    freeze_until_busy();
    say_lines("guest", 1900);
    it.is_frozen = false;
    call(&it.remote, "disconnect", "bob");
    assert_each_line_arrives_or_is_counted(1);
}

static void nicks_and_users_have_exact_limits(void **state) {
    assert_string_equal(call(&it.local, "connect", "charlotte"), ":nick_not_allowed");
    assert_string_equal(call(&it.local, "connect", "caroline"), "{:ok, \"ann:bob:caroline\"}");
    assert_string_equal(call(&it.local, "connect", "dan"), ":room_full");
    assert_string_equal(call(&it.remote, "disconnect", "bob"), ":ok");
    assert_string_equal(call(&it.local, "connect", "dan"), "{:ok, \"ann:caroline:dan\"}");
}

/* Casts a text of `size` bytes, which repeats one character. */
static void cast_text(const char *pattern, const char *character, size_t size) {
    char text[2 * MAX_MESSAGE] = "";
    for (size_t i = 0; i < size; i++)
        text[i] = character[i % strlen(character)];
    assert_int_equal(hm_castf(it.local.process, server_of(&it.local), pattern, text), 0);
    await_server();
    call(&it.remote, "disconnect", "nobody");
}

static void each_form_of_text_has_the_exact_limit(void **state) {
    static const char *const patterns[] = {"{say, ann, ~s}", "{say, ann, ~c}", "{say, ann, [[~s]]}", "{private_message, ann, bob, ~c}"};
    static const char *const characters[] = {"a", "é", "😀"};
    long count = 0;
    for (size_t p = 0; p < sizeof patterns / sizeof *patterns; p++)
        for (size_t c = 0; c < sizeof characters / sizeof *characters; c++) {
            cast_text(patterns[p], characters[c], MAX_MESSAGE);
            cast_text(patterns[p], characters[c], MAX_MESSAGE + strlen(characters[c]));
            count++;
            assert_int_equal(it.remote.lines, count);
            assert_int_equal(it.local.refusals, count);
        }
    cast_text("{say, ann, [~c, {no, text}]}", "a", MAX_MESSAGE + 1);
    assert_int_equal(it.local.refusals, count);
    assert_int_equal(lost_count(it.hub, "chat.too_long"), count);
    assert_true(it.length_warnings > 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(new_lines_do_not_overtake_a_queue, setup, teardown),
        cmocka_unit_test_setup_teardown(a_full_queue_drops_new_lines_for_its_node_alone, setup, teardown),
        cmocka_unit_test_setup_teardown(each_user_but_the_speaker_gets_a_line, setup, teardown),
        cmocka_unit_test_setup_teardown(all_users_of_a_lost_node_leave, setup, teardown),
        cmocka_unit_test_setup_teardown(a_stop_reports_the_queue, setup, teardown),
        cmocka_unit_test_setup_teardown(the_last_user_of_a_node_leaves_a_queue, setup, teardown),
        cmocka_unit_test_setup_teardown(nicks_and_users_have_exact_limits, setup, teardown),
        cmocka_unit_test_setup_teardown(each_form_of_text_has_the_exact_limit, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
