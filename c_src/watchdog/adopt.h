/*
 * watchdog/adopt: `hermod-watchdog --adopt NUMBERS`, the start of a watchdog whose child is a fork of a template
 * (worker/template.h).
 *
 * Standard input and output are a socket to the VM. The VM first sends a length of 4 bytes, and then the watchdog's
 * usual arguments, each with a zero byte at its end. The fork's address and cookie take the place of the command.
 */
#ifndef HM_WATCHDOG_ADOPT_H
#define HM_WATCHDOG_ADOPT_H

#include <stdbool.h>

struct adoption {
    int worker;                 /* its pid */
    int control, output, start; /* descriptors; `start` carries the identity and the sandbox */
    int count;
    char **arguments; /* as for main; never freed */
};

/* Waits for the VM's arguments. Returns false if they or the numbers are malformed. */
bool adoption_read(struct adoption *adoption, const char *numbers);
/* Sends the fork its identity. Returns false if `command` is no address and cookie. */
bool adoption_name(const struct adoption *adoption, char *const *command, bool has_sandbox, const char *temporary);

#endif
