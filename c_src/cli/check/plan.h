/*
 * cli/check/plan: the options that the check will recommend. They begin as a copy of the given ones, and are then corrected.
 */
#ifndef HM_CLI_CHECK_PLAN_H
#define HM_CLI_CHECK_PLAN_H

#include "cli/program/options.h"

struct plan {
    struct settings settings;
    unsigned changes;
    bool out_of_memory;
};

void plan_init(struct plan *plan, const struct settings *given);
void plan_fini(struct plan *plan);

/* Sets an option, or adds to a list. Returns false if the option has this value already, or does not accept it. */
bool plan_set(struct plan *plan, const char *name, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Removes one item of a list. */
void plan_remove(struct plan *plan, const char *name, size_t index);
/* Removes a text, number or port. Returns false unless it came from the command line, since a command cannot unset a variable or a line of a file. */
bool plan_unset(struct plan *plan, const char *name);

/* The node's name as it was given, with or without a host. */
const char *plan_name(const struct plan *plan);
/* The port on which the node would connect to all others, or 0 if it asks epmd. */
unsigned plan_dial_port(const struct plan *plan);

/* The `hermod start` command for a POSIX shell, with $HERMOD_COOKIE in place of the cookie. The caller frees it. NULL without memory. */
char *plan_command(const struct plan *plan, const char *cookie);

#endif
