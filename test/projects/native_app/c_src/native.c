/* Typical native functions of an application, and functions that fail in various ways. */
#include <hermod/native.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "servers.h"

static enum hm_outcome vowels(struct hm_function_call *call) {
    struct hm_text text;
    if (!hm_match(call->arguments[0], "~b", &text))
        return hm_raise(call, "badarg");
    uint64_t count = 0;
    for (size_t i = 0; i < text.size; i++)
        count += memchr("aeiou", text.at[i], 5) != NULL;
    hm_put_uint64(call->result, count);
    return HM_VALUE;
}

static enum hm_outcome add(struct hm_function_call *call) {
    int64_t a, b;
    if (!hm_get_int64(call->arguments[0], &a) || !hm_get_int64(call->arguments[1], &b))
        return hm_raise(call, "badarg");
    hm_put_int64(call->result, a + b);
    return HM_VALUE;
}

static enum hm_outcome echo(struct hm_function_call *call) {
    hm_put_term(call->result, call->arguments[0]);
    return HM_VALUE;
}

static enum hm_outcome os_pid(struct hm_function_call *call) {
    hm_put_int64(call->result, getpid());
    return HM_VALUE;
}

/* Prints a line and then crashes. The line must still reach the log. */
static enum hm_outcome parse(struct hm_function_call *call) {
    int *volatile nowhere = (int *)8;
    (void)call;
    printf("about to fall\n");
    *nowhere = 1; /* the line that the log has to name */
    return HM_VALUE;
}

static int deeper(int depth) {
    volatile char room[4096];
    room[depth % 4096] = (char)depth;
    return depth == -1 ? room[0] : deeper(depth + 1) + room[depth % 4096];
}

static enum hm_outcome overflow(struct hm_function_call *call) {
    hm_put_int64(call->result, deeper(0));
    return HM_VALUE;
}

static enum hm_outcome quit(struct hm_function_call *call) {
    int64_t status = 0;
    hm_get_int64(call->arguments[0], &status);
    exit((int)status);
}

static enum hm_outcome hang(struct hm_function_call *call) {
    for (volatile bool forever = true; forever;) {
    }
    return hm_raise(call, "impossible");
}

static enum hm_outcome nap(struct hm_function_call *call) {
    uint64_t ms;
    if (!hm_get_uint64(call->arguments[0], &ms))
        return hm_raise(call, "badarg");
    usleep((useconds_t)ms * 1000);
    return HM_VALUE;
}

static enum hm_outcome leak(struct hm_function_call *call) {
    enum { BYTES = 100 << 20 };
    volatile char *lost = malloc(BYTES);
    for (int i = 0; lost && i < BYTES; i += 4096)
        lost[i] = 1;
    (void)call;
    return HM_VALUE;
}

/* A buffer overread that only AddressSanitizer detects. */
static enum hm_outcome beyond(struct hm_function_call *call) {
    char *eight = calloc(1, 8);
    hm_put_int64(call->result, eight[atoi("8")]); /* one past the end */
    free(eight);
    return HM_VALUE;
}

/* Sends n messages to the caller, then returns the answer. */
static enum hm_outcome stream(struct hm_function_call *call) {
    int64_t n;
    if (!hm_get_int64(call->arguments[0], &n))
        return hm_raise(call, "badarg");
    for (int64_t i = 1; i <= n; i++)
        hm_sendf(call->self, hm_to_pid(call->caller), "{line, ~i}", i);
    return HM_VALUE;
}

HM_NATIVE(HM_FUNCTION(vowels, 1), HM_FUNCTION(add, 2), HM_FUNCTION(echo, 1), HM_FUNCTION(os_pid, 0), HM_FUNCTION(parse, 1),
          HM_FUNCTION(overflow, 0), HM_FUNCTION(quit, 1), HM_FUNCTION(hang, 0), HM_FUNCTION(nap, 1), HM_FUNCTION(leak, 0), HM_FUNCTION(beyond, 0),
          HM_FUNCTION(stream, 1), HM_FUNCTION(out_of_range, 0), HM_SERVER("Elixir.MyApp.Counter", counter),
          HM_SERVER("Elixir.MyApp.Ticks", ticks))
