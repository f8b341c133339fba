/*
 * The servers of sidecar_stop_limits_SUITE that publish in terminate. Each passes what it hears on to the last caller of `watch`, as {Class, Message}.
 *
 * From the oldest to the youngest: 20 idle servers, a log, 20 rooms, $DEVICES devices, 20 users and a door. Only users and the door have no name.
 * A user tells its room and the log that it has left, and the door tells all rooms $CLOSINGS times.
 * A device tells all devices, and the log hears that too.
 */
#include <stdio.h>
#include <stdlib.h>

#include <hermod/pubsub.h>

enum { ROOMS = 20, NAME_BYTES = 32 };

static hm_pid watcher;
static char room_names[ROOMS][NAME_BYTES];

static enum hm_verdict rooms_pass_on(hm_process *self, void *class, hm_term topic, hm_term message) {
    (void)topic;
    hm_sendf(self, hm_to_pid(watcher), "{~a, ~t}", (const char *)class, message);
    return HM_CONTINUE;
}

static int rooms_subscribe(hm_process *self, const char *class, const char *topic) {
    unsigned char room[HM_ATOM_ROOM];
    struct hm_pubsub_subscription subscription = {.topic = hm_atom_in(room, topic), .heard = rooms_pass_on, .arg = (void *)(uintptr_t)class};
    return hm_pubsub_subscribe(self, &subscription);
}

static void rooms_publish(hm_process *self, const char *topic, const char *message) {
    unsigned char topic_room[HM_ATOM_ROOM], message_room[HM_ATOM_ROOM];
    hm_pubsub_publish(self, hm_atom_in(topic_room, topic), hm_atom_in(message_room, message));
}

static int log_init(hm_process *self, void *argument) {
    (void)argument;
    int error = rooms_subscribe(self, "log", "log");
    return error ? error : rooms_subscribe(self, "log", "devices");
}

static enum hm_verdict log_call(hm_process *self, hm_term request, const hm_from *from) {
    (void)request;
    watcher = hm_from_pid(from);
    return hm_reply(self, from, "ok");
}

static int room_init(hm_process *self, void *name) {
    int error = rooms_subscribe(self, "room", name);
    return error ? error : rooms_subscribe(self, "room", "rooms");
}

static int device_init(hm_process *self, void *argument) {
    (void)argument;
    return rooms_subscribe(self, "device", "devices");
}

static void device_terminate(hm_process *self, hm_term reason) {
    (void)reason;
    rooms_publish(self, "devices", "offline");
}

static int user_init(hm_process *self, void *room) {
    hm_set_data(self, room);
    return HM_OK;
}

static void user_terminate(hm_process *self, hm_term reason) {
    (void)reason;
    rooms_publish(self, hm_data(self), "left");
    rooms_publish(self, "log", "left");
}

static void door_terminate(hm_process *self, hm_term reason) {
    const char *closings = getenv("CLOSINGS");
    (void)reason;
    for (long left = closings ? strtol(closings, NULL, 10) : 0; left > 0; left--)
        rooms_publish(self, "rooms", "closing");
}

static int rooms_start(hm_node *node, const struct hm_server_class *class, long count, bool is_named) {
    int error = HM_OK;
    for (long i = 0; !error && i < count; i++) {
        char name[NAME_BYTES];
        snprintf(name, sizeof name, "%s_%ld", class->module, i);
        error = hm_server_start(node, class, &(struct hm_start){.name = is_named ? name : NULL}, room_names[i % ROOMS], NULL);
    }
    return error;
}

HM_API int hermod_load(hm_node *node, const char *argument) {
    static const struct hm_server_class idle = {.module = "idle"}, log = {.module = "log", .init = log_init, .call = log_call},
                                        room = {.module = "room", .init = room_init},
                                        device = {.module = "device", .init = device_init, .terminate = device_terminate},
                                        user = {.module = "user", .init = user_init, .terminate = user_terminate},
                                        door = {.module = "door", .terminate = door_terminate};
    const char *devices = getenv("DEVICES");
    (void)argument;
    for (int i = 0; i < ROOMS; i++)
        snprintf(room_names[i], NAME_BYTES, "room_%d", i);
    bool has_failed = !devices || rooms_start(node, &idle, ROOMS, true) || rooms_start(node, &log, 1, true) || rooms_start(node, &room, ROOMS, true) ||
                      rooms_start(node, &device, strtol(devices, NULL, 10), true) || rooms_start(node, &user, ROOMS, false) ||
                      rooms_start(node, &door, 1, false);
    return has_failed ? HM_EINVAL : HM_OK;
}
