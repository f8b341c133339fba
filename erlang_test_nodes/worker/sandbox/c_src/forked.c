/* The native code of worker_fork_SUITE. With -DAS_NIF it is a NIF library, and otherwise it has typed functions. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { MODEL_BYTES = 16 << 20 };

static int set_up_by, counter, udp = -1;
static char *volatile model;

static void *hang(void *unused) {
    for (;;)
        pause();
    return unused;
}

static void fill_model(void) {
    model = malloc(MODEL_BYTES);
    if (model)
        memset(model, 1, MODEL_BYTES);
}

static void open_socket(void) {
    udp = socket(AF_INET, SOCK_DGRAM, 0);
}

static void set_up(void) {
    pthread_t thread;
    set_up_by = getpid();
    fill_model();
    if (getenv("WITH_SOCKET"))
        open_socket();
    if (getenv("WITH_SOCKET_IN_FORK"))
        pthread_atfork(NULL, NULL, open_socket);
    if (getenv("WITH_THREAD"))
        pthread_create(&thread, NULL, hang, NULL);
    if (getenv("WITH_PROCESS") && fork() == 0)
        hang(NULL);
}

/* Any other text is a file to open. */
static int perform(const char *what) {
    if (strcmp(what, "os_pid") == 0)
        return getpid();
    if (strcmp(what, "set_up_by") == 0)
        return set_up_by;
    if (strcmp(what, "count") == 0)
        return ++counter;
    if (strcmp(what, "has_path") == 0)
        return getenv("PATH") != NULL;
    if (strcmp(what, "has_socket") == 0)
        return udp >= 0;
    if (strcmp(what, "print") == 0)
        return printf("printed by %d\n", (int)getpid());
    if (strcmp(what, "abort") == 0)
        abort();
    if (strcmp(what, "grow") == 0) {
        for (int i = 0; i < 10; i++)
            fill_model();
        hang(NULL);
    }
    int fd = open(what, O_RDONLY);
    return fd < 0 ? errno : close(fd);
}

#ifdef AS_NIF
#include <erl_nif.h>

static int load(ErlNifEnv *env, void **data, ERL_NIF_TERM info) {
    set_up();
    return 0;
}

static ERL_NIF_TERM act(ErlNifEnv *env, int count, const ERL_NIF_TERM arguments[]) {
    char what[1024];
    ErlNifBinary text;
    /* The second condition needs an answer from the VM. */
    if (!enif_inspect_binary(env, arguments[0], &text) || !enif_is_ref(env, enif_make_ref(env)))
        return enif_make_badarg(env);
    snprintf(what, sizeof what, "%.*s", (int)text.size, (const char *)text.data);
    return enif_make_int(env, perform(what));
}

static ErlNifFunc functions[] = {{"act", 1, act, 0}};
ERL_NIF_INIT(forked_nif, functions, load, NULL, NULL, NULL)
#else
#include <hermod/define.h>

HM_SETUP() { set_up(); }
HM_DEF(int, act, (string, what)) { return perform(what); }
#endif
