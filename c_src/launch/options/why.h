/* launch/options/why: returns an error together with a sentence for the user. */
#ifndef HM_LAUNCH_OPTIONS_WHY_H
#define HM_LAUNCH_OPTIONS_WHY_H

#include <stddef.h>

/* Formats a sentence into why (capacity bytes); returns error, so that it can be returned. */
int complain(int error, char *why, size_t capacity, const char *format, ...) __attribute__((format(printf, 4, 5)));

#endif
