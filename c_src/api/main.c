/*
 * hm_main: the main program around a node. It is the only file outside cli/ that reads the environment, writes to the terminal and handles
 * signals. It ends the program by returning to main.
 */
#include <hermod/hermod.h>

#include <ctype.h>
#include <event2/event.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/cookie.h"
#include "base/outlet.h"

enum { FINE, FAILED, USAGE }; /* exit statuses, as in the hermod program */
enum { SIGNALS = 2, COOKIE_ROOM = 257 };

struct program {
    char own_name[64]; /* the file's name, made into a valid node name */
    const char *name, *cookie, *argument;
    char loaded_cookie[COOKIE_ROOM];
    struct event_base *base;
    struct event *signals[SIGNALS];
    struct outlet log;
    int status;
};

static const char help[] =
    "Usage: %s [--argument TEXT] [NAME [COOKIE]]\n"
    "\n"
    "Starts an Erlang node with the servers and functions of this program. It runs until it gets SIGTERM or SIGINT (Ctrl-C); a second one ends it "
    "at once.\n"
    "\n"
    "  NAME             the node's name; \"%s\" by default. A host may follow, as in %s@vm. A host with a dot makes a long name:\n"
    "                   %s@vm.example.org, as with erl -name. The other nodes must then have long names, too\n"
    "  COOKIE           the cluster's cookie; other users of this machine can read it here. Default: $HERMOD_COOKIE, else ~/.erlang.cookie\n"
    "  --argument TEXT  passed to the program's start function, like the TEXT of `hermod start --load FILE.so:TEXT`\n"
    "  --help           this text\n"
    "\n"
    "$ERL_EPMD_PORT and $ERL_EPMD_ADDRESS say where epmd is, if it does not use its default port or address.\n";

/* ---- the command line and the environment ---- */

static const char *environment(const char *name) {
    const char *value = getenv(name);
    return value && *value ? value : NULL;
}

/* A program file called my.server gives the name my_server. */
static void name_after_file(struct program *program, const char *path) {
    const char *slash = path ? strrchr(path, '/') : NULL;
    const char *file = slash ? slash + 1 : path;
    snprintf(program->own_name, sizeof program->own_name, "%s", file && *file ? file : "hermod");
    for (char *at = program->own_name; *at; at++)
        if (!isalnum((unsigned char)*at) && *at != '-')
            *at = '_';
}

static int refuse(const struct program *program, const char *what, const char *which) {
    fprintf(stderr, "%s: %s%s; see %s --help\n", program->own_name, what, which, program->own_name);
    return USAGE;
}

/* Returns false if the program must exit now, with program->status. */
static bool read_arguments(struct program *program, int argc, char **argv) {
    int count = 0;
    bool options = true;
    for (int i = 1; i < argc; i++) {
        const char *text = argv[i];
        if (options && strcmp(text, "--") == 0) {
            options = false;
        } else if (options && (strcmp(text, "--help") == 0 || strcmp(text, "-h") == 0)) {
            printf(help, program->own_name, program->own_name, program->own_name, program->own_name);
            program->status = fflush(stdout) == 0 ? FINE : FAILED;
            return false;
        } else if (options && strncmp(text, "--argument=", strlen("--argument=")) == 0) {
            program->argument = text + strlen("--argument=");
        } else if (options && strcmp(text, "--argument") == 0) {
            if (++i == argc) {
                program->status = refuse(program, "--argument needs a text", "");
                return false;
            }
            program->argument = argv[i];
        } else if (options && text[0] == '-') {
            program->status = refuse(program, "there is no option ", text);
            return false;
        } else if (count == 2) {
            program->status = refuse(program, "one argument too many: ", text);
            return false;
        } else {
            *(count++ ? &program->cookie : &program->name) = text;
        }
    }
    return true;
}

static bool read_cookie(struct program *program) {
    char path[4096], why[512];
    if (!program->cookie)
        program->cookie = environment("HERMOD_COOKIE");
    if (program->cookie) {
        int error = cookie_take(program->cookie, program->loaded_cookie, sizeof program->loaded_cookie);
        program->cookie = program->loaded_cookie;
        if (error)
            fprintf(stderr, "%s: the cookie has %s\n", program->own_name, error == HM_ELIMIT ? "more than 256 characters" : COOKIE_STRANGE);
        return !error;
    }
    if (!cookie_find(environment("HOME"), environment("XDG_CONFIG_HOME"), path, sizeof path)) {
        fprintf(stderr, "%s: there is no home directory with a cookie: set $HOME or $HERMOD_COOKIE\n", program->own_name);
        return false;
    }
    program->cookie = program->loaded_cookie;
    if (hm_cookie_load(path, true, program->loaded_cookie, sizeof program->loaded_cookie, why, sizeof why) == HM_OK)
        return true;
    fprintf(stderr, "%s: %s\n", program->own_name, why);
    return false;
}

