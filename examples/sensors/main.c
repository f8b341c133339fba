/*
 * A program that keeps its own poll loop. The node runs on a second thread.
 *
 * The server `display` passes requests to the loop through a pipe. The loop answers with hm_post.
 *
 *     {show, Number}    the loop prints the number, and answers {shown, Number}. The answer is {error, busy} if the pipe is full
 */
#include "sensors.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

/* It is smaller than PIPE_BUF, so a pipe takes all of it or nothing. */
struct request {
    hm_pid client;
    int64_t number;
};

struct command {
    int argc;
    char **argv;
    int status;
};

static int requests[2];

/* hm_main frees the node when the program is told to stop. The lock keeps the node alive while the loop posts. */
static pthread_mutex_t node_lock = PTHREAD_MUTEX_INITIALIZER;
static hm_node *running_node;

/* ---- the node's thread ---- */

static void set_running_node(hm_node *node) {
    pthread_mutex_lock(&node_lock);
    running_node = node;
    pthread_mutex_unlock(&node_lock);
}

static int init(hm_process *self, void *argument) {
    (void)argument;
    set_running_node(hm_node_of(self));
    return HM_OK;
}

static void terminate(hm_process *self, hm_term reason) {
    (void)self;
    (void)reason;
    set_running_node(NULL);
}

static enum hm_verdict on_info(hm_process *self, hm_term message) {
    struct request request = {.client = hm_sender(self)};
    if (!hm_match(message, "{show, ~i}", &request.number))
        return HM_UNKNOWN;
    if (write(requests[1], &request, sizeof request) < 0)
        hm_sendf(self, hm_to_pid(request.client), "{error, busy}");
    return HM_CONTINUE;
}

static int start_servers(hm_node *node, const char *argument) {
    static const struct hm_server_class display = {.module = "display", .init = init, .info = on_info, .terminate = terminate};
    int error = hm_server_start(node, &display, &(struct hm_start){.name = "display", .restart = true}, NULL, NULL);
    return error ? error : hermod_load(node, argument);
}

static void *run_node(void *arg) {
    struct command *command = arg;
    command->status = hm_main(command->argc, command->argv, start_servers);
    close(requests[1]); /* ends the poll loop */
    return NULL;
}

/* ---- the main thread ---- */

static int post(hm_pid to, hm_term message) {
    pthread_mutex_lock(&node_lock);
    int error = running_node ? hm_post(running_node, hm_to_pid(to), message) : HM_ESTATE;
    pthread_mutex_unlock(&node_lock);
    return error;
}

static void show(const struct request *request) {
    printf("display: %" PRId64 "\n", request->number);
    fflush(stdout);
    hm_build *answer = hm_build_new();
    if (!answer)
        return;
    hm_put_format(answer, "{shown, ~i}", request->number);
    while (post(request->client, hm_build_term(answer)) == HM_ELIMIT)
        usleep(1000);
    hm_build_free(answer);
}

/* Returns true when the node has stopped, and false if poll fails. */
static bool run_poll_loop(void) {
    struct pollfd watched[] = {{.fd = requests[0], .events = POLLIN}}; /* add your own descriptors here */
    for (;;) {
        struct request request;
        if (poll(watched, sizeof watched / sizeof *watched, -1) < 0) {
            if (errno != EINTR)
                return false;
        } else if (watched[0].revents) {
            if (read(requests[0], &request, sizeof request) <= 0)
                return true;
            show(&request);
        }
    }
}

int main(int argc, char **argv) {
    struct command command = {.argc = argc, .argv = argv};
    pthread_t thread;
    if (pipe(requests) != 0 || fcntl(requests[1], F_SETFL, O_NONBLOCK) != 0) {
        perror("sensors: pipe");
        return 1;
    }
    errno = pthread_create(&thread, NULL, run_node, &command);
    if (errno || !run_poll_loop()) {
        perror("sensors");
        return 1;
    }
    pthread_join(thread, NULL);
    return command.status;
}
