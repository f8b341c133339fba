/*
 * channels/phoenix/presences: who is there, without those of whom browsers can't be told.
 *
 * A meta with a pid or a struct of an application in it is no JSON. It hides its own presence, and not those of others. Pure; any thread.
 */
#ifndef HM_CHANNELS_PHOENIX_PRESENCES_H
#define HM_CHANNELS_PHOENIX_PRESENCES_H

#include <hermod/term.h>

/* event: presence_state or presence_diff, of which payload is one that JSON can't say. Appends what can be said of it. false: another event, or the payload
 * has another shape. */
bool presences_put_sayable(struct hm_text event, hm_term payload, hm_build *build);

#endif
