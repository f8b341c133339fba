/*
 * channels/phoenix/presences: filters out the presences that cannot be encoded as JSON for browsers.
 *
 * A meta that contains a pid or an application's struct cannot be encoded. Only its own presence is dropped; the others are sent. Pure; any thread.
 */
#ifndef HM_CHANNELS_PHOENIX_PRESENCES_H
#define HM_CHANNELS_PHOENIX_PRESENCES_H

#include <hermod/term.h>

/* Appends the encodable part of a presence_state or presence_diff payload that JSON cannot represent as a whole. Returns false for any other event, or if
 * the payload has another shape. */
bool presences_put_sayable(struct hm_text event, hm_term payload, hm_build *build);

#endif
