#include "watchdog/sandbox/denials.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <libgen.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { MAX_WAITING_BYTES = 4 << 20, FINISH_MS = 100 };

struct check {
    struct check *next;
    size_t size;
    enum file_use use;
    char path[];
};

static const struct supervisor *sandbox;

static struct {
    pthread_mutex_t lock;
    pthread_cond_t has_check;
    struct check *first, **end;
    _Atomic size_t bytes; /* also of the check that is running */
} waiting = {.lock = PTHREAD_MUTEX_INITIALIZER, .has_check = PTHREAD_COND_INITIALIZER, .end = &waiting.first};

void denials_report(const char *format, ...) {
    char text[PATH_MAX + 256];
    va_list values;
    va_start(values, format);
    vsnprintf(text, sizeof text, format, values);
    va_end(values);
    sandbox->options->report(SANDBOX_DENIAL, text);
}

/* ---- advice ---- */

static bool matches(const char *pattern, const char *path) {
    return fnmatch(pattern, path, 0) == 0;
}

static bool has_file(const char *folder, const char *name) {
    char path[2 * PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", folder, name);
    return faccessat(AT_FDCWD, path, F_OK, AT_EACCESS) == 0;
}

static bool contains_any(const char *folder, char *const *paths) {
    char real[PATH_MAX];
    for (; *paths; paths++)
        if (realpath(*paths, real) && path_is_beneath(real, folder))
            return true;
    return false;
}

/* Returns why no option should allow this path, or NULL. Plug keeps the uploads of all requests in plug-NUMBER. */
static const char *warning_against(const char *real) {
    if (matches("*/releases/COOKIE", real) || matches("*/.erlang.cookie", real))
        return "the cookie lets anybody run code in the VM";
    if (contains_any(real, sandbox->options->temporary_parents) || matches("*/hermod-worker-??????", real) ||
        fnmatch("plug-[0-9]*", strrchr(real, '/') + 1, 0) == 0)
        return "it holds the files of other requests. The worker has a folder of its own, which TMPDIR names";
    if (contains_any(real, sandbox->options->private_paths) || has_file(real, "releases/COOKIE") || has_file(real, "COOKIE") ||
        has_file(real, ".erlang.cookie"))
        return "it may hold the cookie or other secrets";
    return NULL;
}

/* The worker's own files are shown as /proc/self/..., so that the reports of all workers are alike. */
static void report_denial(const char *action, const char *real, enum file_access access, const char *advice) {
    const char *replaced;
    if (!landlock_denies(real, access, &replaced))
        return;
    char own[32];
    size_t size = (size_t)snprintf(own, sizeof own, "/proc/%d/", (int)sandbox->worker);
    bool is_own = strncmp(real, own, size) == 0;
    const char *warning = warning_against(real);
    if (replaced)
        denials_report("was denied %s, which was replaced after the worker had started; Hermod.restart/1 allows it again", replaced);
    else if (warning)
        denials_report("was denied %s %s; do not allow that, because %s", action, real, warning);
    else
        denials_report("was denied %s %s%s; the sandbox option %s can allow that%s", action, is_own ? "/proc/self/" : "",
                       is_own ? real + size : real, access == ACCESS_WRITE ? "write" : "read", advice);
}

/* ---- the checks ---- */

/* Creating, renaming and removing need a right on the folder. The report omits the file, since temporary files would make each report a new one. */
static void check_entry(char *path) {
    char folder[PATH_MAX];
    if (!system_files_is_for_fonts(path) && realpath(dirname(path), folder)) /* fontconfig tries to renew its caches, and works without that */
        report_denial("creating or removing a file in", folder, ACCESS_WRITE, "");
}

/* Like realpath, from the worker's point of view. A link such as /etc/mtab leads through /proc/self, which here would mean the watchdog. */
static bool resolve(const char *path, char real[PATH_MAX]) {
    char own[32], found[PATH_MAX];
    size_t size = (size_t)snprintf(own, sizeof own, "/proc/%d/", (int)getpid());
    if (!realpath(path, found))
        return false;
    if (strncmp(found, own, size) == 0 && strncmp(path, own, size) != 0)
        return snprintf(real, PATH_MAX, "/proc/%d/%s", (int)sandbox->worker, found + size) < PATH_MAX;
    strcpy(real, found);
    return true;
}

static void check_open(char *path, bool writes, bool creates) {
    char real[PATH_MAX];
    if (!resolve(path, real)) {
        if (creates)
            check_entry(path);
    } else if (!writes || !system_files_is_for_fonts(real)) {
        report_denial(writes ? "writing" : "reading", real, writes ? ACCESS_WRITE : ACCESS_READ, ", but give one request's file to Hermod.isolate");
    }
}

/* A call that would fail even without a sandbox gets no report. */
static void run_check(struct check *check) {
    enum file_use use = check->use;
    if (use < USE_MAKE_FOLDER)
        check_open(check->path, use == USE_WRITE || use == USE_CREATE_TO_WRITE, use >= USE_CREATE_TO_READ);
    else if (use == USE_REPLACE || (faccessat(AT_FDCWD, check->path, F_OK, AT_EACCESS) == 0) == (use == USE_REMOVE))
        check_entry(check->path);
}

static void *run_checks(void *unused) {
    for (;;) {
        pthread_mutex_lock(&waiting.lock);
        while (!waiting.first)
            pthread_cond_wait(&waiting.has_check, &waiting.lock);
        struct check *check = waiting.first;
        waiting.first = check->next;
        if (!waiting.first)
            waiting.end = &waiting.first;
        pthread_mutex_unlock(&waiting.lock);
        run_check(check);
        waiting.bytes -= check->size;
        free(check);
    }
    return unused;
}

/* ---- the queue ---- */

/* Returns a path that names the same file in this process, also after the worker has closed its folder. */
static bool own_path(struct worker_path path, char own[PATH_MAX]) {
    static const char *const probed_files[] = {"/dev/tty", "/proc/self/oom_score_adj", "/proc/sys/vm/overcommit_memory"};
    static const char self[] = "/proc/self/";
    char given[PATH_MAX], link[64], folder[PATH_MAX] = "";
    if (lookup_read_path(path.thread, path.address, given) != 0)
        return false;
    for (size_t i = 0; i < sizeof probed_files / sizeof *probed_files; i++)
        if (strcmp(given, probed_files[i]) == 0)
            return false;
    if (strncmp(given, self, strlen(self)) == 0)
        return snprintf(own, PATH_MAX, "/proc/%d/%s", (int)path.worker, given + strlen(self)) < PATH_MAX;
    if (given[0] == '/')
        return snprintf(own, PATH_MAX, "%s", given) < PATH_MAX;
    lookup_folder_link(path, link, sizeof link);
    return readlink(link, folder, sizeof folder - 1) > 0 && snprintf(own, PATH_MAX, "%s/%s", folder, given) < PATH_MAX;
}

void denials_check(struct worker_path path, enum file_use use) {
    char own[PATH_MAX];
    if (waiting.bytes > MAX_WAITING_BYTES || !own_path(path, own))
        return;
    size_t size = sizeof(struct check) + strlen(own) + 1;
    struct check *check = malloc(size);
    if (!check)
        return;
    *check = (struct check){.size = size, .use = use};
    strcpy(check->path, own);
    waiting.bytes += size;
    pthread_mutex_lock(&waiting.lock);
    *waiting.end = check;
    waiting.end = &check->next;
    pthread_mutex_unlock(&waiting.lock);
    pthread_cond_signal(&waiting.has_check);
}

int denials_start(const struct supervisor *supervisor) {
    sandbox = supervisor;
    return threads_start(run_checks, NULL);
}

void denials_finish(void) {
    for (int ms = 0; ms < FINISH_MS && waiting.bytes > 0; ms++)
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
}
