/* Each value that a page shows for an option means the same in a variable and in the configuration file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "launch/options/table.h"

enum { VALUE_BYTES = 1024 };

static char variable_name[64], *variable_value;
static int value_count, spaced_count;

static char *variable_get(const char *name) {
    return strcmp(name, variable_name) == 0 ? variable_value : NULL;
}

/* Reads a word as a shell does. Returns its length on the page, or 0 if a quote stays open. */
static size_t word_read(const char *text, char value[VALUE_BYTES]) {
    const char *at = text;
    char quote = 0;
    size_t size = 0;
    for (; !strchr(quote ? "`\n" : "`\n ", *at) && size < VALUE_BYTES - 1; at++) {
        if (*at == quote)
            quote = 0;
        else if (!quote && (*at == '"' || *at == '\''))
            quote = *at;
        else if (*at == '\\' && quote != '\'' && at[1] == '$')
            value[size++] = *++at;
        else
            value[size++] = *at;
    }
    value[size] = '\0';
    return quote ? 0 : (size_t)(at - text);
}

static void lists_expect_equal(const struct text_list *got, const struct text_list *wanted) {
    for (size_t i = 0; i < got->count && i < wanted->count; i++)
        assert_string_equal(got->items[i], wanted->items[i]);
    assert_int_equal(got->count, wanted->count);
}

static void fields_expect_equal(const struct option *option, const struct settings *settings, const struct settings *expected) {
    const void *got = (const char *)settings + option->field, *wanted = (const char *)expected + option->field;
    switch (option->kind) {
    case KIND_TEXT:
    case KIND_FILE: assert_string_equal(*(char *const *)got, *(char *const *)wanted); break;
    case KIND_LIST: lists_expect_equal(got, wanted); break;
    case KIND_LEVELS:
        assert_int_equal(((const struct log_option *)got)->level, ((const struct log_option *)wanted)->level);
        lists_expect_equal(&((const struct log_option *)got)->modules, &((const struct log_option *)wanted)->modules);
        break;
    default: assert_memory_equal(got, wanted, option->size);
    }
}

static void variable_check(const struct option *option, char *value, const struct settings *expected) {
    struct settings settings;
    char why[WHY_BYTES], name[sizeof variable_name];
    snprintf(variable_name, sizeof variable_name, "%s", option_variable(option, name, sizeof name));
    variable_value = value;
    assert_int_equal(settings_init(&settings), 0);
    if (settings_read_environment(&settings, option->commands, variable_get, why, sizeof why))
        fail_msg("%s", why);
    variable_value = NULL;
    fields_expect_equal(option, &settings, expected);
    settings_fini(&settings);
}

static void file_check(const struct option *option, const char *value, const struct settings *expected) {
    struct settings settings;
    char why[WHY_BYTES], path[] = "/tmp/hermod-manual-XXXXXX";
    if (!(option->commands & IN_START) || strcmp(option->name, "config") == 0)
        return;
    int fd = mkstemp(path);
    assert_true(dprintf(fd, "%s = %s\n", option->name, value) > 0);
    close(fd);
    assert_int_equal(settings_init(&settings), 0);
    int error = settings_read_file(&settings, path, why, sizeof why);
    unlink(path);
    if (error)
        fail_msg("%s", why);
    fields_expect_equal(option, &settings, expected);
    settings_fini(&settings);
}

/* `text` follows the option's name. What the command line refuses is a placeholder, such as SECONDS. So is Elixir's #{name}. */
static void value_check(const struct option *option, const char *text) {
    struct settings expected;
    char value[VALUE_BYTES], why[WHY_BYTES];
    size_t length = word_read(text, value);
    assert_int_equal(settings_init(&expected), 0);
    if (length && strncmp(value, "#{", 2) != 0 && option_set(&expected, option, value, SOURCE_ARGUMENT, option->name, why, sizeof why) == 0) {
        value_count++;
        spaced_count += strchr(value, ' ') != NULL;
        variable_check(option, value, &expected);
        file_check(option, value, &expected);
        /* People copy the shell's quotes too, and Docker's --env-file keeps them. */
        snprintf(value, sizeof value, "%.*s", (int)length, text);
        if (!option->secret && !strchr(value, '\\')) {
            variable_check(option, value, &expected);
            file_check(option, value, &expected);
        }
    }
    settings_fini(&expected);
}

static void page_check(const char *path) {
    char *line = NULL;
    size_t capacity = 0;
    FILE *page = fopen(path, "r");
    assert_non_null(page);
    while (getline(&line, &capacity, page) > 0) {
        for (const char *at = line; (at = strstr(at, "--"));) {
            at += 2;
            size_t size = strcspn(at, " =");
            const struct option *option = at[size] ? option_find(at, size) : NULL;
            if (option && option->kind != KIND_FLAG && !option->here)
                value_check(option, at + size + 1);
        }
    }
    free(line);
    fclose(page);
}

static void the_values_of_all_pages_work_everywhere(void **state) {
    glob_t pages;
    assert_int_equal(glob("*.md", 0, NULL, &pages), 0);
    assert_int_equal(glob("docs/*/*.md", GLOB_APPEND, NULL, &pages), 0);
    assert_int_equal(glob("examples/*/README.md", GLOB_APPEND, NULL, &pages), 0);
    for (size_t i = 0; i < pages.gl_pathc; i++)
        page_check(pages.gl_pathv[i]);
    globfree(&pages);
    assert_true(value_count > 100 && spaced_count > 3);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_values_of_all_pages_work_everywhere)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
