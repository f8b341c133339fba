/*
 * channels/phoenix/message: what phoenix.js and a server say to each other over a WebSocket, in both directions.
 *
 * Text frames are JSON, [join_ref, ref, topic, event, payload]; binary ones carry a payload that is bytes. Follows
 * lib/phoenix/socket/serializers/v2_json_serializer.ex and assets/js/phoenix/serializer.js of Phoenix. Pure; node thread only.
 */
#ifndef HM_CHANNELS_PHOENIX_MESSAGE_H
#define HM_CHANNELS_PHOENIX_MESSAGE_H

#include <hermod/term.h>

#include "base/bytes.h"

struct channel_message {
    struct hm_text join_ref, ref; /* at NULL: null. A number, which phoenix.js never sends, has a zero byte before it, and is a number again in the reply */
    struct hm_text topic, event;
    hm_term payload; /* a map, or {binary, Data}; from a browser and of a reply anything that is JSON */
    bool refused;    /* from a browser: the payload can't be read, and is an empty map instead */
};

/* What a browser sent. Everything in message is lent by build, which is written anew, until that is changed. HM_ESYNTAX (no message of this kind),
 * HM_ELIMIT, HM_ENOMEM, HM_ESYSTEM, with why, which also says what is wrong with a payload that is refused. */
int channel_message_read(bool binary, struct bytes frame, hm_build *build, struct channel_message *message, char *why, size_t capacity);

/* Whether a topic or an event is this one. */
bool message_word(struct hm_text text, const char *word);
bool channel_message_is_heartbeat(const struct channel_message *message);

/* For a browser: a push has a join_ref and no ref, a broadcast neither. *binary says in which kind of frame it goes. Appends to out. HM_EBADTERM (a
 * payload that is no JSON, or no map; or a name that is no UTF-8, or over 255 bytes beside binary data), HM_ELIMIT, HM_ENOMEM: out then has a part of it. */
int channel_message_write(const struct channel_message *message, struct writer *out, bool *binary);
/* phx_reply: the answer to the message that had this ref. status: "ok", "error"; message->event is not looked at. Errors as above. */
int channel_message_write_reply(const struct channel_message *message, const char *status, struct writer *out, bool *binary);

#endif
