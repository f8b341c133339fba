/* launch/privileged: the texts for a set-user-ID or set-group-ID program, which takes no setting from its invoker (base/environment.h). Any thread. */
#ifndef HM_LAUNCH_PRIVILEGED_H
#define HM_LAUNCH_PRIVILEGED_H

#include <stdbool.h>
#include <stddef.h>

#define PRIVILEGED_NO_COOKIE "no cookie: a set-user-ID or set-group-ID program reads neither $HERMOD_COOKIE nor ~/.erlang.cookie; "

/* Writes the log line that names the ignored variables. Returns false if the program is not privileged, or has ignored none. starts_epmd: PATH counts. */
bool privileged_describe(bool starts_epmd, char *line, size_t capacity);

#endif
