/* Tests the server and the driver without a BEAM, epmd or a network. The test plays the scale on a pseudo-terminal. */
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <termios.h>
#include <unistd.h>

#include <event2/event.h>

#include "../gateway.h"
#include "../scale.h"

#define CHECK(condition) ((condition) ? (void)0 : errx(1, "%s:%d: %s", __FILE__, __LINE__, #condition))

enum { TIMEOUT_S = 50 };

static int plug_in(void) {
    int device = posix_openpt(O_RDWR | O_NOCTTY);
    CHECK(device >= 0 && grantpt(device) == 0 && unlockpt(device) == 0);
    return device;
}

/* ---- the server ---- */

struct call {
    const char *request, *expected_reply; /* patterns */
    bool is_done;
};

static enum hm_verdict on_reply(hm_process *self, void *arg, int error, hm_term reply) {
    struct call *call = arg;
    CHECK(error == HM_OK && hm_match(reply, call->expected_reply));
    call->is_done = true;
    return hm_stop(self, "normal");
}

static int caller_init(hm_process *self, void *arg) {
    struct call *call = arg;
    return hm_callf(self, hm_to_name("scale", NULL), -1, on_reply, call, call->request);
}

/* Only a process can call, so each call gets one. */
static void start_call(hm_node *node, struct call *call) {
    static const struct hm_server_class caller = {.module = "caller", .init = caller_init};
    CHECK(hm_server_start(node, &caller, NULL, call, NULL) == HM_OK);
}

static void await_reply(hm_node *node, const struct call *call) {
    while (!call->is_done)
        event_base_loop(hm_node_base(node), EVLOOP_ONCE);
}

static void await_command(hm_node *node, int device, const char *expected) {
    for (char byte; *expected; expected++) {
        do
            event_base_loop(hm_node_base(node), EVLOOP_NONBLOCK);
        while (poll(&(struct pollfd){.fd = device, .events = POLLIN}, 1, 1) <= 0);
        CHECK(read(device, &byte, 1) == 1 && byte == *expected);
    }
}

static void each_caller_gets_its_own_answer(hm_node *node, int device) {
    struct call first = {.request = "tare", .expected_reply = "{error, refused}"};
    struct call second = {.request = "{set_alarm, #{grams => 500, beep => true}}", .expected_reply = "ok"};
    start_call(node, &first);
    start_call(node, &second);
    await_command(node, device, "1 TARE\n");
    dprintf(device, "ERR 1\n");
    await_command(node, device, "2 ALARM 500 1\n");
    dprintf(device, "OK 2\n");
    await_reply(node, &first);
    await_reply(node, &second);
}

static void a_malformed_request_is_refused(hm_node *node, int device) {
    struct call call = {.request = "{set_alarm, #{grams => 500, beep => nil}}", .expected_reply = "{error, unknown_call}"};
    (void)device;
    start_call(node, &call);
    await_reply(node, &call);
}

/* The node is never started, so it opens no socket. Its servers run while the test runs the loop. */
static void with_server(void (*test)(hm_node *node, int device)) {
    struct hm_options options = HM_OPTIONS_INIT;
    options.name = "test";
    options.cookie = "unused";
    options.no_listen = true;
    struct event_base *base = event_base_new();
    hm_node *node;
    int device = plug_in();
    CHECK(base && hm_node_new(base, &options, &node, NULL, 0) == HM_OK);
    CHECK(hermod_load(node, ptsname(device)) == HM_OK);
    test(node, device);
    hm_node_free(node);
    event_base_free(base);
    close(device);
}

/* ---- the driver ---- */

static void add_weight(void *total, int grams, bool stable) {
    (void)stable;
    *(int *)total += grams;
}

static void noise_and_late_answers_are_ignored(void) {
    struct scale scale;
    int total = 0;
    int device = plug_in();
    CHECK(scale_open(&scale, ptsname(device), add_weight, &total));
    dprintf(device, "W 12");
    CHECK(scale_request(&scale, "TARE", 10) == SCALE_TIMEOUT);
    dprintf(device, "50 S\r\nOK 1\nW 7 X\nW 7 S%600s\nERR 2\n", "is too long");
    CHECK(scale_request(&scale, "TARE", TIMEOUT_S * 1000) == SCALE_REFUSED);
    CHECK(total == 1250);
    scale_close(&scale);
    close(device);
}

static void a_port_in_use_is_left_alone(void) {
    struct scale first, second;
    struct termios mode;
    int total = 0;
    int device = plug_in();
    CHECK(scale_open(&first, ptsname(device), add_weight, &total));
    CHECK(tcgetattr(first.fd, &mode) == 0 && cfsetspeed(&mode, B19200) == 0 && tcsetattr(first.fd, TCSANOW, &mode) == 0);
    dprintf(device, "W 1250 S\nOK 1\n");
    CHECK(!scale_open(&second, ptsname(device), add_weight, &total) && errno == EBUSY);
    CHECK(tcgetattr(first.fd, &mode) == 0 && cfgetospeed(&mode) == B19200);
    CHECK(scale_request(&first, "TARE", TIMEOUT_S * 1000) == SCALE_OK && total == 1250);
    scale_close(&first);
    CHECK(scale_open(&second, ptsname(device), add_weight, &total));
    scale_close(&second);
    close(device);
}

static void earlier_settings_are_reset(void) {
    const tcflag_t input = IXON | IXOFF | IXANY | INPCK | IGNPAR, control = CRTSCTS | CSTOPB;
    struct scale scale;
    struct termios mode;
    int device = plug_in();
    CHECK(tcgetattr(device, &mode) == 0);
    mode.c_iflag |= input;
    mode.c_cflag |= control;
    mode.c_cc[VMIN] = 0;
    CHECK(tcsetattr(device, TCSANOW, &mode) == 0);
    CHECK(scale_open(&scale, ptsname(device), NULL, NULL) && tcgetattr(scale.fd, &mode) == 0);
    CHECK(!(mode.c_iflag & input) && !(mode.c_cflag & control) && cfgetispeed(&mode) == B9600);
    CHECK(scale_read(&scale)); /* with VMIN 0, a silent scale would look unplugged */
    scale_close(&scale);
    close(device);
}

int main(void) {
    alarm(TIMEOUT_S); /* a test that hangs fails */
    with_server(each_caller_gets_its_own_answer);
    with_server(a_malformed_request_is_refused);
    noise_and_late_answers_are_ignored();
    a_port_in_use_is_left_alone();
    earlier_settings_are_reset();
    puts("ok");
    return 0;
}
