/* services/pubsub/subscribe: the options and refusals of a subscription, which pubsub and Phoenix.PubSub share. */
#ifndef HM_SERVICES_PUBSUB_SUBSCRIBE_H
#define HM_SERVICES_PUBSUB_SUBSCRIBE_H

#include "services/pubsub/dispatch.h"

/* Both have `policy` and `tagged`. pubsub also has `routed` and `self`. Phoenix.PubSub has '$literal', for the topics of browsers. */
enum subscribe_service { SUBSCRIBE_PUBSUB, SUBSCRIBE_PHOENIX };

/* Reads a map or a keyword list into the arguments of dispatch_subscribe. It adds to *options. Returns false for an invalid option. */
bool subscribe_read_options(hm_term term, enum subscribe_service service, enum topic_form *form, uint32_t *options);
/* Returns the reply's reason for an error of dispatch_subscribe or dispatch_unsubscribe. */
const char *subscribe_refusal_of(int error);

#endif
