/*
 * api/cookie: finds and decodes cookies as erl does, for programs that run a node. hm_cookie_load reads the file.
 *
 * It keeps no state, and only looks for files. Call it on the main thread, because it uses getpwuid to find the home directory.
 */
#ifndef HM_API_COOKIE_H
#define HM_API_COOKIE_H

#include <stdbool.h>
#include <stddef.h>

/* Finds the path of the cookie file, or the path at which to create it. That is the home directory, unless only the configuration directory has
 * the file (lib/kernel/src/auth.erl). `home` is $HOME and `config` is $XDG_CONFIG_HOME; NULL or "" means unset. Returns false if the user has no
 * home directory or the path is too long. */
bool cookie_find(const char *home, const char *config, char *path, size_t capacity);

/* Converts a cookie from the command line or the environment as a BEAM does: one byte per character in a UTF-8 locale, otherwise unchanged.
 * Returns HM_EINVAL for a character above U+00FF, with which no BEAM connects. Returns HM_ELIMIT if the cookie does not fit. */
#define COOKIE_STRANGE "a character that a BEAM's cookie cannot contain: use only ISO 8859-1, preferably ASCII"
int cookie_take(const char *text, char *cookie, size_t capacity);

#endif
