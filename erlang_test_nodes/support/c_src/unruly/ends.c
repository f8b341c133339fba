/* Ways for a worker to exit or crash, and OS processes that a worker starts. */
#include "unruly.h"

#include <execinfo.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

/* fail(write | abort | hang | close | {exit, Status} | {raise, Signal}) */
enum hm_outcome fail(struct hm_function_call *call) {
    hm_term how = call->arguments[0];
    int *volatile nowhere = (int *)8;
    int64_t value;
    if (hm_is_atom(how, "write"))
        *nowhere = 1; /* the line of the crash */
    if (hm_is_atom(how, "abort"))
        abort();
    if (hm_match(how, "{exit, ~i}", &value))
        exit((int)value);
    if (hm_match(how, "{raise, ~i}", &value))
        raise((int)value);
    for (int fd = 3; hm_is_atom(how, "close") && fd < 64; fd++)
        close(fd);
    for (;;)
        pause();
}

static _Noreturn void wait_for_the_end(void) {
    for (;;)
        pause();
}

/* Returns the number that a shell command prints. */
static int64_t number_from(const char *command) {
    char line[32] = "";
    FILE *output = popen(command, "r"); /* never closed, because pclose would wait for the command */
    return output && fgets(line, sizeof line, output) ? strtoll(line, NULL, 10) : 0;
}

/* start_process(fork | popen | background | daemon): the pid of a process that keeps running. A daemon has left the process group. */
enum hm_outcome start_process(struct hm_function_call *call) {
    hm_term how = call->arguments[0];
    int64_t pid = hm_is_atom(how, "popen")        ? number_from("echo $$; exec sleep 1000")
                  : hm_is_atom(how, "background") ? number_from("sleep 1000 & echo $!")
                  : hm_is_atom(how, "daemon")     ? number_from("setsid sh -c 'sleep 1000 & echo $!'")
                                                  : fork();
    if (pid == 0)
        wait_for_the_end();
    hm_put_int64(call->result, pid);
    return HM_VALUE;
}

/* signals_of_child(Signal): the signal that kills a forked copy, and whether a program started by the worker ignores or blocks Signal. */
enum hm_outcome signals_of_child(struct hm_function_call *call) {
    int signal_number = (int)number(call, 0), status = 0;
    char line[256];
    unsigned long long masks = 0;
    pid_t copy = fork();
    if (copy < 0)
        return hm_raise(call, "system_limit");
    if (copy == 0)
        wait_for_the_end();
    kill(copy, signal_number);
    waitpid(copy, &status, 0);
    FILE *output = popen("exec sed -n 's/^Sig\\(Ign\\|Blk\\)://p' /proc/self/status", "r");
    while (output && fgets(line, sizeof line, output))
        masks |= strtoull(line, NULL, 16);
    if (!output || pclose(output) != 0)
        return hm_raise(call, "system_limit");
    hm_put_format(call->result, "{~i, ~a}", (int64_t)(WIFSIGNALED(status) ? WTERMSIG(status) : 0), masks >> (signal_number - 1) & 1 ? "changed" : "default");
    return HM_VALUE;
}

enum hm_outcome print_backtrace(struct hm_function_call *call) {
    void *frames[16];
    (void)call;
    backtrace_symbols_fd(frames, backtrace(frames, 16), STDERR_FILENO);
    return HM_VALUE;
}
