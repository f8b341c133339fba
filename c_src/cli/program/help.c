#include "cli/program/help.h"

#include <stdlib.h>
#include <string.h>

#include <hermod/hermod.h>

enum { OPTION_INDENT = 2, TEXT_INDENT = 26 };

const char *const option_group_titles[GROUP_COUNT] = {
    [GROUP_NAME] = "Name and cookie", [GROUP_NETWORK] = "Network", [GROUP_LIMITS] = "Limits",
    [GROUP_SERVICES] = "Services",    [GROUP_CHAT] = "Chat",       [GROUP_TERMS] = "Question and answer",
    [GROUP_OUTPUT] = "Output",
};

const char *const exit_code_meanings[] = {
    [EXIT_FINE] = "It worked.",
    [EXIT_FAILED] = "A local or remote failure: the called process exited or is suspended, memory ran out, or a port is in use.",
    [EXIT_USAGE] = "The command line, the environment or the configuration file is wrong.",
    [EXIT_NO_CONNECTION] = "No connection: no such node, no epmd, or the node refused.",
    [EXIT_COOKIE] = "The cookie was refused, or cannot be read.",
    [EXIT_NOPROC] = "The node has no process of that name.",
    [EXIT_TIMEOUT] = "No answer in time.",
    [EXIT_RAISED] = "The function that rpc or spawn ran raised an error, threw or exited.",
};
const size_t exit_code_count = sizeof exit_code_meanings / sizeof *exit_code_meanings;

/* Puts words on lines from column `indent` on; the first line is at `column` already. An empty line parts
 * paragraphs. */
static void put_wrapped(FILE *out, const char *text, size_t indent, size_t column) {
    while (*text) {
        size_t gap = strspn(text, " \n");
        const char *blank = strstr(text, "\n\n");
        if (blank && blank < text + gap) {
            fprintf(out, "\n\n%*s", (int)indent, "");
            column = indent;
        } else if (gap && column > indent) {
            size_t word = strcspn(text + gap, " \n");
            if (word && column + 1 + word > HELP_COLUMNS) {
                fprintf(out, "\n%*s", (int)indent, "");
                column = indent;
            } else if (word) {
                fputc(' ', out);
                column++;
            }
        }
        text += gap;
        size_t word = strcspn(text, " \n");
        fprintf(out, "%.*s", (int)word, text);
        column += word;
        text += word;
    }
    fputc('\n', out);
}

void help_words(FILE *out, const struct option *option) {
    const char *const *word = option_words(option);
    const char *sep = " There are: ";
    for (; word && *word; word++, sep = ", ")
        fprintf(out, "%s%s", sep, *word);
    if (option_words(option))
        fputc('.', out);
}

/* Ends at the column TEXT_INDENT. */
static void put_option_name(FILE *out, const struct option *option) {
    int width = fprintf(out, "%*s--%s%s%s", OPTION_INDENT, "", option->name, option->value ? " " : "",
                        option->value ? option->value : "");
    if (width + 2 > TEXT_INDENT) {
        fputc('\n', out);
        width = 0;
    }
    fprintf(out, "%*s", TEXT_INDENT - width, "");
}

static void put_option(FILE *out, const struct option *option) {
    put_option_name(out, option);
    char *text = NULL, room[OPTION_VALUE_BYTES];
    const char *fallback = option_show_default(option, room);
    size_t size;
    FILE *whole = open_memstream(&text, &size);
    if (whole) {
        fputs(option->help, whole);
        help_words(whole, option);
        fprintf(whole, "%s%s%s%s%s%s", option->choices ? " One of " : "", option->choices ? option->choices : "",
                option->choices ? "." : "", fallback ? " Default: " : "", fallback ? fallback : "", fallback ? "." : "");
        fclose(whole);
    }
    put_wrapped(out, text ? text : option->help, TEXT_INDENT, TEXT_INDENT);
    free(text);
}

static void put_options(FILE *out, unsigned command) {
    for (int group = 0; group < GROUP_COUNT; group++) {
        bool titled = false;
        for (size_t i = 0; i < option_count; i++) {
            const struct option *option = &option_table[i];
            if (option->group != (enum option_group)group || !(option->commands & command))
                continue;
            if (!titled)
                fprintf(out, "\n%s:\n", option_group_titles[group]);
            titled = true;
            put_option(out, option);
        }
    }
}

