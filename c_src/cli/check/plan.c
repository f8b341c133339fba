#include "cli/check/plan.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <hermod/error.h>

#include "base/text.h"

enum { UNMISTAKABLE_COOKIE_BYTES = 16 };

static bool plan_store(struct plan *plan, const struct option *option, const char *value, enum option_source source) {
    char why[WHY_BYTES];
    int error = option_set(&plan->settings, option, value, source, option->name, why, sizeof why);
    plan->out_of_memory |= error == HM_ENOMEM;
    return !error;
}

void plan_init(struct plan *plan, const struct settings *given) {
    char room[OPTION_VALUE_BYTES];
    const char *value;
    plan->changes = 0;
    plan->out_of_memory = settings_init(&plan->settings) != HM_OK;
    for (size_t row = 0; row < option_count; row++)
        for (size_t i = 0; given->source[row] != SOURCE_DEFAULT && (value = option_value(given, &option_table[row], i, room)); i++)
            plan_store(plan, &option_table[row], value, given->source[row]);
}

void plan_fini(struct plan *plan) {
    settings_fini(&plan->settings);
}

bool plan_set(struct plan *plan, const char *name, const char *format, ...) {
    const struct option *option = option_find(name, strlen(name));
    char value[4096], room[OPTION_VALUE_BYTES];
    const char *old;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(value, sizeof value, format, arguments);
    va_end(arguments);
    for (size_t i = 0; (old = option_value(&plan->settings, option, i, room)); i++)
        if (strcmp(old, value) == 0)
            return false;
    if (option->kind == KIND_LIST) /* keeps the items of a weaker source */
        plan->settings.source[option - option_table] = SOURCE_ARGUMENT;
    bool stored = plan_store(plan, option, value, SOURCE_ARGUMENT);
    plan->changes += stored;
    return stored;
}

void plan_remove(struct plan *plan, const char *name, size_t index) {
    const struct option *option = option_find(name, strlen(name));
    struct text_list *list = (void *)((char *)&plan->settings + option->field);
    free(list->items[index]);
    list->count--;
    memmove(list->items + index, list->items + index + 1, (list->count - index) * sizeof *list->items);
    plan->settings.source[option - option_table] = SOURCE_ARGUMENT;
    plan->changes++;
}

bool plan_unset(struct plan *plan, const char *name) {
    const struct option *option = option_find(name, strlen(name));
    void *field = (char *)&plan->settings + option->field;
    if (option_source(&plan->settings, name) != SOURCE_ARGUMENT)
        return false;
    if (option->kind == KIND_NUMBER) {
        option_put_number(&plan->settings, option, 0);
    } else if (option->kind == KIND_PORTS) {
        *(struct port_range *)field = (struct port_range){0};
    } else {
        free(*(char **)field);
        *(char **)field = NULL;
    }
    plan->settings.source[option - option_table] = SOURCE_DEFAULT;
    plan->changes++;
    return true;
}

const char *plan_name(const struct plan *plan) {
    const struct settings *settings = &plan->settings;
    return settings->name ? settings->name : settings->sname ? settings->sname : "hermod";
}

unsigned plan_dial_port(const struct plan *plan) {
    const struct settings *settings = &plan->settings;
    if (settings->node.dial_port)
        return settings->node.dial_port;
    return settings->node.no_epmd && settings->port.first == settings->port.last ? settings->port.first : 0;
}

/* ---- the command ---- */

/* Characters that would act on a terminal are written as $'\ooo'. */
static void plan_quote(FILE *out, const char *word, size_t size) {
    if (strspn(word, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+.,:/@=") >= size) {
        fwrite(word, 1, size, out);
        return;
    }
    struct text text = text_of(bytes_of(word, size));
    fputc('\'', out);
    for (struct text_piece piece; text_next(&text, &piece);) {
        if (!text_is_harmless(piece.kind))
            for (size_t i = 0; i < piece.bytes.size; i++)
                fprintf(out, "'$'\\%03o''", piece.bytes.at[i]);
        else if (piece.character == '\'')
            fputs("'\\''", out);
        else
            fwrite(piece.bytes.at, 1, piece.bytes.size, out);
    }
    fputc('\'', out);
}

/* The cookie may also be the secret of --discover. A short one can be part of any word by chance, and replacing it there would give it away. */
static void plan_put_value(FILE *out, const char *value, const char *cookie) {
    size_t size = strlen(cookie), key = strlen("secret=");
    for (const char *at = value; size && (at = strstr(at, cookie)); at += size) {
        size_t before = (size_t)(at - value);
        bool is_secret = before >= key && memcmp(at - key, "secret=", key) == 0 && (!at[size] || at[size] == ',');
        if (is_secret || size >= UNMISTAKABLE_COOKIE_BYTES) {
            plan_quote(out, value, before);
            fputs("\"$HERMOD_COOKIE\"", out);
            value = at + size;
        }
    }
    plan_quote(out, value, strlen(value));
}

static void plan_put_option(FILE *out, const struct option *option, const char *value, const char *cookie) {
    char variable[OPTION_VALUE_BYTES];
    fprintf(out, " --%s", option->name);
    if (option->kind == KIND_FLAG) {
        fputs(strcmp(value, "true") == 0 ? "" : "=false", out);
    } else if (option->secret) {
        fprintf(out, " \"$%s\"", option_variable(option, variable, sizeof variable));
    } else {
        fputc(value[0] == '-' ? '=' : ' ', out);
        plan_put_value(out, value, cookie);
    }
}

char *plan_command(const struct plan *plan, const char *cookie) {
    char *command = NULL, room[OPTION_VALUE_BYTES];
    const char *value;
    size_t size;
    FILE *out = open_memstream(&command, &size);
    if (!out)
        return NULL;
    fputs("hermod start", out);
    for (size_t row = 0; row < option_count; row++) {
        const struct option *option = &option_table[row];
        if (!(option->commands & IN_START) || plan->settings.source[row] < (option->secret ? SOURCE_ARGUMENT : SOURCE_ENVIRONMENT))
            continue;
        for (size_t i = 0; (value = option_value(&plan->settings, option, i, room)); i++)
            plan_put_option(out, option, value, cookie);
    }
    if (fclose(out) == 0)
        return command;
    free(command);
    return NULL;
}
