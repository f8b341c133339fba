/*
 * channels/phoenix/params: what phoenix.js makes of `params' in a URL, as the map that it was: a=1&b[c]=2 is %{"a" => "1", "b" => %{"c" => "2"}}.
 *
 * Follows lib/plug/conn/query.ex of Plug, without its a[] for lists: phoenix.js writes them as objects with the keys 0, 1 and so on, and of null
 * and what is empty it leaves nothing between two &. Pure; any thread.
 */
#ifndef HM_CHANNELS_PHOENIX_PARAMS_H
#define HM_CHANNELS_PHOENIX_PARAMS_H

#include <hermod/term.h>

enum { PARAMS_LEVELS = 32 }; /* maps in maps; what is nested deeper stays in the key */

/* Appends the map. HM_ENOMEM; the builder is then to be reset. */
int params_read(struct hm_text query, hm_build *build);

#endif
