/*
 * An ordinary NIF library, for probe_nif.erl. worker_nif_SUITE runs it in a worker and in the VM, and expects the same of both.
 */
#include <erl_nif.h>
#include <errno.h>
#include <math.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define NIF(name) \
    static ERL_NIF_TERM name(__attribute__((unused)) ErlNifEnv *env, __attribute__((unused)) int argc, __attribute__((unused)) const ERL_NIF_TERM argv[])

char *erl_errno_id(int error);

static ERL_NIF_TERM atom(ErlNifEnv *env, const char *name) {
    return enif_make_atom(env, name);
}

static ERL_NIF_TERM boolean(ErlNifEnv *env, int value) {
    return atom(env, value ? "true" : "false");
}

static int is(ErlNifEnv *env, ERL_NIF_TERM term, const char *name) {
    return enif_is_identical(term, atom(env, name));
}

/* ---- boxes: resources with a pipe, which tell a process what happens to them ---- */

struct box {
    ErlNifPid listener;
    int number, pipe[2];
    ErlNifMonitor monitor;
};

static ErlNifResourceType *box_type;
static ErlNifMutex *lock;
static ErlNifCond *changed;
static int last_destroyed, blocks_destructors;

static void box_tell(ErlNifEnv *caller, struct box *box, const char *what, ERL_NIF_TERM detail) {
    ErlNifEnv *env = enif_alloc_env();
    enif_send(caller, &box->listener, env, enif_make_tuple3(env, atom(env, what), enif_make_int(env, box->number), enif_make_copy(env, detail)));
    enif_free_env(env);
}

static void box_on_destroy(ErlNifEnv *env, void *object) {
    struct box *box = object;
    enif_mutex_lock(lock); /* release/0 holds it */
    while (blocks_destructors)
        enif_cond_wait(changed, lock);
    last_destroyed = box->number;
    enif_mutex_unlock(lock);
    close(box->pipe[0]);
    close(box->pipe[1]);
    box_tell(env, box, "destroyed", boolean(env, enif_sizeof_resource(box) == sizeof *box));
}

static void box_on_stop(ErlNifEnv *env, void *object, ErlNifEvent event, int is_direct) {
    struct box *box = object;
    (void)is_direct;
    box_tell(env, box, "stopped", boolean(env, event == box->pipe[0]));
}

static void box_on_down(ErlNifEnv *env, void *object, ErlNifPid *pid, ErlNifMonitor *monitor) {
    struct box *box = object;
    box_tell(env, box, "down", enif_make_tuple2(env, enif_make_pid(env, pid), boolean(env, enif_compare_monitors(monitor, &box->monitor) == 0)));
}

static void box_on_call(ErlNifEnv *env, void *object, void *number) {
    (void)env;
    *(int *)number = ((struct box *)object)->number;
}

static struct box *box_of(ErlNifEnv *env, ERL_NIF_TERM term) {
    void *box;
    return enif_get_resource(env, term, box_type, &box) ? box : NULL;
}

NIF(box_new) {
    int number, fds[2];
    if (!enif_get_int(env, argv[0], &number) || pipe(fds) != 0)
        return enif_make_badarg(env);
    struct box *box = enif_alloc_resource(box_type, sizeof *box);
    *box = (struct box){.number = number, .pipe = {fds[0], fds[1]}};
    enif_self(env, &box->listener);
    ERL_NIF_TERM term = enif_make_resource(env, box);
    enif_release_resource(box);
    return term;
}

NIF(box_number) {
    int number;
    return enif_dynamic_resource_call(env, atom(env, "probe_nif"), atom(env, "box"), argv[0], &number) == 0 ? enif_make_int(env, number)
                                                                                                            : enif_make_badarg(env);
}

static struct box *kept_box;

NIF(box_keep) {
    kept_box = box_of(env, argv[0]);
    enif_keep_resource(kept_box);
    return atom(env, "ok");
}

NIF(box_kept) {
    return enif_make_resource(env, kept_box);
}

NIF(box_release) {
    enif_mutex_lock(lock);
    enif_release_resource(kept_box);
    enif_mutex_unlock(lock);
    return atom(env, "ok");
}

NIF(box_last_destroyed) {
    enif_mutex_lock(lock);
    int number = last_destroyed;
    enif_mutex_unlock(lock);
    return enif_make_int(env, number);
}

NIF(box_block_destructors) {
    enif_mutex_lock(lock);
    blocks_destructors = is(env, argv[0], "true");
    enif_cond_broadcast(changed);
    enif_mutex_unlock(lock);
    return atom(env, "ok");
}

