/*
 * base/lazy: libraries that are loaded when they are first needed, and not when the program starts.
 *
 * For those that cost an idle node memory and that few nodes need: OpenSSL, libm and libedit together would double it. A file lists the
 * functions that it calls in a macro. That macro makes the table `library`, and the code that fills it:
 *
 *     #define FUNCTIONS(entry) entry(start, deflateInit2_) entry(step, deflate)
 *     static struct { FUNCTIONS(LAZY_FIELD) } library;
 *     LAZY_LIBRARY(zlib, FUNCTIONS, .name = "z", .version = "1", .package = "zlib1g");
 *     ... if (lazy_load(&zlib, why, capacity)) library.step(...)
 *
 * Any thread.
 */
#ifndef HM_BASE_LAZY_H
#define HM_BASE_LAZY_H

#include <dlfcn.h>
#include <pthread.h>
#include <stdbool.h>
#include <string.h>

#define LAZY_TEXT_OF(number) #number
#define LAZY_TEXT(number) LAZY_TEXT_OF(number)

#define LAZY_FIELD(name, function) __typeof__(function) *name;
/* Expects `handle', `library' and `all', which becomes false when one is missing. */
#define LAZY_LOOK_UP(name, function) all = all && lazy_look_up(handle, #function, &library.name);

struct lazy_library {
    const char *name, *version; /* as for platform_library */
    const char *other_version;  /* tried second, if distributions differ; may be NULL */
    const char *package;        /* Debian's */
    void (*open)(void);
    pthread_once_t once;
    bool is_loaded;
    char error[384]; /* what dlerror has reported */
};

/* Defines `variable`, a struct lazy_library. The further arguments set its first four fields. */
#define LAZY_LIBRARY(variable, FUNCTIONS, ...)                                \
    static struct lazy_library variable;                                      \
    static bool variable##_fill(void *handle) {                               \
        bool all = true;                                                      \
        FUNCTIONS(LAZY_LOOK_UP)                                               \
        return all;                                                           \
    }                                                                         \
    static void variable##_open(void) { lazy_open(&variable, variable##_fill); } \
    static struct lazy_library variable = {.open = variable##_open, .once = PTHREAD_ONCE_INIT, __VA_ARGS__}

/* Only the first call loads the library. If it or one of its functions is missing, `why` gets a sentence for the user. capacity may be 0. */
bool lazy_load(struct lazy_library *library, char *why, size_t capacity);
/* Only for LAZY_LIBRARY. */
void lazy_open(struct lazy_library *library, bool (*fill)(void *handle));

/* ISO C has no cast from an object's address to a function's. */
static inline bool lazy_look_up(void *handle, const char *name, void *function) {
    void *symbol = dlsym(handle, name);
    memcpy(function, &symbol, sizeof symbol);
    return symbol != NULL;
}

#endif
