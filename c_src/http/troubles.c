#include "http/troubles.h"

#include <stddef.h>

static const char *const ORDERLY[] = {"closed", "closed_here", "alive", "simultaneous", NULL};

const struct trouble_kind TROUBLE_KINDS[] = {
    {"hermod_connections_refused_total", "reason", "connections refused: ", ORDERLY, false},
    {"hermod_dials_failed_total", "reason", "dials failed: ", ORDERLY, false},
    {"hermod_connections_lost_total", "reason", "connections lost: ", ORDERLY, false},
    {"hermod_limit_hits_total", "limit", "times over the limit ", NULL, false},
    {"hermod_losses_total", "id", "losses, logged as ", NULL, false},
    {"hermod_messages_dropped_total", NULL, "messages dropped: mailbox full", NULL, false},
    {"hermod_dead_letters_total", NULL, "messages to nobody", NULL, false},
    {"hermod_restarts_total", NULL, "servers and services started again", NULL, false},
    {"hermod_epmd_lost_total", NULL, "times that epmd was lost", NULL, false},
    {"hermod_busy_times_total", NULL, "times that a node was busy", NULL, true},
    {"hermod_missed_ticks_total", NULL, "tick intervals in which a node was silent", NULL, true},
    {"hermod_function_calls_denied_total", NULL, "function calls denied", NULL, false},
    {"hermod_log_lines_left_out_total", NULL, "log lines dropped", NULL, false},
    {"hermod_pubsub_dropped_total", NULL, "messages that slow subscribers missed", NULL, false},
    {NULL, NULL, NULL, NULL, false},
};
