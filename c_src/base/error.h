/* base/error: puts errors into words. Any thread. */
#ifndef HM_BASE_ERROR_H
#define HM_BASE_ERROR_H

#include <stddef.h>

/* Writes a sentence for the user into `why`, which may be NULL. Returns `error`, so that the caller can return it. */
int complain(int error, char *why, size_t capacity, const char *format, ...) __attribute__((format(printf, 4, 5)));

struct error_description {
    char text[96];
};

/* Describes what an application's init or start function has returned: the meaning and the number, as in "the name is taken (-4)". */
struct error_description error_describe(int error);

#endif
