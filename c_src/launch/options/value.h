/*
 * launch/options/value: reads an option's value as people write it in a file or a variable, with quotes, whitespace and comments around it.
 */
#ifndef HM_LAUNCH_OPTIONS_VALUE_H
#define HM_LAUNCH_OPTIONS_VALUE_H

#include "launch/options/table.h"

/* Finds the start of a comment: a # that is the first character or follows whitespace. Returns NULL if there is no comment. */
char *value_comment(char *text);

/*
 * Reads a value from a configuration file. Changes `text`, and points *value into it. Quotes around the whole value are removed. An unmatched quote or an
 * unusual character gives HM_EINVAL, with a message that names the option. A secret such as a cookie may contain any character, so other quotes stay in it.
 */
int value_read(const struct option *option, char *text, char **value, const char *label, char *why, size_t capacity);

/* Removes the quotes around a variable's value, in place. docker's --env-file and similar tools keep them. */
char *value_unquoted(char *text);

#endif
