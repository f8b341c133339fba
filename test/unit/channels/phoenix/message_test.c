/*
 * What phoenix.js 1.8 sends (test/fuzz/corpus/channel_message, recorded from its Socket), and what it is answered: texts that it was given to decode, and
 * binary frames as Phoenix's own serializer writes them.
 */
#include "unit/etf/etf_cmocka.h"
#include "unit/discovery/corpus.h"

#include "channels/phoenix/message.h"

static hm_build *build;

static int set_up(void **state) {
    build = hm_build_new();
    return build ? 0 : -1;
}

static int tear_down(void **state) {
    hm_build_free(build);
    return 0;
}

/* ---- from a browser ---- */

static void expect_text(struct hm_text text, const char *wanted) {
    assert_true(!text.at == !wanted);
    if (wanted)
        assert_true(bytes_equal(bytes_of(text.at, text.size), bytes_of(wanted, strlen(wanted))));
}

static void expect(const char *file, bool binary, const char *const names[4], const char *payload) {
    struct bytes frame = corpus("channel_message", file);
    struct channel_message message;
    hm_term wanted = term_of(payload, HM_SYNTAX_ELIXIR);
    char why[256] = "";
    if (channel_message_read(binary, frame, build, &message, why, sizeof why))
        fail_msg("%s: %s", file, why);
    corpus_free(frame); /* nothing of it is kept */
    expect_text(message.join_ref, names[0]);
    expect_text(message.ref, names[1]);
    expect_text(message.topic, names[2]);
    expect_text(message.event, names[3]);
    if (!hm_term_equal(message.payload, wanted))
        fail_msg("%s: the payload is not %s", file, payload);
    drop(wanted);
}

#define NAMES(...) (const char *const[]){__VA_ARGS__}

static void what_phoenix_js_sends(void **state) {
    expect("join", false, NAMES("3", "3", "room:1", "phx_join"), "%{\"name\" => \"ann\"}");
    expect("join_unicode", false, NAMES("16", "16", "комната:😀", "phx_join"), "%{}");
    expect("push", false, NAMES("3", "4", "room:1", "new_msg"), "%{\"text\" => \"hello\"}");
    expect("push_empty", false, NAMES("3", "5", "room:1", "ping"), "%{}");
    expect("push_unicode", false, NAMES("3", "6", "room:1", "new_msg"),
           "%{\"text\" => \"Zażółć \\\"gęślą\\\" \\\\ jaźń\\n\\0\\x1f\\d 😀 \\u{2028} </script>\", \"ключ\" => [\"\", \"é\"]}");
    expect("push_numbers", false, NAMES("3", "7", "room:1", "numbers"),
           "%{\"list\" => [0, 0, 1, -1, 1.5, 100000000000000000000, -100000000000000000000, 1.0e21, 1.0e-7, 5.0e-324, 1.7976931348623157e308,"
           "9007199254740992, 9223372036854776000, -9223372036854776000, 18446744073709552000, 9000000000000000000, 1000000000000000000, nil]}");
    expect("push_nested", false, NAMES("3", "8", "room:1", "deep"),
           "%{\"a\" => %{\"b\" => [nil, true, false, [[]], %{}], \"d\" => \"1970-01-01T00:00:00.000Z\"}}");
    expect("push_lone_surrogate", false, NAMES("3", "9", "room:1", "lone"), "%{\"text\" => \"\uFFFD\"}");
    expect("push_text", false, NAMES("3", "10", "room:1", "text"), "\"no object\"");
    expect("push_list", false, NAMES("3", "11", "room:1", "list"), "[1, 2]");
    expect("push_binary", true, NAMES("3", "12", "room:1", "upload"), "{:binary, <<0, 1, 2, 254, 255>>}");
    expect("push_binary_empty", true, NAMES("3", "13", "room:1", "upload é"), "{:binary, \"\"}");
    expect("heartbeat", false, NAMES(NULL, "17", "phoenix", "heartbeat"), "%{}");
    expect("leave", false, NAMES("3", "18", "room:1", "phx_leave"), "%{}");
}

static void expect_refused(bool binary, struct bytes frame, int error, const char *says) {
    struct channel_message message;
    char why[256] = "";
    assert_int_equal(channel_message_read(binary, frame, build, &message, why, sizeof why), error);
    if (!strstr(why, says))
        fail_msg("\"%s\" does not say \"%s\"", why, says);
}

