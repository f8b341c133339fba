/* Tests completion in real fish and zsh shells: what each offers at the end of a line. Bash is tested in help_test.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "cli/program/command.h"
#include "cli/program/help.h"

/* The folder of the test: the scripts, and a program `hermod' that knows two nodes. */
static char folder[] = "/tmp/hermod_completion_XXXXXX";

/* zsh completes only on a terminal. This driver records the offered words, and exits at the next key. */
static const char zsh_driver[] = "zmodload zsh/zpty\n"
                                 "zpty it zsh -f -i\n"
                                 "zpty -w it \"PROMPT= RPROMPT=; unset zle_bracketed_paste; autoload -Uz compinit; compinit -C -d $1/dump; source $1/zsh\n"
                                 "compadd() {\n"
                                 "    [[ \\$* == *-[OAD]* ]] && { builtin compadd \\\"\\$@\\\"; return }\n"
                                 "    local -a all; builtin compadd -O all \\\"\\$@\\\"; print -rl -- \\$all >>$1/offers\n"
                                 "    builtin compadd \\\"\\$@\\\"\n"
                                 "}\n"
                                 "leave() { exit }; zle -N leave; bindkey '^X' leave; print is ready\"\n"
                                 "zpty -r it out $'*\\nis ready*'\n"
                                 "zpty -w -n it \"$2\"$'\\t\\x18'\n"
                                 "while zpty -r it out; do :; done\n"
                                 "grep . $1/offers\n";

static void write_file(const char *name, const char *text, void (*print)(FILE *out), mode_t mode) {
    char path[64];
    snprintf(path, sizeof path, "%s/%s", folder, name);
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    if (print)
        print(file);
    else
        fputs(text, file);
    assert_int_equal(fchmod(fileno(file), mode), 0);
    assert_int_equal(fclose(file), 0);
}

/* The lines that a command prints, joined by spaces. */
static char *run(const char *command) {
    static char words[4096];
    FILE *shell = popen(command, "r");
    assert_non_null(shell);
    words[fread(words, 1, sizeof words - 1, shell)] = '\0';
    pclose(shell);
    for (char *c = words; (c = strchr(c, '\n')); c++)
        *c = c[1] ? ' ' : '\0';
    return words;
}

static char *fish_offers(const char *line) {
    char command[512];
    snprintf(command, sizeof command, "PATH=%s:$PATH fish --no-config -c 'source %s/fish; complete -C \"%s\"' | cut -f 1", folder, folder, line);
    return run(command);
}

static char *zsh_offers(const char *line) {
    char command[512];
    snprintf(command, sizeof command, "rm -f %s/offers; PATH=%s:$PATH zsh -f %s/driver %s '%s' 2>&1", folder, folder, folder, folder, line);
    return run(command);
}

static void both_offer(void **state) {
    static const struct {
        const char *line, *zsh, *fish; /* fish is NULL if it offers the same as zsh */
    } rows[] = {
        {"hermod sta", "start status", NULL},
        {"hermod start --family in", "inet inet6", NULL},
        {"hermod start --family=inet6", "inet6", "--family=inet6"},
        {"hermod start --connect-all f", "false", NULL},
        {"hermod start --without user", "user_list", NULL},
        {"hermod start --discover d", "dns:", NULL},
        {"hermod start --discover=k", "kubernetes", "--discover=kubernetes"},
        {"hermod discover kubernetes:sel", "selector=", "kubernetes:selector="},
        {"hermod discover broadcast:port=4000,s", "silence=", "broadcast:port=4000,silence="},
        {"hermod discover --js", "--json", NULL},
        {"hermod ping ", "a@vm b@vm", NULL},
        {"hermod ping --timeout 4 --cookie=x b", "b@vm", NULL},
        {"hermod ping a@vm ", "", NULL},
        {"hermod ping --timeout ", "", NULL},
        {"hermod chat --server a", "a@vm", NULL},
        {"hermod help pi", "ping", NULL},
        {"hermod --completion z", "zsh", NULL},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        print_message("%s\n", rows[i].line);
        assert_string_equal(zsh_offers(rows[i].line), rows[i].zsh);
        assert_string_equal(fish_offers(rows[i].line), rows[i].fish ? rows[i].fish : rows[i].zsh);
    }
}

static void expect_options(const char *offers, const struct command *command) {
    char text[4200], word[80];
    snprintf(text, sizeof text, " %s ", offers);
    for (size_t i = 0; i < option_count; i++) {
        snprintf(word, sizeof word, " --%s ", option_table[i].name);
        if ((strstr(text, word) != NULL) != ((option_table[i].commands & command->bit) != 0))
            fail_msg("hermod %s --: %s is wrong in \"%s\"", command->name, word, text);
    }
}

static void every_option_is_offered(void **state) {
    for (size_t i = 0; commands[i]; i++) {
        char line[64];
        snprintf(line, sizeof line, "hermod %s --", commands[i]->name);
        expect_options(fish_offers(line), commands[i]);
        expect_options(zsh_offers(line), commands[i]);
    }
}

static int make_folder(void **state) {
    assert_non_null(mkdtemp(folder));
    write_file("fish", NULL, help_fish, 0600);
    write_file("zsh", NULL, help_zsh, 0600);
    write_file("driver", zsh_driver, NULL, 0600);
    write_file("hermod", "#!/bin/sh\n[ \"$1 $2\" = 'names --quiet' ] && printf 'a@vm\\nb@vm\\n'\n", NULL, 0700);
    return 0;
}

static int remove_folder(void **state) {
    char command[64];
    snprintf(command, sizeof command, "rm -r %s", folder);
    return system(command);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(both_offer),
        cmocka_unit_test(every_option_is_offered),
    };
    return cmocka_run_group_tests(tests, make_folder, remove_folder);
}