NIF(box_monitor) {
    struct box *box = box_of(env, argv[0]);
    ErlNifPid pid;
    enif_get_local_pid(env, argv[1], &pid);
    return boolean(env, enif_monitor_process(env, box, &pid, &box->monitor) == 0);
}

NIF(box_demonitor) {
    struct box *box = box_of(env, argv[0]);
    return boolean(env, enif_demonitor_process(env, box, &box->monitor) == 0);
}

/* Returns whether something was cancelled. */
NIF(box_select) {
    struct box *box = box_of(env, argv[0]);
    int result = 0;
    if (is(env, argv[1], "read"))
        result = enif_select(env, box->pipe[0], ERL_NIF_SELECT_READ, box, NULL, argv[2]);
    else if (is(env, argv[1], "custom"))
        result = enif_select_read(env, box->pipe[0], box, &box->listener, argv[2], NULL);
    else if (is(env, argv[1], "write"))
        result = enif_select(env, box->pipe[1], ERL_NIF_SELECT_WRITE, box, NULL, argv[2]);
    else if (is(env, argv[1], "error"))
        result = enif_select_error(env, box->pipe[1], box, NULL, argv[2], NULL);
    else if (is(env, argv[1], "close_reader"))
        result = dup2(STDERR_FILENO, box->pipe[0]) < 0 ? -1 : 0; /* the destructor closes this number */
    else if (is(env, argv[1], "cancel"))
        result = enif_select(env, box->pipe[0], ERL_NIF_SELECT_READ | ERL_NIF_SELECT_CANCEL, box, NULL, argv[2]);
    else if (is(env, argv[1], "stop"))
        result = enif_select(env, box->pipe[0], ERL_NIF_SELECT_STOP, box, NULL, argv[2]);
    return result < 0 ? enif_make_badarg(env) : boolean(env, !is(env, argv[1], "stop") && (result & ERL_NIF_SELECT_READ_CANCELLED));
}

NIF(box_write) {
    return boolean(env, write(box_of(env, argv[0])->pipe[1], "x", 1) == 1);
}

/* ---- threads and scheduling ---- */

struct letters {
    ErlNifPid to;
    ERL_NIF_TERM content;
    int count, sent;
};

static void *letters_send(void *argument) {
    struct letters *letters = argument;
    ErlNifEnv *env = enif_alloc_env();
    for (int i = 1; i <= letters->count; i++) {
        letters->sent += enif_send(NULL, &letters->to, env, enif_make_tuple2(env, enif_make_int(env, i), enif_make_copy(env, letters->content)));
        enif_clear_env(env);
    }
    enif_free_env(env);
    return enif_thread_type() == ERL_NIF_THR_UNDEFINED && strcmp(enif_thread_name(enif_thread_self()), "letters") == 0 ? letters : NULL;
}

NIF(send_from_thread) {
    ErlNifEnv *own = enif_alloc_env();
    struct letters letters = {.content = enif_make_copy(own, argv[2])};
    ErlNifTid thread;
    void *result = NULL;
    if (enif_get_local_pid(env, argv[0], &letters.to) && enif_get_int(env, argv[1], &letters.count) &&
        enif_thread_create("letters", &thread, letters_send, &letters, NULL) == 0)
        enif_thread_join(thread, &result);
    enif_free_env(own);
    return result ? enif_make_int(env, letters.sent) : enif_make_badarg(env);
}

enum { KEYS = 2000 }; /* more than PTHREAD_KEYS_MAX */

static void *keys_are_empty(void *argument) {
    ErlNifTSDKey *keys = argument;
    enif_tsd_set(keys[0], keys);
    enif_tsd_set(keys[0], NULL);
    for (int i = 0; i < KEYS; i++)
        if (enif_tsd_get(keys[i]))
            return NULL;
    return keys;
}

/* Returns how many keys kept their value in this thread and have none in another thread. */
NIF(many_keys) {
    ErlNifTSDKey keys[KEYS];
    ErlNifTid thread;
    void *are_empty = NULL;
    int kept = 0;
    for (int i = 0; i < KEYS; i++) {
        if (enif_tsd_key_create("key", &keys[i]) != 0)
            return enif_make_badarg(env);
        enif_tsd_set(keys[i], &keys[i]);
    }
    if (enif_thread_create("keys", &thread, keys_are_empty, keys, NULL) == 0)
        enif_thread_join(thread, &are_empty);
    for (int i = 0; i < KEYS; i++) {
        kept += are_empty && enif_tsd_get(keys[i]) == &keys[i];
        enif_tsd_set(keys[i], NULL);
        enif_tsd_key_destroy(keys[i]);
    }
    return enif_make_int(env, kept);
}

