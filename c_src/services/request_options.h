/*
 * services/request_options: reads the options of a request, which are a map or a keyword list.
 *
 * Any service may call it. The service checks the values.
 */
#ifndef HM_SERVICES_REQUEST_OPTIONS_H
#define HM_SERVICES_REQUEST_OPTIONS_H

#include <hermod/term.h>

/*
 * Stores the value of names[i] in values[i], which borrows from `options`. The value of an absent option has the size 0.
 * A repeated key has its first value, as in Keyword.get/2.
 * Returns false for an unknown key, and for a term that is neither a map nor a keyword list.
 */
bool request_options_read(hm_term options, const char *const names[], size_t count, hm_term values[]);

/* Reads such a value as a boolean, or returns false. An absent option leaves *flag unchanged. */
bool request_options_get_flag(hm_term value, bool *flag);

#endif
