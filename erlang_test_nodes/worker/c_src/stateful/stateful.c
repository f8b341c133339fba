#include "stateful.h"

#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int settings[STATEFUL_MAX_STATE - 1];
static unsigned setting_count;
static FILE *journal;

void stateful_set(int value) {
    pthread_mutex_lock(&lock);
    if (setting_count < STATEFUL_MAX_STATE - 1)
        settings[setting_count++] = value;
    pthread_mutex_unlock(&lock);
}

int stateful_read(const char *path, const char *failure) {
    char slow[PATH_MAX];
    (void)snprintf(slow, sizeof slow, "%s.slow", path);
    while (truncate(slow, 1) == 0)
        usleep(2000);
    FILE *file = fopen(path, "re");
    if (!file && strcmp(failure, "crash") == 0)
        abort();
    if (!file)
        return 0;
    stateful_set(fgetc(file) - '0');
    return fclose(file) == 0;
}

unsigned stateful_state(int state[STATEFUL_MAX_STATE]) {
    pthread_mutex_lock(&lock);
    unsigned count = setting_count;
    state[0] = getpid();
    memcpy(state + 1, settings, count * sizeof *settings);
    pthread_mutex_unlock(&lock);
    return count + 1;
}

void stateful_wait(const char *path) {
    int file = open(path, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    if (file < 0)
        abort();
    close(file);
    while (access(path, F_OK) == 0)
        usleep(2000);
}

void stateful_leak(int megabytes) {
    size_t len_bytes = (size_t)megabytes << 20;
    void *memory = mmap(NULL, len_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANON, -1, 0);
    if (memory == MAP_FAILED)
        abort();
    memset(memory, 1, len_bytes);
}

void stateful_journal(const char *path) {
    journal = fopen(path, "ae");
    if (!journal)
        abort();
}

static int can_open(const char *path, int mode) {
    int file = open(path, mode | O_CLOEXEC);
    return file >= 0 && close(file) == 0;
}

const char *stateful_access(const char *path) {
    if (can_open(path, O_WRONLY))
        return "write";
    return can_open(path, O_RDONLY) ? "read" : "none";
}

void stateful_open(struct document *document) {
    document->is_journaled = journal != NULL;
}

void stateful_close(const struct document *document) {
    if (document->is_journaled && fputs("closed\n", journal) < 0)
        abort();
}