/* steps(Flags, Seen): runs one step with each of the flags, and returns the types of the threads, the last first. */
NIF(steps) {
    ERL_NIF_TERM head, next[2] = {0, enif_make_list_cell(env, enif_make_int(env, enif_thread_type()), argv[1])};
    int flags;
    if (!enif_get_list_cell(env, argv[0], &head, &next[0]))
        return next[1];
    if (!enif_get_int(env, head, &flags))
        return enif_raise_exception(env, head);
    return enif_schedule_nif(env, "steps", flags, steps, 2, next);
}

static int waiting, most_waiting, is_open;

/* Notifies the process that the call has begun, and waits for open_gate/0. */
NIF(wait_at_gate) {
    ErlNifPid pid;
    enif_get_local_pid(env, argv[0], &pid);
    enif_mutex_lock(lock);
    if (++waiting > most_waiting)
        most_waiting = waiting;
    enif_mutex_unlock(lock);
    enif_send(env, &pid, NULL, atom(env, "inside"));
    enif_mutex_lock(lock);
    while (!is_open)
        enif_cond_wait(changed, lock);
    waiting--;
    int most = most_waiting;
    enif_mutex_unlock(lock);
    return enif_make_int(env, most);
}

NIF(open_gate) {
    enif_mutex_lock(lock);
    is_open = 1;
    enif_cond_broadcast(changed);
    enif_mutex_unlock(lock);
    return atom(env, "ok");
}

/* endless(Box): notifies the box's process, and then yields for ever. */
NIF(endless) {
    ERL_NIF_TERM next[2] = {argv[0], argv[0]};
    if (argc == 1)
        box_tell(env, box_of(env, argv[0]), "started", atom(env, "true"));
    usleep(100);
    return enif_schedule_nif(env, "endless", 0, endless, 2, next);
}

/* echo_at_gate(Pid, Term) */
NIF(echo_at_gate) {
    wait_at_gate(env, 1, argv);
    return argv[1];
}

NIF(sleep_ms) {
    unsigned ms = 0;
    enif_get_uint(env, argv[0], &ms);
    usleep(1000 * ms);
    return atom(env, "ok");
}

/* store(Pid, Value, DelayMs): notifies the process, and later stores the value. Returns the previous value. */
NIF(store) {
    static _Atomic int stored;
    ErlNifPid pid;
    int value;
    if (!enif_get_local_pid(env, argv[0], &pid) || !enif_get_int(env, argv[1], &value))
        return enif_make_badarg(env);
    enif_send(env, &pid, NULL, atom(env, "inside"));
    sleep_ms(env, 1, argv + 2);
    int previous = stored;
    stored = value;
    return enif_make_int(env, previous);
}

NIF(calls_of_thread) {
    static _Thread_local int calls;
    return enif_make_int(env, ++calls);
}

/* ---- what the VM knows ---- */

NIF(echo) {
    return argv[0];
}

NIF(echo_through_int) {
    return (ERL_NIF_TERM)(int)argv[0];
}

NIF(facts) {
    ErlNifSysInfo info;
    ErlNifPid pid;
    ERL_NIF_TERM existing;
    char value[8] = "";
    size_t size = sizeof value;
    double number;
    enif_system_info(&info, sizeof info);
    enif_get_double(env, argv[1], &number);
    ERL_NIF_TERM pairs[] = {
        atom(env, "info"), enif_make_int(env, *(int *)enif_priv_data(env)),
        atom(env, "self"), enif_make_pid(env, enif_self(env, &pid)),
        atom(env, "alive"), boolean(env, enif_is_current_process_alive(env)),
        atom(env, "init"), enif_whereis_pid(env, atom(env, "init"), &pid) ? enif_make_pid(env, &pid) : atom(env, "undefined"),
        atom(env, "known_atom"), boolean(env, enif_make_existing_atom(env, "gen_server", &existing, ERL_NIF_LATIN1)),
        atom(env, "unknown_atom"), boolean(env, enif_make_existing_atom(env, "no module has this atom", &existing, ERL_NIF_LATIN1)),
        atom(env, "ref"), enif_make_ref(env),
        atom(env, "unique"), enif_make_unique_integer(env, ERL_NIF_UNIQUE_POSITIVE | ERL_NIF_UNIQUE_MONOTONIC),
        atom(env, "phash2"), enif_make_uint64(env, enif_hash(ERL_NIF_PHASH2, argv[0], 0)),
        atom(env, "getenv"), enif_make_string(env, enif_getenv("PROBE_NIF", value, &size) == 0 ? value : "?", ERL_NIF_LATIN1),
        atom(env, "monotonic"), enif_make_int64(env, enif_monotonic_time(ERL_NIF_MSEC)),
        atom(env, "rounded"), enif_make_int64(env, enif_convert_time_unit(-1001, ERL_NIF_MSEC, ERL_NIF_SEC)),
        atom(env, "otp"), enif_make_string(env, info.otp_release, ERL_NIF_LATIN1),
        atom(env, "errno"), atom(env, erl_errno_id(ENOENT)),
        atom(env, "root"), enif_make_double(env, cbrt(number)), /* the library does not link libm */
    };
    ERL_NIF_TERM map = enif_make_new_map(env);
    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i += 2)
        enif_make_map_put(env, map, pairs[i], pairs[i + 1], &map);
    return map;
}

