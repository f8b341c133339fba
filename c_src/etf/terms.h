/*
 * etf/terms: terms that the runtime itself says, encoded at compile time. Pure.
 */
#ifndef HM_ETF_TERMS_H
#define HM_ETF_TERMS_H

#include <hermod/term.h>

#include "etf/tags.h"

/* SMALL_ATOM_UTF8_EXT of a string literal of less than 256 bytes. Static: it may be returned and kept. */
#define ATOM_TERM(text) \
    (__extension__({ \
        static const struct { \
            unsigned char tag, size; \
            char at[sizeof(text)]; \
        } atom_ = {ETF_SMALL_ATOM_UTF8, sizeof(text) - 1, text}; \
        (hm_term){(const unsigned char *)&atom_, sizeof(text) + 1}; \
    }))

/* The empty list. Static, too. */
static inline hm_term nil_term(void) {
    static const unsigned char nil = ETF_NIL;
    return (hm_term){&nil, 1};
}

#endif
