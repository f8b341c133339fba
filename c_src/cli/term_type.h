/*
 * cli/term_type: whether a command may write ANSI escape sequences to its terminal.
 */
#ifndef HM_CLI_TERM_TYPE_H
#define HM_CLI_TERM_TYPE_H

#include <stdbool.h>

/* True if standard input and output are terminals, and TERM names a common ANSI terminal or one whose terminfo entry has ANSI sequences. */
bool term_type_is_ansi(void);

#endif
