/*
 * launch/options/service_options: the numbers that the daemon's services take from options, and their defaults.
 *
 * The option table writes these fields, and the services read them. It is the only internal header that a service may include.
 */
#ifndef HM_LAUNCH_OPTIONS_SERVICE_OPTIONS_H
#define HM_LAUNCH_OPTIONS_SERVICE_OPTIONS_H

#include <stddef.h>
#include <stdint.h>

struct service_options {
    size_t chat_max_nick, chat_max_message; /* bytes */
    size_t chat_max_users;
    uint32_t pubsub_max_topics, pubsub_max_subscriptions;
    uint32_t pubsub_max_topic; /* bytes */
    uint32_t pubsub_kept;      /* messages for a slow subscriber that has asked for them */
    size_t pubsub_kept_memory; /* bytes, for each service that has subscribers */
    uint32_t presence_max;     /* in each shard */
    uint32_t user_list_interval_ms;
    size_t user_list_max_users, user_list_max_bytes; /* of one node */
};

enum { CHAT_DEFAULT_MAX_MESSAGE = 8192 };

static const struct service_options SERVICE_DEFAULTS = {
    .chat_max_nick = 64,
    .chat_max_message = CHAT_DEFAULT_MAX_MESSAGE,
    .chat_max_users = 10000,
    .pubsub_max_topics = 1000000,
    .pubsub_max_subscriptions = 10000000,
    .pubsub_max_topic = 4096,
    .pubsub_kept = 1000,
    .pubsub_kept_memory = (size_t)256 * 1024 * 1024,
    .presence_max = 1000000,
    .user_list_interval_ms = 3000,
    .user_list_max_users = 100000,
    .user_list_max_bytes = (size_t)16 * 1024 * 1024,
};

#endif
