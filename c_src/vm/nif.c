/*
 * The NIF library of `transport: :shared_memory`, and the only code of Hermod that can run inside a VM. src/native/hermod_shm.erl describes its functions.
 *
 * A call claims the worker, waits, and gives the worker back, all within one NIF call. So a caller that is killed cannot lose the worker.
 */
#include <erl_nif.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "vm/caller.h"

#define NIF(name) static ERL_NIF_TERM name(ErlNifEnv *env, int argc __attribute__((unused)), const ERL_NIF_TERM argv[])
#define HANDLE_NODE "handle@hermod"

/* A normal scheduler copies at most SMALL_BYTES and waits at most WAIT_NS. A dirty scheduler waits at most DIRTY_WAIT_NS. A time slice counts as a
 * millisecond. */
enum { SMALL_BYTES = 72 * 1024, WAIT_NS = 80 * 1000, DIRTY_WAIT_NS = 1000 * 1000, PERCENT_NS = 10 * 1000, NAME_BYTES = 1024 };

enum { OPEN = 1, CLAIMED = 2, CLOSED = 4 };

struct channel {
    _Atomic unsigned use; /* the bits above; the thread that has set CLAIMED owns `caller` */
    struct caller caller;
    ErlNifPid pool, worker, connection;
    size_t peer_size;
    uint8_t peer[NAME_BYTES];
    _Atomic uint64_t answered, handed_over;
};

static ErlNifResourceType *channel_type;
static ERL_NIF_TERM atom_ok, atom_error, atom_true, atom_false, atom_busy, atom_pending, atom_tag;

/* ---- claims ---- */

static struct channel *channel_in(ErlNifEnv *env, ERL_NIF_TERM term) {
    void *channel = NULL;
    enif_get_resource(env, term, channel_type, &channel);
    return channel;
}

static bool claim(struct channel *channel, unsigned use) {
    return atomic_compare_exchange_strong(&channel->use, &use, use | CLAIMED);
}

static void release(struct channel *channel) {
    if (atomic_fetch_and(&channel->use, ~(unsigned)CLAIMED) & CLOSED)
        caller_close(&channel->caller);
}

static void close_channel(struct channel *channel) {
    if (!(atomic_fetch_or(&channel->use, CLOSED) & (CLAIMED | CLOSED)))
        caller_close(&channel->caller);
}

static void on_destroy(ErlNifEnv *env __attribute__((unused)), void *channel) {
    close_channel(channel);
}

/* Closes the channel now, because garbage in an idle process may keep the resource alive for a long time. */
static void on_worker_exit(ErlNifEnv *env, void *channel, ErlNifPid *pid __attribute__((unused)), ErlNifMonitor *monitor __attribute__((unused))) {
    on_destroy(env, channel);
}

/* ---- opening and closing a channel ---- */

NIF(nif_open) {
    struct channel *channel = enif_alloc_resource(channel_type, sizeof *channel);
    *channel = (struct channel){0};
    int error = caller_open(&channel->caller);
    ERL_NIF_TERM term = enif_make_resource(env, channel);
    enif_release_resource(channel);
    if (error)
        return enif_make_tuple2(env, atom_error, enif_make_int(env, error));
    if (!enif_get_local_pid(env, argv[0], &channel->pool) || enif_monitor_process(env, channel, enif_self(env, &channel->worker), NULL) != 0)
        return enif_make_badarg(env);
    char paths[128];
    snprintf(paths, sizeof paths, "/proc/%d/fd/%d /proc/%d/fd/%d", (int)getpid(), channel->caller.page_fd, (int)getpid(), channel->caller.wake_fds[0]);
    return enif_make_tuple3(env, atom_ok, term, enif_make_string(env, paths, ERL_NIF_LATIN1));
}

NIF(nif_confirm) {
    struct channel *channel = channel_in(env, argv[0]);
    ErlNifBinary peer;
    if (!channel || !enif_inspect_binary(env, argv[1], &peer) || peer.size > NAME_BYTES)
        return enif_make_badarg(env);
    if (!memchr(peer.data, '@', peer.size) || !claim(channel, 0))
        return atom_false;
    enif_self(env, &channel->connection);
    channel->peer_size = peer.size;
    memcpy(channel->peer, peer.data, peer.size);
    bool is_attached = caller_confirm(&channel->caller);
    release(channel);
    return is_attached ? atom_true : atom_false;
}

NIF(nif_set_open) {
    struct channel *channel = channel_in(env, argv[0]);
    if (!channel)
        return enif_make_badarg(env);
    if (argv[1] == atom_true)
        channel->use |= OPEN;
    else
        channel->use &= ~(unsigned)OPEN;
    return atom_ok;
}

NIF(nif_status) {
    struct channel *channel = channel_in(env, argv[0]);
    if (!channel)
        return enif_make_badarg(env);
    ERL_NIF_TERM is_claimed = channel->use & CLAIMED ? atom_true : atom_false; /* first, so that the counts include the last claim */
    return enif_make_tuple3(env, is_claimed, enif_make_uint64(env, channel->handed_over), enif_make_uint64(env, channel->answered));
}

NIF(nif_close) {
    struct channel *channel = channel_in(env, argv[0]);
    if (!channel)
        return enif_make_badarg(env);
    close_channel(channel);
    return atom_ok;
}

/* ---- calls ---- */

static bool is_dirty(void) {
    return enif_thread_type() != ERL_NIF_THR_NORMAL_SCHEDULER;
}

