/* A module that leaves two callbacks on the loop at its stop: the event of a readable pipe, and one that a stream has put off.
 * If either runs after the module's terminate, the program exits with status 9. */
#include <unistd.h>

#include <event2/bufferevent.h>
#include <event2/event.h>

#include <hermod/server.h>

/* Volatile, so that LeakSanitizer finds them. */
static struct event *volatile readable;
static struct bufferevent *volatile stream;
static bool has_terminated;

static void leftover_on_readable(evutil_socket_t fd, short what, void *arg) {
    (void)fd;
    (void)what;
    (void)arg;
    if (has_terminated)
        _exit(9);
}

static void leftover_on_data(struct bufferevent *source, void *arg) {
    (void)source;
    leftover_on_readable(-1, EV_READ, arg);
}

static void leftover_terminate(hm_process *self, hm_term reason) {
    (void)self;
    (void)reason;
    has_terminated = true;
    bufferevent_trigger(stream, EV_READ, BEV_TRIG_DEFER_CALLBACKS | BEV_TRIG_IGNORE_WATERMARKS);
}

HM_API int hermod_load(hm_node *node, const char *argument) {
    static const struct hm_server_class leftover = {.module = "leftover", .terminate = leftover_terminate};
    int ends[2];
    (void)argument;
    if (pipe(ends) != 0 || write(ends[1], "x", 1) != 1)
        return HM_ESYSTEM;
    readable = event_new(hm_node_base(node), ends[0], EV_READ | EV_PERSIST, leftover_on_readable, NULL);
    stream = bufferevent_socket_new(hm_node_base(node), -1, 0);
    if (!readable || !stream || event_add(readable, NULL) != 0)
        return HM_ENOMEM;
    bufferevent_setcb(stream, leftover_on_data, NULL, NULL, NULL);
    return hm_server_start(node, &leftover, NULL, NULL, NULL);
}
