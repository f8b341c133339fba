/*
 * base/lazy: libraries that are loaded when they are first needed, and not when the program starts.
 *
 * For those that cost an idle node memory and that few nodes need: OpenSSL, libm and libedit together would double it. A file lists the
 * functions it calls in a macro, which makes its table and fills it:
 *
 *     #define FUNCTIONS(entry) entry(sha1, EVP_sha1) entry(sha256, EVP_sha256)
 *     static struct library { FUNCTIONS(LAZY_FIELD) bool loaded; struct lazy_error error; } library;
 *     ... lazy_open ... FUNCTIONS(LAZY_LOOK_UP) ... lazy_finish ...
 *
 * Any thread; the file's table is filled under pthread_once.
 */
#ifndef HM_BASE_LAZY_H
#define HM_BASE_LAZY_H

#include <dlfcn.h>
#include <stdbool.h>
#include <string.h>

#define LAZY_TEXT_OF(number) #number
#define LAZY_TEXT(number) LAZY_TEXT_OF(number)

#define LAZY_FIELD(name, function) __typeof__(function) *name;
/* Expects `handle', `library' and `all', which becomes false when one is missing. */
#define LAZY_LOOK_UP(name, function) all = all && lazy_look_up(handle, #function, &library.name);

/* What dlerror has reported. Starts zeroed. */
struct lazy_error {
    char text[384];
};

/* Calls platform_library, and appends a failure to *error. */
void *lazy_open(const char *name, const char *version, struct lazy_error *error);
/* Call it right after the look-ups. Returns all. If a function is missing, *error names it. */
bool lazy_finish(const void *handle, bool all, struct lazy_error *error);
/* Writes a sentence for the user. package is Debian's. */
void lazy_explain(const struct lazy_error *error, const char *library, const char *package, char *why, size_t capacity);

/* ISO C has no cast from an object's address to a function's. */
static inline bool lazy_look_up(void *handle, const char *name, void *function) {
    void *symbol = dlsym(handle, name);
    memcpy(function, &symbol, sizeof symbol);
    return symbol != NULL;
}

#endif
