/*
 * The server `scale`, which connects a serial device to the cluster. It takes these requests as calls or casts:
 *
 *     tare
 *     {set_alarm, #{grams := Integer, beep := Boolean}}
 *
 * A call returns ok or {error, refused | timeout | unplugged | busy}. The members of the pg group `readings`, in the scope `scales`, get each weight
 * as a %Scale.Reading{}. When the device is unplugged, the server exits with {shutdown, unplugged}. Its successor waits for the device.
 *
 * The port has one user at a time. While requests are pending, their jobs read it. Otherwise the event loop does.
 */
#include "gateway.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <event2/event.h>
#include <hermod/pg.h>

#include "scale.h"

enum { MAX_PENDING = 256, COMMAND_BYTES = 32, ANSWER_TIMEOUT_MS = 3000, REOPEN_MS = 250 };

static const char SCOPE[] = "scales";

struct gateway {
    hm_node *node;
    hm_pid pid;
    const char *path;
    hm_build *group, *reopen; /* constant terms */
    struct scale scale;
    struct event *readable; /* NULL until the port is open */
    int open_errno;
    int pending;
};

struct request {
    struct scale *scale;
    hm_from *from; /* NULL for a cast */
    char command[COMMAND_BYTES];
    enum scale_result result;
};

/* ---- readings ---- */

/* A job may be the caller, so this posts the reading to the server. If the queue is full, the reading is dropped. */
static void post_reading(void *arg, int grams, bool stable) {
    const struct gateway *gateway = arg;
    hm_build *reading = hm_build_new();
    if (!reading)
        return;
    hm_put_format(reading, "#{'__struct__' => 'Elixir.Scale.Reading', grams => ~i, stable => ~B}", grams, stable);
    hm_post(gateway->node, hm_to_pid(gateway->pid), hm_build_term(reading));
    hm_build_free(reading);
}

/* The scale cannot wait, so the subscribers on a busy node miss the reading. */
static void publish_reading(hm_process *self, hm_term reading) {
    const struct gateway *gateway = hm_data(self);
    hm_pid *subscribers;
    size_t count;
    if (hm_pg_get_members(gateway->node, SCOPE, hm_build_term(gateway->group), &subscribers, &count) != HM_OK)
        return;
    for (size_t i = 0; i < count; i++)
        if (!hm_is_busy_for(self, subscribers[i].node))
            hm_send(self, hm_to_pid(subscribers[i]), reading);
    free(subscribers);
}

/* ---- the port ---- */

static void on_readable(evutil_socket_t fd, short what, void *arg) {
    hm_process *self = arg;
    struct gateway *gateway = hm_data(self);
    (void)fd;
    (void)what;
    if (!scale_read(&gateway->scale)) {
        event_del(gateway->readable); /* an unplugged port stays readable */
        hm_stop(self, "{shutdown, unplugged}");
    }
}

static enum hm_verdict watch_port(hm_process *self) {
    const struct gateway *gateway = hm_data(self);
    return event_add(gateway->readable, NULL) == 0 ? HM_CONTINUE : hm_stop(self, "system_limit");
}

static enum hm_verdict reopen_later(hm_process *self, int cause) {
    struct gateway *gateway = hm_data(self);
    if (cause != gateway->open_errno)
        hm_log(self, HM_LOG_WARN, "scale.waiting", "cannot open %s: %s", gateway->path, strerror(cause));
    gateway->open_errno = cause;
    int error = hm_send_after(self, REOPEN_MS, hm_build_term(gateway->reopen), NULL);
    return error ? hm_stop(self, "system_limit") : HM_CONTINUE;
}

static enum hm_verdict open_port(hm_process *self) {
    struct gateway *gateway = hm_data(self);
    if (!scale_open(&gateway->scale, gateway->path, post_reading, gateway))
        return reopen_later(self, errno);
    gateway->readable = event_new(hm_node_base(gateway->node), gateway->scale.fd, EV_READ | EV_PERSIST, on_readable, self);
    if (!gateway->readable) {
        scale_close(&gateway->scale);
        return reopen_later(self, ENOMEM);
    }
    hm_log(self, HM_LOG_INFO, "scale.open", "opened %s", gateway->path);
    return watch_port(self);
}

/* ---- requests ---- */

static enum hm_verdict fail_request(hm_process *self, const hm_from *from, const char *reason) {
    if (from)
        return hm_reply(self, from, "{error, ~a}", reason);
    hm_log(self, HM_LOG_WARN, "scale.cast", "a cast failed: %s", reason);
    return HM_CONTINUE;
}

/* Runs on another thread. */
static void run_request(void *arg) {
    struct request *request = arg;
    request->result = scale_request(request->scale, request->command, ANSWER_TIMEOUT_MS);
}

