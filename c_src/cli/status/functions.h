/* cli/status/functions: a node's typed functions, out of its metrics, for status and top. */
#ifndef HM_CLI_STATUS_FUNCTIONS_H
#define HM_CLI_STATUS_FUNCTIONS_H

#include <stdio.h>

#include "cli/status/numbers.h"

struct function_row {
    struct hm_text module, function; /* borrowed from the metrics */
    char name[256];                  /* as its callers write it, and fit for a terminal */
    bool is_parallel;
    /* Counted in the period of struct functions: */
    double runs, run_seconds;
    double ended, seconds; /* with the wait */
    double errors, failed, abandoned;
    /* Now: */
    double waiting, running, running_seconds;
};

/* Those that hang come first, then those that fail, and then the slowest. */
struct functions {
    struct function_row *rows;
    size_t count;
    bool has_outcomes; /* older nodes tell only runs and run_seconds */
};

/* Counts what happened between two readings of the metrics, or since the start if `before` has size 0. Borrows `now`. Free `rows`. HM_ENOMEM. */
int functions_read(hm_term before, hm_term now, struct functions *functions);

/* Writes the table of `hermod status`, with at most `most` functions. */
void functions_put_table(const struct functions *functions, size_t most, FILE *out);

/* The share of the time between two readings in which the node's thread was busy. Negative if that is not known. */
double thread_busy_share(hm_term before, hm_term now);

/* Fits tool->explain_timeout. If a function holds the thread of a node on this machine, lists the functions, names that one, and returns true. */
bool functions_explain_silence(struct tool *tool);

#endif