void help_general(FILE *out) {
    fputs("hermod: a native Erlang node, and tools to talk to any Erlang or Elixir node.\n\n"
          "Usage: hermod COMMAND [OPTIONS] [ARGUMENTS]\n\n"
          "Commands:\n",
          out);
    enum { WIDTH = 15 }; /* longer arguments have their line for themselves */
    for (size_t i = 0; commands[i]; i++) {
        fprintf(out, "  %-8s %-*s", commands[i]->name, WIDTH, commands[i]->arguments);
        if (strlen(commands[i]->arguments) > WIDTH)
            fprintf(out, "\n%*s", WIDTH + 11, "");
        fprintf(out, " %s\n", commands[i]->summary);
    }
    fputs("\nMore about one of them: hermod COMMAND --help\n\n"
          "Other:\n"
          "  --help             this text\n"
          "  version            the version, as with --version\n"
          "  --man              the manual page, in roff: hermod --man | man -l -\n"
          "  --completion bash  a completion script: source <(hermod --completion bash);\n"
          "                     there are also fish and zsh\n\n"
          "To begin with:\n"
          "  hermod start\n"
          "  hermod ping hermod\n"
          "  hermod chat hermod\n",
          out);
}

static void put_example(FILE *out, const struct example *example) {
    fprintf(out, "  %s\n      ", example->line);
    put_wrapped(out, example->says, 6, 6);
}

void help_command_all(FILE *out, const struct command *command) {
    fprintf(out, "hermod %s: ", command->name);
    put_wrapped(out, command->summary, 0, strlen("hermod : ") + strlen(command->name));
    fprintf(out, "\nUsage: hermod %s [OPTIONS]%s%s\n\n", command->name, *command->arguments ? " " : "",
            command->arguments);
    put_wrapped(out, command->about, 0, 0);
    fputs("\nExamples:\n", out);
    for (const struct example *e = command->examples; e->line; e++)
        put_example(out, e);
    put_options(out, command->bit);
    fputs("\nExit codes:\n", out);
    for (size_t i = 0; i < exit_code_count; i++) {
        fprintf(out, "  %zu  ", i);
        put_wrapped(out, exit_code_meanings[i], 5, 5);
    }
    fputc('\n', out);
    put_wrapped(
        out,
        "Every option can also be set in the environment: --net-ticktime as $HERMOD_NET_TICKTIME, and "
        "so on; --epmd-port and --epmd-address as $ERL_EPMD_PORT and $ERL_EPMD_ADDRESS. " OPTION_SEPARATOR_HELP,
        0, 0);
}

/* ---- on one screen ---- */

/* What the command is about; the others are the same everywhere: who one is, how nodes are reached, what is logged. */
static bool is_own(const struct command *command, const struct option *option) {
    return (option->commands & command->bit) && (option->group == GROUP_CHAT || option->group == GROUP_TERMS);
}

static void put_sentence(FILE *out, const char *text) {
    size_t size = strcspn(text, ".");
    while (text[size] && text[size + 1] && text[size + 1] != ' ')
        size += 1 + strcspn(text + size + 1, ".");
    char *sentence = strndup(text, size + (text[size] == '.'));
    put_wrapped(out, sentence ? sentence : text, TEXT_INDENT, TEXT_INDENT);
    free(sentence);
}

static void put_option_briefly(FILE *out, const struct option *option) {
    put_option_name(out, option);
    put_sentence(out, option->help);
}

static void put_own_options(FILE *out, const struct command *command) {
    bool titled = false;
    for (size_t i = 0; i < option_count; i++) {
        const struct option *option = &option_table[i];
        if (!is_own(command, option))
            continue;
        fputs(titled ? "" : "\nOptions:\n", out);
        titled = true;
        put_option_briefly(out, option);
    }
}

/* The daemon has too many options for one screen. */
static void put_common_options(FILE *out) {
    static const char *const names[] = {"sname",  "name", "cookie",  "connect", "discover",
                                        "hidden", "port", "metrics", "load",    "config"};
    fputs("\nCommon options:\n", out);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        put_option_briefly(out, option_find(names[i], strlen(names[i])));
    fputs("In a variable such as $HERMOD_CONNECT, spaces separate the values.\n", out);
}

void help_command(FILE *out, const struct command *command) {
    size_t own = 0, examples;
    for (size_t i = 0; i < option_count; i++)
        own += is_own(command, &option_table[i]);
    examples = own > 8 ? 2 : 3;
    fprintf(out, "Usage: hermod %s [OPTIONS]%s%s\n\n", command->name, *command->arguments ? " " : "", command->arguments);
    const char *end = strstr(command->about, "\n\n");
    char *about = strndup(command->about, end ? (size_t)(end - command->about) : strlen(command->about));
    put_wrapped(out, about ? about : command->summary, 0, 0);
    free(about);
    fputc('\n', out);
    for (const struct example *e = command->examples; e->line && e < command->examples + examples; e++)
        put_example(out, e);
    if (command->bit == IN_START)
        put_common_options(out);
    else
        put_own_options(out, command);
    fprintf(out, "\nAll options, defaults, limits and exit codes: hermod %s --help --all\n", command->name);
}
