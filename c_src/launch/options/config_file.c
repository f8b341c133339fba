/*
 * The configuration file of `hermod start`: the options of the command line, one on each line, without
 * dashes.
 *
 *     # who we are
 *     name = hermod@10.0.0.5
 *     hidden = true
 *     connect = a@10.0.0.6
 *     connect = b@10.0.0.7
 *
 * A value goes to the end of its line, spaces around it are dropped, and so are quotes; it needs none, but for spaces at its ends or a # behind
 * one. Elsewhere a # begins a comment at the start of a line or after a space.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <hermod/error.h>

#include "base/error.h"
#include "base/line_reader.h"
#include "launch/options/suggest.h"
#include "launch/options/table.h"
#include "launch/options/value.h"

static int complain_key(const char *place, const char *key, char *why, size_t capacity) {
    char guess[96], strange[80];
    if (line_find_strange(key, strange, sizeof strange))
        return complain(HM_EINVAL, why, capacity, "%s: unknown option \"%s\": there is %s in it", place, key, strange);
    struct suggestion best = suggestion_for(key);
    for (size_t i = 0; i < option_count; i++)
        if (option_table[i].commands & IN_START && !option_table[i].here)
            suggestion_try(&best, option_table[i].name, strlen(option_table[i].name));
    return complain(HM_EINVAL, why, capacity, "%s: unknown option \"%s\"%s", place, key,
                    suggestion_text(&best, "", guess, sizeof guess));
}

/* A cookie in a file that others can read is no secret: the same rule as for ~/.erlang.cookie. */
static int check_secrecy(FILE *file, const char *place, const char *path, char *why, size_t capacity) {
    struct stat info;
    if (fstat(fileno(file), &info) == 0 && S_ISREG(info.st_mode) && (info.st_mode & 077))
        return complain(HM_EINVAL, why, capacity,
                        "%s: there is a cookie in this file, and others can read it; do: chmod 600 %s", place,
                        path);
    return 0;
}

static int read_line(struct settings *settings, FILE *file, const char *path, char *line, unsigned number,
                     char *why, size_t capacity) {
    char place[512], label[600];
    snprintf(place, sizeof place, "%s:%u", path, number);
    char *comment = value_comment(line), *equals = strchr(line, '=');
    if (comment && (!equals || comment < equals)) {
        *comment = '\0';
        equals = NULL;
    }
    if (equals)
        *equals = '\0';
    char *key = line_trim(line);
    if (!*key && !equals)
        return 0;
    if (!equals)
        return complain(HM_EINVAL, why, capacity,
                        "%s: expected a line such as `net-ticktime = 60`, found \"%s\"", place, key);
    if (strncmp(key, "--", 2) == 0)
        key += 2;
    const struct option *option = option_find(key, strlen(key));
    if (!option || !(option->commands & IN_START) || option->here)
        return complain_key(place, key, why, capacity);
    if (strcmp(key, "config") == 0)
        return complain(HM_EINVAL, why, capacity, "%s: one configuration file cannot name another", place);
    if (option->secret) {
        int error = check_secrecy(file, place, path, why, capacity);
        if (error)
            return error;
    }
    /* The ready line tells where a cookie came from: the place alone reads better there. */
    if (option->secret)
        snprintf(label, sizeof label, "%s", place);
    else
        snprintf(label, sizeof label, "%s: %s", place, key);
    char *value;
    int error = value_read(option, equals + 1, &value, label, why, capacity);
    return error ? error : option_set(settings, option, value, SOURCE_FILE, label, why, capacity);
}

int settings_read_file(struct settings *settings, const char *path, char *why, size_t capacity) {
    FILE *file = fopen(path, "re");
    if (!file)
        return complain(HM_EINVAL, why, capacity, "cannot read the configuration file %s: %s", path,
                        strerror(errno));
    struct line_reader written = {.file = file, .paragraphs = true};
    char *line;
    size_t size;
    int error = 0, outcome;
    while (!error && (outcome = line_reader_next(&written, &line, &size))) {
        if (outcome < 0)
            error = complain(outcome == HM_ENOMEM ? HM_ENOMEM : HM_EINVAL, why, capacity, "cannot read the configuration file %s: %s", path,
                             outcome == HM_ENOMEM ? hm_strerror(outcome) : strerror(errno));
        else if (strlen(line) != size)
            error = complain(HM_EINVAL, why, capacity, "%s:%u: this is not a text file", path, written.number);
        else
            error = read_line(settings, file, path, line, written.number, why, capacity);
    }
    line_reader_close(&written);
    fclose(file);
    return error;
}