static enum hm_verdict finish_request(hm_process *self, const struct request *request) {
    static const char *const reasons[] = {[SCALE_REFUSED] = "refused", [SCALE_TIMEOUT] = "timeout", [SCALE_UNPLUGGED] = "unplugged"};
    struct gateway *gateway = hm_data(self);
    if (request->result != SCALE_OK)
        fail_request(self, request->from, reasons[request->result]);
    else if (request->from)
        hm_reply(self, request->from, "ok");
    if (request->result == SCALE_UNPLUGGED)
        return hm_stop(self, "{shutdown, unplugged}");
    return --gateway->pending == 0 ? watch_port(self) : HM_CONTINUE;
}

/* self is NULL if the server has exited. Only the request is still valid then. */
static enum hm_verdict on_request_done(hm_process *self, void *arg) {
    struct request *request = arg;
    enum hm_verdict verdict = self ? finish_request(self, request) : HM_CONTINUE;
    hm_from_free(request->from);
    free(request);
    return verdict;
}

static bool queue_request(hm_process *self, const hm_from *from, const char *command) {
    struct gateway *gateway = hm_data(self);
    struct request *request = malloc(sizeof *request);
    if (!request)
        return false;
    *request = (struct request){.scale = &gateway->scale, .from = from ? hm_from_keep(from) : NULL};
    snprintf(request->command, sizeof request->command, "%s", command);
    if ((from && !request->from) || hm_work_in_order(self, run_request, on_request_done, request) != HM_OK) {
        hm_from_free(request->from);
        free(request);
        return false;
    }
    gateway->pending++;
    event_del(gateway->readable);
    return true;
}

/* ---- the server ---- */

static enum hm_verdict on_call(hm_process *self, hm_term message, const hm_from *from) {
    const struct gateway *gateway = hm_data(self);
    char command[COMMAND_BYTES];
    int grams;
    bool beep;
    if (hm_is_atom(message, "tare"))
        snprintf(command, sizeof command, "TARE");
    else if (hm_match(message, "{set_alarm, #{grams := ~i, beep := ~B}}", &grams, &beep))
        snprintf(command, sizeof command, "ALARM %d %d", grams, beep);
    else
        return HM_UNKNOWN;

    if (!gateway->readable)
        return fail_request(self, from, "unplugged");
    if (gateway->pending == MAX_PENDING || !queue_request(self, from, command))
        return fail_request(self, from, "busy");
    return HM_CONTINUE;
}

static enum hm_verdict on_cast(hm_process *self, hm_term message) { return on_call(self, message, NULL); }

static enum hm_verdict on_info(hm_process *self, hm_term message) {
    const struct gateway *gateway = hm_data(self);
    if (hm_is_atom(message, "reopen") && !gateway->readable)
        return open_port(self);
    if (!hm_match(message, "#{'__struct__' := 'Elixir.Scale.Reading'}"))
        return HM_UNKNOWN;
    publish_reading(self, message);
    return HM_CONTINUE;
}

static void put_state(hm_process *self, hm_build *state) {
    const struct gateway *gateway = hm_data(self);
    hm_put_format(state, "#{open => ~B, pending => ~i}", gateway->readable != NULL, gateway->pending);
}

static hm_build *atom_new(const char *name) {
    hm_build *atom = hm_build_new();
    if (atom)
        hm_put_atom(atom, name);
    if (atom && hm_build_error(atom) == HM_OK)
        return atom;
    hm_build_free(atom);
    return NULL;
}

static void gateway_free(struct gateway *gateway) {
    if (gateway->readable) {
        event_free(gateway->readable);
        scale_close(&gateway->scale);
    }
    hm_build_free(gateway->group);
    hm_build_free(gateway->reopen);
    free(gateway);
}

static int init(hm_process *self, void *path) {
    struct gateway *gateway = malloc(sizeof *gateway);
    if (!gateway)
        return HM_ENOMEM;
    *gateway = (struct gateway){.node = hm_node_of(self), .pid = hm_self(self), .path = path};
    gateway->group = atom_new("readings");
    gateway->reopen = atom_new("reopen");
    if (!gateway->group || !gateway->reopen) {
        gateway_free(gateway);
        return HM_ENOMEM;
    }
    hm_set_data(self, gateway);
    hm_continue(self); /* open_port runs before the first request */
    return HM_OK;
}

/* No ordered job runs during or after terminate, so closing the port needs no lock. */
static void terminate(hm_process *self, hm_term reason) {
    (void)reason;
    gateway_free(hm_data(self));
}

int hermod_load(hm_node *node, const char *path) {
    static const struct hm_server_class gateway_class = {
        .module = "gateway",
        .init = init,
        .next = open_port,
        .call = on_call,
        .cast = on_cast,
        .info = on_info,
        .terminate = terminate,
        .state = put_state,
    };
    const struct hm_start start = {.name = "scale", .restart = true};
    int error = hm_pg_start(node, SCOPE);
    return error ? error : hm_server_start(node, &gateway_class, &start, (void *)path, NULL);
}
