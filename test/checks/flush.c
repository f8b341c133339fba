/* Tests platform_flush_files while other threads read, open and close files. It needs only the C library. */
#include <pthread.h>
#include <stdio.h>
#include <stdio_ext.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/platform.h"

static void require(bool condition, const char *what) {
    if (condition)
        return;
    dprintf(STDERR_FILENO, "flush: failed to %s\n", what);
    _exit(1);
}

static void *read_for_ever(void *file) {
    (void)fgetc(file);
    return NULL;
}

static void start_reader(void) {
    int ends[2];
    pthread_t thread;
    require(pipe(ends) == 0, "make a pipe");
    FILE *file = fdopen(ends[0], "r");
    require(file && pthread_create(&thread, NULL, read_for_ever, file) == 0, "start a reader");
    while (ftrylockfile(file) == 0) {
        funlockfile(file);
        usleep(1000);
    }
}

static void *open_and_close(void *path) {
    for (FILE *file; (file = fopen(path, "w")); fclose(file))
        fputc('x', file);
    return NULL;
}

static void *write_and_keep_lock(void *file) {
    flockfile(file);
    fputc('x', file);
    pause();
    return NULL;
}

static bool has_size(FILE *file, off_t size) {
    struct stat status;
    return fstat(fileno(file), &status) == 0 && status.st_size == size;
}

/* A worker's send can flush in this way. */
static ssize_t count_and_flush(void *written, const char *bytes, size_t size) {
    (void)bytes;
    *(size_t *)written += size;
    if (*(size_t *)written == 1)
        platform_flush_files_on_thread();
    return (ssize_t)size;
}

static void flush_inside_a_write(void) {
    size_t written = 0;
    FILE *file = fopencookie(&written, "w", (cookie_io_functions_t){.write = count_and_flush});
    require(file && fputc('x', file) == 'x' && fflush(file) == 0 && fclose(file) == 0 && written == 1, "write a custom file's byte once");
}

static ssize_t announce(void *pipe_end, const char *bytes, size_t size) {
    return write(*(int *)pipe_end, bytes, size);
}

static void *flush_all(void *unused) {
    fflush(NULL);
    return unused;
}

/* fflush(NULL) visits the newer file first. It then waits for the older one, and keeps the list of files locked. */
static void flush_with_a_wanted_lock(void) {
    int ends[2];
    char byte;
    pthread_t thread;
    FILE *older = tmpfile();
    FILE *newer = fopencookie(&ends[1], "w", (cookie_io_functions_t){.write = announce});
    require(older && newer && pipe(ends) == 0 && fputc('x', newer) == 'x', "open two files");
    flockfile(older);
    require(pthread_create(&thread, NULL, flush_all, NULL) == 0 && read(ends[0], &byte, 1) == 1, "start fflush(NULL)");
    platform_flush_files_on_thread();
    funlockfile(older);
    require(pthread_join(thread, NULL) == 0, "finish fflush(NULL)");
}

int main(void) {
    static char null[] = "/dev/null";
    pthread_t thread;
    flush_inside_a_write();
    flush_with_a_wanted_lock();
    FILE *older = tmpfile();
    start_reader();
    FILE *newer = tmpfile();
    start_reader();
    require(older && newer && pthread_create(&thread, NULL, open_and_close, null) == 0, "start");
    for (off_t size = 1; size <= 2000; size++) {
        fputc('x', older);
        fputc('x', newer);
        platform_flush_files();
        require(has_size(older, size) && has_size(newer, size), "flush both files");
    }

    require(pthread_create(&thread, NULL, write_and_keep_lock, newer) == 0, "start a writer");
    while (!__fpending(newer))
        usleep(1000);
    fputc('x', older);
    platform_flush_unlocked_files();
    require(has_size(older, 2001), "flush a file beside a locked one");
    _exit(0);
}