static void no_messages(void **state) {
    static const struct {
        const char *text, *says;
    } texts[] = {
        {"", "no list"},
        {"{}", "no list"},
        {"1", "no list"},
        {"[]", "fewer"},
        {"[1,2,3,4]", "fewer"},
        {"[true,null,\"t\",\"e\",{}]", "reference"},
        {"[\"\\u00001\",null,\"t\",\"e\",{}]", "reference"},
        {"[null,[],\"t\",\"e\",{}]", "reference"},
        {"[null,null,null,\"e\",{}]", "topic"},
        {"[null,null,\"t\",true,{}]", "event"},
    };
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        expect_refused(false, bytes_of(texts[i].text, strlen(texts[i].text)), HM_ESYNTAX, texts[i].says);
    expect_refused(true, bytes_of("", 0), HM_ESYNTAX, "no push");
    expect_refused(true, bytes_of("\1\0\0\0\0", 5), HM_ESYNTAX, "no push");
    expect_refused(true, bytes_of("\0\1\0\0\0\xff", 6), HM_ESYNTAX, "reference");
    expect_refused(true, bytes_of("\0\0\0\1\0\xff", 6), HM_ESYNTAX, "topic");
    what_phoenix_js_sends(state); /* with the same builder */
}

static void hear(const char *text, struct channel_message *message, char *why, size_t capacity) {
    assert_int_equal(channel_message_read(false, bytes_of(text, strlen(text)), build, message, why, capacity), 0);
}

static void a_payload_costs_its_own_message_only(void **state) {
    static const char *const PAYLOADS[] = {"{\"a\":1e999}", "{\"a\"}", "nothing", "[1,]", ""};
    struct channel_message message;
    char text[100], why[256];
    (void)state;
    for (size_t i = 0; i < sizeof PAYLOADS / sizeof *PAYLOADS; i++) {
        snprintf(text, sizeof text, "[\"1\",\"2\",\"t\",\"e\",%s]", PAYLOADS[i]);
        hear(text, &message, why, sizeof why);
        assert_true(message.refused);
        expect_text(message.ref, "2");
        assert_true(*why);
    }
}

static void a_number_as_reference_comes_back(void **state) {
    struct channel_message message;
    struct writer out;
    bool binary;
    char why[256];
    (void)state;
    hear("[1, 2.5, \"t\", \"e\", {}]", &message, why, sizeof why);
    writer_init(&out, 1000);
    assert_int_equal(channel_message_write_reply(&message, "ok", &out, &binary), 0);
    writer_u8(&out, 0);
    assert_string_equal((const char *)out.at, "[1,2.5,\"t\",\"phx_reply\",{\"status\":\"ok\",\"response\":{}}]");
    writer_fini(&out);
}

static void every_prefix(void **state) {
    static const char *const files[] = {"push_numbers", "push_binary"};
    for (unsigned binary = 0; binary < 2; binary++) {
        struct bytes frame = corpus("channel_message", files[binary]);
        size_t least = binary ? frame.size - 5 : frame.size; /* data may be of any size */
        for (size_t size = 0; size < least; size++) {
            uint8_t *cut = malloc(size ? size : 1);
            memcpy(cut, frame.at, size);
            expect_refused(binary, bytes_of(cut, size), HM_ESYNTAX, binary ? "no push" : "no list");
            free(cut);
        }
        corpus_free(frame);
    }
}

/* ---- for a browser ---- */

#define TEXT(literal) {literal, sizeof literal - 1}

static void expect_written(struct channel_message message, const char *status, const char *payload, struct bytes wanted) {
    hm_term term = term_of(payload, HM_SYNTAX_ELIXIR);
    struct writer out;
    bool binary;
    message.payload = term;
    writer_init(&out, 4096);
    assert_int_equal(status ? channel_message_write_reply(&message, status, &out, &binary) : channel_message_write(&message, &out, &binary), 0);
    assert_int_equal(binary, wanted.at[0] != '[');
    if (!bytes_equal(bytes_of(out.at, out.size), wanted))
        fail_msg("%.*s is not %.*s", (int)out.size, out.at, (int)wanted.size, wanted.at);
    writer_fini(&out);
    drop(term);
}

#define EXPECT_WRITTEN(message, status, payload, literal) expect_written(message, status, payload, bytes_of(literal, sizeof literal - 1))

