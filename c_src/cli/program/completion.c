#include "cli/program/completion.h"

#include <string.h>

#include "discovery/discovery.h"

enum completion_value completion_value(const struct option *option) {
    if (option->choices || option_words(option) || option->kind == KIND_BOOL)
        return VALUE_WORDS;
    if (!option->value)
        return VALUE_NONE;
    if (option->kind == KIND_FILE || strcmp(option->name, "load") == 0)
        return VALUE_FILE;
    if (strcmp(option->value, "NODE") == 0)
        return VALUE_NODE;
    return strcmp(option->name, "discover") == 0 ? VALUE_DISCOVER : VALUE_ANY;
}

void completion_put_words(FILE *out, const struct option *option) {
    const char *const *word = option_words(option);
    for (const char *c = option->choices; c && *c; c++)
        fputc(*c == '|' ? ' ' : *c, out);
    for (const char *sep = ""; word && *word; word++, sep = " ")
        fprintf(out, "%s%s", sep, *word);
    if (option->kind == KIND_BOOL)
        fputs("true false", out);
}

bool completion_takes_node(const struct command *command) {
    return strncmp(command->arguments, "NODE", 4) == 0 || strncmp(command->arguments, "[NODE]", 6) == 0;
}

void completion_put_kinds(FILE *out) {
    for (size_t i = 0; discovery_strategies[i]; i++)
        fprintf(out, "%s%s%s", i ? " " : "", discovery_strategies[i]->kind, discovery_strategies[i]->operands ? ":" : "");
}

void completion_put_keys(FILE *out, const struct discovery_strategy *strategy) {
    for (const struct discovery_key *key = strategy->keys; key && key->name; key++)
        fprintf(out, "%s%s%s", key == strategy->keys ? "" : " ", key->name, key->kind == KEY_FLAG ? "" : "=");
}

void completion_put_sentence(FILE *out, const char *text, const char *escaped, const char *quote) {
    const char *end = strstr(text, ". ");
    while (end && end > text && end[-1] == '.') /* "NODE,... and more" */
        end = strstr(end + 1, ". ");
    size_t size = end ? (size_t)(end - text) : strlen(text);
    if (size && text[size - 1] == '.')
        size--;
    for (size_t i = 0; i < size; i++) {
        if (text[i] == '\'') {
            fputs(quote, out);
            continue;
        }
        if (strchr(escaped, text[i]))
            fputc('\\', out);
        fputc(text[i], out);
    }
}