/* Returns false if the parts have more bytes than the capacity. A part that is a binary is copied only once. */
static bool copy_request(ErlNifEnv *env, ERL_NIF_TERM parts, uint8_t *to, size_t capacity, size_t *size) {
    ERL_NIF_TERM part;
    ErlNifBinary binary;
    for (*size = 0; enif_get_list_cell(env, parts, &part, &parts); *size += binary.size) {
        if (!enif_inspect_iolist_as_binary(env, part, &binary) || binary.size > capacity - *size)
            return false;
        memcpy(to + *size, binary.data, binary.size);
    }
    return true;
}

static ERL_NIF_TERM copy_out(ErlNifEnv *env, const uint8_t *from, size_t size, struct bytes *copy) {
    ERL_NIF_TERM term;
    uint8_t *to = enif_make_new_binary(env, size, &term);
    *copy = bytes_of(memcpy(to, from, size), size);
    return term;
}

/* The caller holds the claim. Returns {Payload, Exports}, `pending`, or `busy` for a request that does not fit. */
static ERL_NIF_TERM exchange(ErlNifEnv *env, struct caller *caller, ERL_NIF_TERM request, struct bytes *payload) {
    size_t capacity = is_dirty() ? SHARED_PAGE_BYTES : SMALL_BYTES, size;
    struct answer_sizes sizes;
    struct bytes exports;
    if (!copy_request(env, request, caller->page->bytes, capacity, &size))
        return atom_busy;
    ErlNifTime began_ns = mono_now().ns;
    caller_send(caller, size, capacity);
    bool is_answered = caller_await(caller, is_dirty() ? DIRTY_WAIT_NS : WAIT_NS, &sizes);
    int64_t percent = (mono_now().ns - began_ns) / PERCENT_NS;
    if (percent > 0 && !is_dirty())
        enif_consume_timeslice(env, percent < 100 ? (int)percent : 100);
    if (!is_answered)
        return atom_pending;
    const uint8_t *bytes = caller->page->bytes;
    return enif_make_tuple2(env, copy_out(env, bytes, sizes.payload, payload), copy_out(env, bytes + sizes.payload, sizes.exports, &exports));
}

/* Only the connection process can handle a result with handles or with pids of the worker. A binary that contains such a node name just takes that slower
 * path. */
static bool needs_connection(const struct channel *channel, struct bytes payload) {
    const struct bytes nodes[] = {bytes_of(HANDLE_NODE, strlen(HANDLE_NODE)), bytes_of(channel->peer, channel->peer_size)};
    return caller_finds_node(payload, nodes, sizeof nodes / sizeof *nodes);
}

/* The pool is notified first, because the connection may report next that the call has finished. */
static void hand_over(ErlNifEnv *env, struct channel *channel, ERL_NIF_TERM call, ERL_NIF_TERM outcome) {
    channel->use &= ~(unsigned)OPEN;
    enif_send(env, &channel->pool, NULL, enif_make_tuple3(env, atom_tag, enif_make_pid(env, &channel->worker), call));
    enif_send(env, &channel->connection, NULL, enif_make_tuple3(env, atom_tag, call, outcome));
    channel->handed_over++;
}

NIF(nif_call) {
    struct channel *channel = channel_in(env, argv[0]);
    struct bytes payload = {0};
    if (!channel)
        return enif_make_badarg(env);
    if (!claim(channel, OPEN))
        return atom_busy;
    ERL_NIF_TERM outcome = exchange(env, &channel->caller, argv[1], &payload);
    if (outcome == atom_pending || (payload.at && needs_connection(channel, payload))) {
        hand_over(env, channel, argv[2], outcome);
        outcome = atom_pending;
    } else if (outcome != atom_busy) {
        channel->answered++;
    }
    release(channel);
    return outcome;
}

NIF(nif_exchange) {
    struct channel *channel = channel_in(env, argv[0]);
    struct bytes payload;
    if (!channel)
        return enif_make_badarg(env);
    if (!claim(channel, 0))
        return atom_busy;
    ERL_NIF_TERM outcome = exchange(env, &channel->caller, argv[1], &payload);
    release(channel);
    return outcome;
}

/* ---- loading ---- */

static int load(ErlNifEnv *env, void **data __attribute__((unused)), ERL_NIF_TERM info __attribute__((unused))) {
    const ErlNifResourceTypeInit callbacks = {.dtor = on_destroy, .down = on_worker_exit};
    atom_ok = enif_make_atom(env, "ok");
    atom_error = enif_make_atom(env, "error");
    atom_true = enif_make_atom(env, "true");
    atom_false = enif_make_atom(env, "false");
    atom_busy = enif_make_atom(env, "busy");
    atom_pending = enif_make_atom(env, "pending");
    atom_tag = enif_make_atom(env, "hermod_shm");
    channel_type = enif_open_resource_type_x(env, "channel", &callbacks, ERL_NIF_RT_CREATE | ERL_NIF_RT_TAKEOVER, NULL);
    return channel_type == NULL;
}

static int upgrade(ErlNifEnv *env, void **data, void **old_data __attribute__((unused)), ERL_NIF_TERM info) {
    return load(env, data, info);
}

static ErlNifFunc functions[] = {
    {"open", 1, nif_open, 0},
    {"confirm", 2, nif_confirm, 0},
    {"set_open", 2, nif_set_open, 0},
    {"status", 1, nif_status, 0},
    {"close", 1, nif_close, 0},
    {"call", 3, nif_call, 0},
    {"exchange_small", 2, nif_exchange, 0},
    {"exchange_large", 2, nif_exchange, ERL_NIF_DIRTY_JOB_IO_BOUND},
};

#pragma GCC visibility push(default)
ERL_NIF_INIT(hermod_shm_nif, functions, load, NULL, upgrade, NULL)
#pragma GCC visibility pop
