/*
 * A process that traps exits, and a process of a connected node. The test plays the remote process, so it decides which signals cross.
 */
#ifndef TEST_UNIT_NODE_SIGNAL_FIXTURE_H
#define TEST_UNIT_NODE_SIGNAL_FIXTURE_H

#include "neighbour_fixture.h"

#include "node/signals.h"

static struct neighbours nodes;
static struct seen received; /* by the local process */
static hm_process *local;
static hm_pid local_pid, remote;

static inline int signals_begin(void **state) {
    neighbours_init(&nodes);
    neighbours_connect(&nodes);
    local = fixture_process(nodes.node, &received);
    local->trap_exit = true;
    local_pid = local->pid;
    remote = side_pid(&nodes.other, 9);
    remote.node = nodes.peer;
    return 0;
}

static inline int signals_end(void **state) {
    neighbours_fini(&nodes);
    seen_clear(&received);
    return 0;
}

/* Makes a new connection, on which the peer does not offer these distribution flags. */
static inline void reconnect_without(uint64_t flags) {
    neighbours_disconnect(&nodes);
    nodes.other.dist.flags &= ~flags;
    neighbours_connect(&nodes);
}

/* A signal from the remote process to the local one. Its message or reason is the atom boom. */
static inline void signal_arrives(struct control control) {
    control.from = remote;
    bool has_address = control.to.node || control.name.size || (control.kind == CONTROL_EXIT2 && control.ref.words);
    if (!has_address)
        control.to = local_pid;
    signals_handle(nodes.node, peers_find(nodes.node, nodes.peer), &control, ATOM_TERM("boom"), NULL);
}

/* The peer has got exactly one signal since the last check. */
static inline struct control expect_signal(enum control_kind kind) {
    neighbours_settle();
    assert_int_equal(nodes.other.controls, 1);
    assert_int_equal(nodes.other.control.kind, kind);
    nodes.other.controls = 0;
    return nodes.other.control;
}

static inline void expect_signal_with_reason(enum control_kind kind, const char *reason) {
    expect_signal(kind);
    assert_true(hm_is_atom((hm_term){nodes.other.payload->at, nodes.other.payload->size}, reason));
}

/* The local process has got exactly one message since the last check. */
static inline void expect_message(const char *tag, const char *reason) {
    neighbours_settle();
    assert_int_equal(received.count, 1);
    assert_non_null(strstr(received.texts[0], tag));
    assert_non_null(strstr(received.texts[0], reason));
    seen_clear(&received);
}

/* Neither process has got anything since the last check. */
static inline void expect_silence(void) {
    neighbours_settle();
    assert_int_equal(received.count, 0);
    assert_int_equal(nodes.other.controls, 0);
}

#define SIGNAL_TEST(name) cmocka_unit_test_setup_teardown(name, signals_begin, signals_end)

#endif