NIF(time_ns) {
    return enif_make_int64(env, enif_monotonic_time(ERL_NIF_NSEC));
}

NIF(print) {
    char text[64];
    enif_snprintf(text, sizeof text, "%T|%*d|%s|%.2f|%lu|%%", argv[0], 3, -7, "a", 0.5, 1UL << 31);
    return enif_make_string(env, text, ERL_NIF_LATIN1);
}

NIF(encode) {
    ErlNifBinary binary;
    return enif_term_to_binary(env, argv[0], &binary) ? enif_make_binary(env, &binary) : enif_make_badarg(env);
}

static int may_return_box;

/* Encodes a new box and notifies the process. Returns the box and its bytes after return_box/0 is called. */
NIF(encode_new_box) {
    ERL_NIF_TERM box = box_new(env, 1, argv);
    ERL_NIF_TERM bytes = encode(env, 1, &box);
    enif_get_local_pid(env, argv[1], &box_of(env, box)->listener);
    box_tell(env, box_of(env, box), "encoded", atom(env, "true"));
    enif_mutex_lock(lock);
    while (!may_return_box)
        enif_cond_wait(changed, lock);
    enif_mutex_unlock(lock);
    return enif_make_tuple2(env, box, bytes);
}

NIF(return_box) {
    enif_mutex_lock(lock);
    may_return_box = 1;
    enif_cond_broadcast(changed);
    enif_mutex_unlock(lock);
    return atom(env, "ok");
}

NIF(decode_safely) {
    ErlNifBinary binary;
    ERL_NIF_TERM term;
    enif_inspect_binary(env, argv[0], &binary);
    size_t used = enif_binary_to_term(env, binary.data, binary.size, &term, ERL_NIF_BIN2TERM_SAFE);
    return used ? enif_make_tuple2(env, term, enif_make_uint64(env, used)) : atom(env, "false");
}

/* ---- only for a worker ---- */

NIF(os_pid) {
    return enif_make_int(env, getpid());
}

NIF(can_allocate) {
    unsigned long size;
    void *memory = enif_get_ulong(env, argv[0], &size) ? enif_alloc(size) : NULL;
    ERL_NIF_TERM result = boolean(env, memory != NULL);
    enif_free(memory);
    return result;
}

NIF(has_cookie) {
    return boolean(env, getenv("HERMOD_COOKIE") != NULL);
}

__attribute__((noinline)) static int probe_overflow(const volatile char *above) {
    volatile char frame[1024] = {*above};
    return *above ? probe_overflow(frame) + frame[1] : 0;
}

NIF(overflow) {
    return enif_make_int(env, probe_overflow("x"));
}

/* ---- the library ---- */

static int load(ErlNifEnv *env, void **priv_data, ERL_NIF_TERM info) {
    static int number;
    ErlNifResourceTypeInit callbacks = {box_on_destroy, box_on_stop, box_on_down, 4, box_on_call};
    if (is(env, info, "crash"))
        raise(SIGSEGV);
    if (!enif_get_int(env, info, &number))
        return 3;
    *priv_data = &number;
    lock = enif_mutex_create("lock");
    changed = enif_cond_create("changed");
    box_type = enif_init_resource_type(env, "box", &callbacks, ERL_NIF_RT_CREATE, NULL);
    return !box_type || enif_init_resource_type(env, "absent", &callbacks, ERL_NIF_RT_TAKEOVER, NULL);
}

/* ---- state that a new worker lacks ---- */

static unsigned digits;

NIF(append_digit) {
    unsigned digit;
    if (!enif_get_uint(env, argv[0], &digit)) return enif_make_badarg(env);
    digits = digits * 10 + digit;
    return atom(env, "ok");
}

