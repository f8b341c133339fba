/* The last messages of a stopping node, to peers that the test simulates. large_messages_SUITE has a BEAM that sends meanwhile. */
#include "unit/dist/dist_cmocka.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#include "support/raw_peer.h"
#include "support/between.h"

static const hm_term seven = {(const uint8_t *)"\x61\7", 2};

static int connect_peer(struct pair *pair, uint64_t more_flags) {
    int fd = raw_connect(pair, FLAGS_OFFERED | more_flags, "", 0);
    assert_int_equal(side_send_name(&pair->b, 1, "me", seven, NULL), 0);
    return fd;
}

static void expect_last_words(int fd) {
    uint8_t bytes[256];
    ssize_t n = recv(fd, bytes, sizeof bytes, 0);
    assert_between(n, 4 + seven.size, sizeof bytes);
    assert_int_equal(get_be32(bytes), n - 4);
    assert_memory_equal(bytes + n - seven.size, seven.bytes, seven.size);
    assert_int_equal(recv(fd, bytes, sizeof bytes, 0), 0);
}

/* This peer never closes the connection, and the node waits only a limited time for it. */
static void a_beam_reads_the_end_and_may_still_write(void **state) {
    (void)state;
    struct pair *pair = pair_new();
    int fd = connect_peer(pair, FLAG_DIST_HDR_ATOM_CACHE);
    raw_put(fd, "\0\0\0\0", 4);
    channels_take_leave(&pair->b.channel, 1);
    expect_last_words(fd);
    raw_put(fd, "\0\0\0\0", 4);
    close(fd);
    pair_free(pair);
}

static void a_beam_may_be_gone_already(void **state) {
    (void)state;
    struct pair *pair = pair_new();
    close(connect_peer(pair, FLAG_DIST_HDR_ATOM_CACHE));
    channels_take_leave(&pair->b.channel, 1);
    assert_int_equal(pair->b.downs, 0);
    pair_free(pair);
}

static void other_nodes_get_them_with_the_close(void **state) {
    (void)state;
    struct pair *pair = pair_new();
    int fd = connect_peer(pair, 0);
    uint8_t byte;
    channels_take_leave(&pair->b.channel, 1);
    assert_int_equal(recv(fd, &byte, 1, 0), -1);
    assert_int_equal(errno, EAGAIN);
    channel_close(pair->b.channel);
    pair->b.channel = NULL;
    expect_last_words(fd);
    close(fd);
    pair_free(pair);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_beam_reads_the_end_and_may_still_write),
        cmocka_unit_test(a_beam_may_be_gone_already),
        cmocka_unit_test(other_nodes_get_them_with_the_close),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
