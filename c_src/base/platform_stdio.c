/*
 * Flushes all files. fflush(NULL) takes the lock of each FILE, and a thread that waits in fgets holds one for ever.
 * So this code visits only the files that have buffered output. Each C library lists its files in its own way.
 */
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "base/platform.h"

typedef int file_flusher(FILE *file);

#if defined(__APPLE__)

/* libSystem exports this function, but no header declares it. */
int macos_walk_files(int (*visit)(FILE *)) __asm__("__fwalk");

static _Thread_local file_flusher *walk_flusher;

static int flush_if_writing(FILE *file) {
    return file->_flags & __SWR ? walk_flusher(file) : 0;
}

static void flush_each(file_flusher *flush) {
    walk_flusher = flush;
    macos_walk_files(flush_if_writing);
}

#elif defined(__GLIBC__) && !defined(__UCLIBC__)
#include <stdio_ext.h>

/* These are in glibc's ABI since version 2.2, but in none of its headers. */
void glibc_lock_files(void) __asm__("_IO_list_lock");
void glibc_unlock_files(void) __asm__("_IO_list_unlock");
FILE *glibc_first_file(void) __asm__("_IO_iter_begin");
FILE *glibc_next_file(FILE *file) __asm__("_IO_iter_next");

static void flush_each(file_flusher *flush) {
    glibc_lock_files();
    for (FILE *file = glibc_first_file(); file; file = glibc_next_file(file))
        if (__fpending(file))
            flush(file);
    glibc_unlock_files();
}

#else
#include <stdio_ext.h>

/*
 * musl exports neither its list of files nor the list's lock. But a new file becomes the head of the list, and
 * fflush(NULL) holds the lock while it calls a file's write function. So we open two files. The write function of the
 * first flushes the rest of the list, and hides that rest from fflush(NULL). The second file stays open, so no other
 * thread's fclose changes the hidden link. Only files that are opened during this call are locked as usual.
 */
struct musl_file {
    void *buffers_and_functions[13];
    struct musl_file *previous, *next;
};

struct walk {
    struct musl_file *first;
    file_flusher *flush;
};

enum { ATTEMPTS = 100 };

static ssize_t flush_rest(void *cookie, const char *bytes, size_t size) {
    (void)bytes;
    struct walk *walk = cookie;
    for (struct musl_file *file = walk->first->next; file; file = file->next)
        if (__fpending((FILE *)file))
            walk->flush((FILE *)file);
    walk->first->next = NULL;
    return (ssize_t)size;
}

/* Fails if FILE has another layout, or if another thread has opened a file between our two. */
static bool try_flush_list(file_flusher *flush) {
    struct walk walk = {.flush = flush};
    struct musl_file *first, *second;
    second = (struct musl_file *)fopencookie(NULL, "w", (cookie_io_functions_t){0});
    first = (struct musl_file *)fopencookie(&walk, "w", (cookie_io_functions_t){.write = flush_rest});
    bool are_neighbours = first && second && first->next == second && second->previous == first;
    if (are_neighbours) {
        walk.first = first;
        fputc(0, (FILE *)first);
        fflush(NULL);
        first->next = second;
    }
    if (first)
        fclose((FILE *)first);
    if (second)
        fclose((FILE *)second);
    return are_neighbours;
}

static void flush_each(file_flusher *flush) {
    for (int i = 0; i < ATTEMPTS; i++)
        if (try_flush_list(flush))
            return;
    fflush(NULL);
}

#endif

/* A file of fopencookie has no descriptor. Its write function may work only on its own thread. */
static int flush_if_unlocked(FILE *file) {
    if (ftrylockfile(file) != 0)
        return 0;
    int result = fileno(file) < 0 ? 0 : fflush(file);
    funlockfile(file);
    return result;
}

void platform_flush_unlocked_files(void) {
    flush_each(flush_if_unlocked);
}

void platform_flush_files(void) {
    platform_flush_unlocked_files(); /* a writer that never releases its file must not cost the others */
    flush_each(fflush);
}

static atomic_bool is_flushing;

static void *run_flusher(void *unused) {
    platform_flush_unlocked_files();
    is_flushing = false;
    return unused;
}

/* The caller waits, because its code may write a file without the lock, as with putc_unlocked. */
void platform_flush_files_on_thread(void) {
    enum { WAIT_MS = 1000 };
    if (atomic_exchange(&is_flushing, true))
        return;
    pthread_t thread;
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    bool is_started = pthread_create(&thread, NULL, run_flusher, NULL) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (!is_started) {
        is_flushing = false;
        return;
    }
    for (int ms = 0; is_flushing && ms < WAIT_MS; ms++)
        usleep(1000);
    if (is_flushing)
        pthread_detach(thread);
    else
        pthread_join(thread, NULL);
}