NIF(get_digits) {
    return enif_make_uint(env, digits);
}

/* The line stays in the buffer of a file that is never closed. */
NIF(buffer_line) {
    static FILE *file;
    char path[4096];
    if (enif_get_string(env, argv[0], path, sizeof path, ERL_NIF_LATIN1) <= 0) return enif_make_badarg(env);
    if (!file) file = fopen(path, "w");
    return boolean(env, file && fputs("line\n", file) >= 0);
}

static ErlNifEnv *memo_env;
static ERL_NIF_TERM memo;
static ErlNifPid memo_reader;

/* remember(Pid, Term) */
static ERL_NIF_TERM remember(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[]) {
    (void)argc;
    if (memo_env)
        enif_free_env(memo_env);
    memo_env = enif_alloc_env();
    memo = enif_make_copy(memo_env, argv[1]);
    return enif_get_local_pid(env, argv[0], &memo_reader) ? argv[0] : enif_make_badarg(env);
}

/* Sends the term to the pid. Returns whether both equal the arguments, and the pid is the caller. recall/3 first encodes and decodes its term. */
static ERL_NIF_TERM recall(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[]) {
    ERL_NIF_TERM term = argv[1];
    ErlNifBinary bytes;
    ErlNifPid caller;
    if (argc == 3) {
        if (!enif_term_to_binary(env, term, &bytes) || !enif_binary_to_term(env, bytes.data, bytes.size, &term, 0))
            abort();
        enif_release_binary(&bytes);
    }
    enif_send(env, &memo_reader, NULL, enif_make_copy(env, memo));
    enif_self(env, &caller);
    int is_same = enif_is_identical(argv[0], enif_make_pid(env, &memo_reader)) && enif_is_identical(term, memo) &&
                  enif_compare_pids(&caller, &memo_reader) == 0;
    return enif_make_atom(env, is_same ? "true" : "false");
}

static ErlNifFunc functions[] = {
    {"remember", 2, remember, 0}, {"recall", 2, recall, 0}, {"recall", 3, recall, 0},
    {"append_digit", 1, append_digit, 0},
    {"digits", 0, get_digits, 0},
    {"buffer_line", 1, buffer_line, 0},
    {"box", 1, box_new, 0},
    {"number", 1, box_number, 0},
    {"keep", 1, box_keep, 0},
    {"kept", 0, box_kept, 0},
    {"release", 0, box_release, 0},
    {"last_destroyed", 0, box_last_destroyed, 0},
    {"block_destructors", 1, box_block_destructors, 0},
    {"watch", 2, box_monitor, 0},
    {"unwatch", 1, box_demonitor, 0},
    {"select", 3, box_select, 0},
    {"write", 1, box_write, 0},
    {"send_from_thread", 3, send_from_thread, ERL_NIF_DIRTY_JOB_IO_BOUND},
    {"many_keys", 0, many_keys, 0},
    {"steps", 2, steps, 0},
    {"wait_at_gate", 1, wait_at_gate, ERL_NIF_DIRTY_JOB_IO_BOUND},
    {"wait_on_cpu", 1, wait_at_gate, ERL_NIF_DIRTY_JOB_CPU_BOUND},
    {"echo_at_gate", 2, echo_at_gate, ERL_NIF_DIRTY_JOB_IO_BOUND},
    {"endless", 1, endless, 0},
    {"calls_of_thread", 0, calls_of_thread, ERL_NIF_DIRTY_JOB_CPU_BOUND},
    {"echo_through_int", 1, echo_through_int, 0},
    {"can_allocate", 1, can_allocate, 0},
    {"sleep", 1, sleep_ms, ERL_NIF_DIRTY_JOB_IO_BOUND},
    {"store", 3, store, 0},
    {"open_gate", 0, open_gate, 0},
    {"echo", 1, echo, 0},
    {"facts", 2, facts, 0},
    {"time_ns", 0, time_ns, 0},
    {"print", 1, print, 0},
    {"encode", 1, encode, 0},
    {"encode_new_box", 2, encode_new_box, ERL_NIF_DIRTY_JOB_IO_BOUND},
    {"return_box", 0, return_box, 0},
    {"decode_safely", 1, decode_safely, 0},
    {"os_pid", 0, os_pid, 0},
    {"has_cookie", 0, has_cookie, 0},
    {"overflow", 0, overflow, 0},
};

ERL_NIF_INIT(probe_nif, functions, load, NULL, NULL, NULL)