static bool read_epmd(const struct program *program, struct hm_options *options) {
    const char *text = environment("ERL_EPMD_PORT");
    char *end = NULL;
    long port = text ? strtol(text, &end, 10) : 0;
    options->epmd_start = "epmd";
    options->epmd_address = environment("ERL_EPMD_ADDRESS");
    options->epmd_port = (uint16_t)port;
    if (!text || (port > 0 && port <= UINT16_MAX && !*end))
        return true;
    fprintf(stderr, "%s: $ERL_EPMD_PORT is not a port number: %s\n", program->own_name, text);
    return false;
}

/* ---- while it runs ---- */

/* A slow log reader must not block the node, so a line that would block is dropped. */
static void write_log(void *arg, enum hm_log_level level, const char *id, const char *text) {
    static const char *const levels[] = {"error", "warn", "info", "debug"};
    char line[2048];
    struct program *program = arg;
    int size = snprintf(line, sizeof line, "%-5s %s  %s\n", levels[level], id, text);
    if (size >= (int)sizeof line) {
        size = sizeof line - 1;
        line[size - 1] = '\n';
    }
    if (size > 0)
        (void)outlet_line(&program->log, line, (size_t)size);
}

static void on_ready(void *arg, int error, const char *text) {
    hm_node *node = arg;
    if (error == 0) {
        printf("%s is ready\n", hm_node_name_of(node));
        fflush(stdout);
        return;
    }
    fprintf(stderr, "%s cannot start: %s\n", hm_node_name_of(node), text && *text ? text : hm_strerror(error));
    event_base_loopexit(hm_node_base(node), NULL);
}

/* After the first signal the default handlers apply, so a second signal stops the program at once. */
static void forget_signals(struct program *program) {
    for (size_t i = 0; i < SIGNALS; i++)
        if (program->signals[i])
            event_free(program->signals[i]);
    memset(program->signals, 0, sizeof program->signals);
}

static void on_signal(evutil_socket_t number, short what, void *arg) {
    struct program *program = arg;
    (void)number;
    (void)what;
    forget_signals(program);
    program->status = FINE;
    event_base_loopbreak(program->base);
}

static bool watch_signals(struct program *program) {
    static const int numbers[SIGNALS] = {SIGTERM, SIGINT};
    for (size_t i = 0; i < SIGNALS; i++) {
        program->signals[i] = evsignal_new(program->base, numbers[i], on_signal, program);
        if (!program->signals[i] || event_add(program->signals[i], NULL) != 0)
            return false;
    }
    return true;
}

/* Runs the steps between creating the node and starting its loop. Returns an error message, or NULL. */
static const char *start_node(struct program *program, hm_node *node, hm_load_function *start) {
    int error = start ? start(node, program->argument) : HM_OK;
    if (error != HM_OK)
        return error < 0 ? hm_strerror(error) : "its start function failed";
    if (!watch_signals(program))
        return "signals cannot be watched";
    error = hm_node_start(node, on_ready, node);
    return error == HM_OK ? NULL : hm_strerror(error);
}

int hm_main(int argc, char **argv, hm_load_function *start) {
    struct program program = {.argument = "", .status = FAILED, .log = {.fd = STDERR_FILENO}};
    struct hm_options options = HM_OPTIONS_INIT;
    char why[512] = "";
    hm_node *node = NULL;
    outlet_ignore_signals();
    name_after_file(&program, argc > 0 ? argv[0] : NULL);
    program.name = program.own_name;
    if (!read_arguments(&program, argc, argv))
        return program.status;
    if (!read_epmd(&program, &options) || !read_cookie(&program))
        return FAILED;
    const char *host = strchr(program.name, '@');
    options.name = program.name;
    options.long_names = host && strpbrk(host, ".:");
    options.cookie = program.cookie;
    options.log = write_log;
    options.log_arg = &program;
    options.keep_memory = 1024 * 1024;

    program.base = event_base_new();
    if (!program.base) {
        fprintf(stderr, "%s: cannot create an event loop\n", program.own_name);
        return FAILED;
    }
    if (hm_node_new(program.base, &options, &node, why, sizeof why) != HM_OK) {
        fprintf(stderr, "%s: %s\n", program.own_name, why);
    } else {
        const char *failure = start_node(&program, node, start);
        if (failure)
            fprintf(stderr, "%s cannot start: %s\n", hm_node_name_of(node), failure);
        else
            event_base_dispatch(program.base);
    }
    hm_node_free(node);
    forget_signals(&program);
    event_base_free(program.base);
    outlet_close(&program.log);
    return program.status;
}
