/*
 * A host that takes each argument as a step, on a thread with a stack of 64 KiB: host PEER STEP...
 *
 * An option is a step too, such as cookie=secret. A step that can fail prints its name, and "ok" or the reason.
 */
#include <dirent.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include <hermod/client.h>

enum { STACK_BYTES = 64 * 1024, PATIENCE_MS = 60000, NOBODY = 65534 };

static struct hm_options options = HM_OPTIONS_INIT;
static const char *peer;
static hm_client *client;

static void print_log(void *arg, enum hm_log_level level, const char *id, const char *text) {
    (void)arg, (void)level;
    printf("log %s %s\n", id, text);
}

static void report(const char *step, int error) {
    printf("%s %s\n", step, error ? hm_client_why() : "ok");
}

/* Calls erlang:error/1 with a nested list. */
static void fail_deeply(int depth) {
    hm_build *arguments = hm_build_new();
    if (!arguments)
        abort();
    for (int i = 0; i < depth; i++)
        hm_put_list(arguments, 1);
    for (int i = 0; i <= depth; i++)
        hm_put_nil(arguments);
    report("deep", hm_client_rpc_term(client, PATIENCE_MS, NULL, "erlang", "error", hm_build_term(arguments), NULL));
    hm_build_free(arguments);
}

/* Each client fetches 8 MB. Then all of them close. */
static int fetch_with_many_clients(void) {
    enum { CLIENTS = 16 };
    hm_client *clients[CLIENTS];
    int error = HM_OK;
    for (int i = 0; i < CLIENTS && !error; i++) {
        hm_term answer = {0};
        error = hm_client_open(peer, &options, &clients[i]);
        if (!error)
            error = hm_client_rpc(clients[i], PATIENCE_MS, &answer, "binary", "copy", "[<<\"12345678\">>, 1000000]");
        hm_term_free(answer);
    }
    for (int i = 0; i < CLIENTS && !error; i++)
        error = hm_client_close(clients[i]);
    return error;
}

static void print_descriptors(void) {
    DIR *folder = opendir("/proc/self/fd");
    printf("descriptors");
    for (const struct dirent *entry; folder && (entry = readdir(folder));) {
        char target[256] = "";
        if (strtol(entry->d_name, NULL, 10) > STDERR_FILENO && readlinkat(dirfd(folder), entry->d_name, target, sizeof target - 1) > 0 && target[0] != '/')
            printf(" %s", target);
    }
    putchar('\n');
    if (folder)
        closedir(folder);
}

/* The child takes the remaining steps. */
static void fork_child(bool parent_waits) {
    int status = 0;
    pid_t child = fork();
    if (child == 0)
        return;
    if (child > 0 && parent_waits && waitpid(child, &status, 0) == child)
        report("parent", hm_client_rpc(client, PATIENCE_MS, NULL, "erlang", "node", "[]"));
    _exit(child < 0 || status != 0);
}

static bool set_option(const char *name, const char *value) {
    if (strcmp(name, "cookie") == 0)
        options.cookie = value;
    else if (strcmp(name, "epmd_port") == 0)
        options.epmd_port = (uint16_t)strtol(value, NULL, 10);
    else if (strcmp(name, "log") == 0)
        options.log = print_log;
    else
        return false;
    return true;
}

static void take_step(char *step) {
    char *value = step;
    strsep(&value, "=");
    if (set_option(step, value))
        return;
    if (strcmp(step, "open") == 0)
        report(step, hm_client_open(peer, &options, &client));
    else if (strcmp(step, "open_lazy") == 0)
        report(step, hm_client_open_lazy(peer, &options, &client));
    else if (strcmp(step, "call") == 0)
        report(step, hm_client_rpc(client, PATIENCE_MS, NULL, "erlang", "node", "[]"));
    else if (strcmp(step, "close") == 0)
        report(step, hm_client_close(client));
    else if (strcmp(step, "deep") == 0 && value)
        fail_deeply((int)strtol(value, NULL, 10));
    else if (strcmp(step, "many") == 0)
        report(step, fetch_with_many_clients());
    else if (strcmp(step, "name") == 0)
        printf("name %s\n", hm_node_name_text(hm_client_self(client).node));
    else if (strcmp(step, "descriptors") == 0)
        print_descriptors();
    else if (strcmp(step, "fork") == 0 || strcmp(step, "fork_and_exit") == 0)
        fork_child(strcmp(step, "fork") == 0);
    else if (strcmp(step, "confine") == 0 && value)
        printf("confine %s\n", chroot(value) == 0 && chdir("/") == 0 && setuid(NOBODY) == 0 ? "ok" : "failed");
    else if (strcmp(step, "wait") != 0 || getchar() == EOF)
        _exit(2);
}

static void *take_steps(void *steps) {
    for (char **step = steps; *step; step++)
        take_step(*step);
    _exit(0);
}

int main(int argc, char **argv) {
    pthread_t thread;
    pthread_attr_t small;
    if (argc < 2)
        return 2;
    peer = argv[1];
    setvbuf(stdout, NULL, _IOLBF, 0);
    pthread_attr_init(&small);
    if (pthread_attr_setstacksize(&small, STACK_BYTES) == 0 && pthread_create(&thread, &small, take_steps, argv + 2) == 0)
        pthread_join(thread, NULL);
    return 2;
}
