/*
 * cli/program/completion: reads from the option table and the commands what the completion scripts of all shells need. Each shell has its own file; help.h
 * declares the functions that print the scripts.
 */
#ifndef HM_CLI_PROGRAM_COMPLETION_H
#define HM_CLI_PROGRAM_COMPLETION_H

#include <stdio.h>

#include "cli/program/command.h"

/* What can be offered for an option's value. */
enum completion_value {
    VALUE_NONE,     /* there is no value */
    VALUE_ANY,      /* any text; nothing is offered */
    VALUE_WORDS,    /* one of completion_put_words */
    VALUE_FILE,
    VALUE_NODE,     /* what `hermod names --quiet' prints */
    VALUE_DISCOVER, /* KIND[:OPTIONS] */
};

enum completion_value completion_value(const struct option *option);

/* Prints the words of a VALUE_WORDS option, separated by spaces. */
void completion_put_words(FILE *out, const struct option *option);

/* Whether the first argument is a node. */
bool completion_takes_node(const struct command *command);

/* Prints the kinds of --discover, separated by spaces. A colon follows those that take operands. */
void completion_put_kinds(FILE *out);

/* Prints the keys of one kind, separated by spaces. An = follows those that take a value. */
struct discovery_strategy;
void completion_put_keys(FILE *out, const struct discovery_strategy *strategy);

/* Prints the first sentence of a help text, without its full stop. Puts a backslash before the characters in `escaped`, and prints `quote` in place of a
 * single quote. */
void completion_put_sentence(FILE *out, const char *text, const char *escaped, const char *quote);

#endif
