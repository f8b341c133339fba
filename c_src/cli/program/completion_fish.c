/* The completion script for fish: a line for each option, and a function that knows which command the line is about. */
#include "cli/program/completion.h"
#include "cli/program/help.h"
#include "discovery/discovery.h"

static void put_functions(FILE *out) {
    fputs("# fish completion for hermod: hermod --completion fish | source\n\n"
          "function __hermod_nodes\n"
          "    set -l all (commandline -opc)\n"
          "    eval $all[1] names --quiet 2>/dev/null\n"
          "end\n\n"
          "# Whether the command is one of these.\n"
          "function __hermod_in\n"
          "    set -l all (commandline -opc)\n"
          "    set -q all[2]; and contains -- $all[2] $argv\n"
          "end\n\n"
          "# Whether the command is one of these, and has no argument before the cursor.\n"
          "function __hermod_first_in\n"
          "    __hermod_in $argv; or return\n"
          "    set -l skip\n"
          "    for word in (commandline -opc)[3..]\n"
          "        if set -q skip[1]\n"
          "            set skip\n"
          "            continue\n"
          "        end\n"
          "        switch $word\n"
          "            case -h '--*=*'",
          out);
    for (size_t i = 0; i < option_count; i++)
        if (!option_table[i].value)
            fprintf(out, " --%s", option_table[i].name);
    fputs("\n"
          "            case '--*'\n"
          "                set skip 1\n"
          "            case '*'\n"
          "                return 1\n"
          "        end\n"
          "    end\n"
          "end\n\n"
          "function __hermod_discover\n"
          "    set -l word (string replace -r -- '^--discover=' '' (commandline -ct))\n"
          "    set -l base (string match -r -- '.*[:,]' $word)\n"
          "    switch $word\n",
          out);
    for (size_t i = 0; discovery_strategies[i]; i++) {
        fprintf(out, "        case '%s:*'\n            printf '%%s\\n' $base(string split -n ' ' '", discovery_strategies[i]->kind);
        completion_put_keys(out, discovery_strategies[i]);
        fputs("')\n", out);
    }
    fputs("        case '*'\n"
          "            string split ' ' '",
          out);
    completion_put_kinds(out);
    fputs("'\n"
          "    end\n"
          "end\n\n"
          "complete -c hermod -f\n",
          out);
}

/* Prints the start of a `complete' line that applies to the commands in `bits`. */
static void put_condition(FILE *out, const char *function, unsigned bits) {
    fprintf(out, "complete -c hermod -n '%s", function);
    for (size_t i = 0; commands[i]; i++)
        if (commands[i]->bit & bits)
            fprintf(out, " %s", commands[i]->name);
    fputc('\'', out);
}

static void put_option(FILE *out, const struct option *option) {
    put_condition(out, "__hermod_in", option->commands);
    fprintf(out, " -l %s", option->name);
    switch (completion_value(option)) {
    case VALUE_NONE: break;
    case VALUE_ANY: fputs(" -x", out); break;
    case VALUE_WORDS:
        fputs(" -x -a '", out);
        completion_put_words(out, option);
        fputc('\'', out);
        break;
    case VALUE_FILE: fputs(" -r -F", out); break;
    case VALUE_NODE: fputs(" -x -a '(__hermod_nodes)'", out); break;
    case VALUE_DISCOVER: fputs(" -x -a '(__hermod_discover)'", out); break;
    }
    fputs(" -d '", out);
    completion_put_sentence(out, option->help, "\\", "\\'");
    fputs("'\n", out);
}

void help_fish(FILE *out) {
    unsigned with_node = 0;
    put_functions(out);
    for (size_t i = 0; commands[i]; i++) {
        fprintf(out, "complete -c hermod -n __fish_is_first_arg -a %s -d '", commands[i]->name);
        completion_put_sentence(out, commands[i]->summary, "\\", "\\'");
        fputs("'\n", out);
        with_node |= completion_takes_node(commands[i]) ? commands[i]->bit : 0;
    }
    fputs("complete -c hermod -n __fish_is_first_arg -a 'help version --help --version --man --completion'\n"
          "complete -c hermod -n '__hermod_first_in --completion' -a 'bash fish zsh'\n"
          "complete -c hermod -n '__hermod_first_in help' -a '",
          out);
    for (size_t i = 0; commands[i]; i++)
        fprintf(out, "%s%s", i ? " " : "", commands[i]->name);
    fputs("'\n", out);
    put_condition(out, "__hermod_first_in", with_node);
    fputs(" -a '(__hermod_nodes)'\n", out);
    put_condition(out, "__hermod_first_in", IN_DISCOVER);
    fputs(" -a '(__hermod_discover)'\n", out);
    for (size_t i = 0; i < option_count; i++)
        put_option(out, &option_table[i]);
}
