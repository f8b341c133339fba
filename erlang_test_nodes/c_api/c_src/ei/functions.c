/* The functions that ei_SUITE calls. `Bytes' is a binary with an encoded term, so that no BEAM changes the encoding on the way. */
#include <stdlib.h>

#include <hermod/native.h>

#include "ei_fixture.h"

static __attribute__((constructor)) void start_ei(void) {
    if (ei_init())
        abort();
}

/* ei grows a buffer by 100 bytes at a time, and the sanitizer's realloc copies it each time. */
static ei_x_buff buffer_new(size_t capacity) {
    return (ei_x_buff){.buff = malloc(capacity), .buffsz = (int)capacity};
}

static enum hm_outcome buffer_return(struct hm_function_call *call, ei_x_buff *buffer) {
    hm_put_binary(call->result, buffer->buff, (size_t)buffer->index);
    ei_x_free(buffer);
    return HM_VALUE;
}

static hm_term term_inside(hm_term binary) {
    struct hm_text bytes = {"", 0};
    hm_match(binary, "~b", &bytes);
    return hm_term_from_ei(&(ei_x_buff){.buff = (char *)bytes.at, .index = (int)bytes.size});
}

/* generate(Seed) -> Bytes */
static enum hm_outcome generate(struct hm_function_call *call) {
    unsigned seed;
    if (!hm_match(call->arguments[0], "~u", &seed))
        return hm_raise(call, "badarg");
    ei_x_buff out = buffer_new(UINT16_MAX);
    generate_from_seed(&out, seed);
    return buffer_return(call, &out);
}

/* recode(Term) -> Bytes, which are empty if ei cannot read the term */
static enum hm_outcome recode(struct hm_function_call *call) {
    hm_term term = call->arguments[0];
    ei_x_buff out = buffer_new(2 * term.size);
    int index = 0;
    if (!recode_term(hm_ei_bytes(term), &index, &out) || (size_t)index != term.size)
        out.index = 0;
    return buffer_return(call, &out);
}

/* to_binary(Term) -> the term as it has arrived, with a version byte */
static enum hm_outcome to_binary(struct hm_function_call *call) {
    ei_x_buff out;
    if (ei_x_new_with_version(&out) || !hm_term_to_ei(call->arguments[0], &out))
        abort();
    return buffer_return(call, &out);
}

/* to_term(Bytes) -> {ok, Term} | refused */
static enum hm_outcome to_term(struct hm_function_call *call) {
    hm_term term = term_inside(call->arguments[0]);
    if (term.size)
        hm_put_format(call->result, "{ok, ~t}", term);
    else
        hm_put_atom(call->result, "refused");
    return HM_VALUE;
}

/* compare(Bytes, Term) -> same | refused | the name of a reader */
static enum hm_outcome compare(struct hm_function_call *call) {
    hm_term term = term_inside(call->arguments[0]);
    const char *difference = term.size ? readers_find_difference(term, call->arguments[1]) : "refused";
    hm_put_atom(call->result, difference ? difference : "same");
    return HM_VALUE;
}

/* relay(Pid, Bytes) sends the term. */
static enum hm_outcome relay(struct hm_function_call *call) {
    hm_pid to;
    if (!hm_get_pid(hm_node_of(call->self), call->arguments[0], &to) || hm_send(call->self, hm_to_pid(to), term_inside(call->arguments[1])))
        return hm_raise(call, "badarg");
    hm_put_atom(call->result, "ok");
    return HM_VALUE;
}

/* send_to_rex(Port, Cookie, Binary) connects as an ei node. The connection stays open until this program exits. */
static enum hm_outcome send_to_rex(struct hm_function_call *call) {
    struct in_addr address = {htonl(INADDR_LOOPBACK)};
    struct hm_text message;
    char cookie[EI_MAX_COOKIE_SIZE];
    ei_cnode self;
    int port;
    if (!hm_match(call->arguments[0], "~i", &port) || !hm_get_text(call->arguments[1], cookie, sizeof cookie, NULL) ||
        !hm_match(call->arguments[2], "~b", &message) || ei_connect_xinit(&self, "localhost", "ei", "ei@localhost", &address, cookie, 1) < 0)
        return hm_raise(call, "badarg");
    int fd = ei_xconnect_host_port(&self, &address, port);
    if (fd < 0 || ei_reg_send(&self, fd, "rex", (char *)message.at, (int)message.size))
        return hm_raise(call, "noconnection");
    hm_put_atom(call->result, "ok");
    return HM_VALUE;
}

HM_NATIVE(HM_FUNCTION(generate, 1), HM_FUNCTION(recode, 1), HM_FUNCTION(to_binary, 1), HM_FUNCTION(to_term, 1), HM_FUNCTION(compare, 2),
          HM_FUNCTION(relay, 2), HM_FUNCTION(send_to_rex, 3))
