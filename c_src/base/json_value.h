/*
 * base/json_value: parses a whole untrusted JSON text, within limits.
 *
 * jansson does the parsing. It is loaded on first use, because linking it would cost every idle node 100 KB. It checks UTF-8, refuses U+0000 in
 * names and integers beyond 64 bits, and limits nesting to 2048 levels. If an object has a name twice, the last one wins. Values live as long as
 * the root. Any thread.
 */
#ifndef HM_BASE_JSON_VALUE_H
#define HM_BASE_JSON_VALUE_H

#include "base/bytes.h"

struct json_value;

/* Loads jansson. If it is missing, returns false and writes the reason to `why`. */
bool json_value_load(char *why, size_t capacity);
/* Parses an object or array. Its strings may contain U+0000. `most` is the approximate limit on the number of values, checked before they are
 * allocated. Returns HM_ESYNTAX, HM_ELIMIT, HM_ENOMEM or HM_ESYSTEM (no jansson) on failure, with the reason in `why`. */
int json_value_read(struct bytes text, size_t most, struct json_value **root, char *why, size_t capacity);
/* Like json_value_read, but accepts any value. The caller must ensure that the text does not have too many values. */
int json_value_read_any(struct bytes text, struct json_value **root, char *why, size_t capacity);
void json_value_free(struct json_value *root); /* NULL is allowed */

/* These return NULL, 0 or false if the item is missing or has another type. `value` may be NULL. */
const struct json_value *json_value_member(const struct json_value *value, const char *name);
const struct json_value *json_value_element(const struct json_value *value, size_t place);
size_t json_value_count(const struct json_value *value); /* of a list */
bool json_value_is_object(const struct json_value *value);
bool json_value_is_list(const struct json_value *value);
bool json_value_is_none(const struct json_value *value); /* null or missing */
bool json_value_is_false(const struct json_value *value);
bool json_value_is_true(const struct json_value *value);
bool json_value_integer(const struct json_value *value, int64_t *integer);
bool json_value_real(const struct json_value *value, double *real); /* 1.0, 1e3; not 1 */
bool json_value_text(const struct json_value *value, struct bytes *text); /* valid until json_value_free */

/* Iterates over the members of an object. */
struct json_members {
    const struct json_value *object;
    void *next;
    size_t count;
};
bool json_members_begin(const struct json_value *value, struct json_members *members);
bool json_members_next(struct json_members *members, const char **name, const struct json_value **value); /* false after the last */

#endif