static void answers(void **state) {
    struct channel_message push = {.join_ref = TEXT("3"), .topic = TEXT("room:é"), .event = TEXT("new \"msg\"")};
    struct channel_message broadcast = {.topic = push.topic, .event = push.event};
    struct channel_message reply = {.join_ref = TEXT("3"), .ref = TEXT("12"), .topic = push.topic};
    struct channel_message heartbeat = {.ref = TEXT("17"), .topic = TEXT("phoenix")};
    EXPECT_WRITTEN(push, NULL, "%{a: 1.0}", "[\"3\",null,\"room:é\",\"new \\\"msg\\\"\",{\"a\":1.0}]");
    EXPECT_WRITTEN(broadcast, NULL, "%{\"a\" => [nil]}", "[null,null,\"room:é\",\"new \\\"msg\\\"\",{\"a\":[null]}]");
    EXPECT_WRITTEN(reply, "ok", "%{}", "[\"3\",\"12\",\"room:é\",\"phx_reply\",{\"status\":\"ok\",\"response\":{}}]");
    EXPECT_WRITTEN(reply, "error", "%{reason: \"no\"}",
                   "[\"3\",\"12\",\"room:é\",\"phx_reply\",{\"status\":\"error\",\"response\":{\"reason\":\"no\"}}]");
    EXPECT_WRITTEN(heartbeat, "ok", "%{}", "[null,\"17\",\"phoenix\",\"phx_reply\",{\"status\":\"ok\",\"response\":{}}]");
    EXPECT_WRITTEN(push, NULL, "{:binary, <<0, 255>>}", "\0\1\7\x09" "3room:énew \"msg\"\0\xff");
    EXPECT_WRITTEN(broadcast, NULL, "{:binary, <<0, 255>>}", "\2\7\x09" "room:énew \"msg\"\0\xff");
    EXPECT_WRITTEN(reply, "ok", "{:binary, <<0, 255>>}", "\1\1\2\7\2" "312room:éok\0\xff");
    EXPECT_WRITTEN(heartbeat, "ok", "{:binary, \"\"}", "\1\0\2\7\2" "17phoenixok");
}

static int error_of(struct channel_message message, const char *payload, bool reply, size_t cap) {
    hm_term term = term_of(payload, HM_SYNTAX_ELIXIR);
    struct writer out;
    bool binary;
    message.payload = term;
    writer_init(&out, cap);
    int error = reply ? channel_message_write_reply(&message, "ok", &out, &binary) : channel_message_write(&message, &out, &binary);
    writer_fini(&out);
    drop(term);
    return error;
}

static void what_no_browser_gets(void **state) {
    struct channel_message message = {.topic = TEXT("t"), .event = TEXT("e")}, long_topic = message;
    char topic[256];
    memset(topic, 't', sizeof topic);
    long_topic.topic = (struct hm_text){topic, sizeof topic};
    for (unsigned reply = 0; reply < 2; reply++) {
        assert_int_equal(error_of(message, "%{a: {}}", reply, 4096), HM_EBADTERM);
        assert_int_equal(error_of(message, "{:binary, 1}", reply, 4096), HM_EBADTERM);
        assert_int_equal(error_of(message, "%{a: 1}", reply, 10), HM_ELIMIT);
        assert_int_equal(error_of(message, "{:binary, \"0123456789\"}", reply, 10), HM_ELIMIT);
        assert_int_equal(error_of(long_topic, "%{}", reply, 4096), 0);
        assert_int_equal(error_of(long_topic, "{:binary, \"\"}", reply, 4096), HM_EBADTERM);
        long_topic.topic.size--;
        assert_int_equal(error_of(long_topic, "{:binary, \"\"}", reply, 4096), 0);
        long_topic.topic.size++;
    }
    assert_int_equal(error_of(message, "[]", false, 4096), HM_EBADTERM);
    message.topic = (struct hm_text){"\xff", 1};
    assert_int_equal(error_of(message, "%{}", false, 4096), HM_EBADTERM);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_phoenix_js_sends), cmocka_unit_test(no_messages),          cmocka_unit_test(every_prefix),
        cmocka_unit_test(a_payload_costs_its_own_message_only),
        cmocka_unit_test(a_number_as_reference_comes_back),
        cmocka_unit_test(answers),               cmocka_unit_test(what_no_browser_gets),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
