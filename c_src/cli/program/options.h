/* cli/program/options: the option table, with what only the hermod program knows about it. */
#ifndef HM_CLI_PROGRAM_OPTIONS_H
#define HM_CLI_PROGRAM_OPTIONS_H

#include "launch/options/table.h"
#include "services/services.h"

/* Returns the values that a list option accepts, with NULL after the last. NULL: they are not known. */
static inline const char *const *option_words(const struct option *option) {
    return option->names_service ? services_names() : NULL;
}

#endif
