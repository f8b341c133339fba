/*
 * Hashes for tables whose keys come from outside, such as topics and user names.
 *
 * Anybody can compute keys that have the same hm_term_hash, and so make a table slow. These hashes
 * depend on a random secret, which changes each time the program starts. Do not store them. Do not
 * reveal them or their order, for example by listing a table bucket by bucket. They are not
 * cryptographic. A table may use any of their bits. Any thread may call these functions.
 */
#ifndef HERMOD_HASH_H
#define HERMOD_HASH_H

#include <hermod/term.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Hashes a whole term. Terms that are equal by hm_term_equal have the same hash. */
HM_API uint64_t hm_secret_hash_term(hm_term term);

/*
 * Hashes bytes. `bytes` may be NULL if `size` is 0. For uthash, put this before its header:
 *
 *     #define HASH_FUNCTION(key, size, hash) ((hash) = (unsigned)hm_secret_hash_bytes(key, size))
 */
HM_API uint64_t hm_secret_hash_bytes(const void *bytes, size_t size);

#ifdef __cplusplus
}
#endif

#endif
