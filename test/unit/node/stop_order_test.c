/* The limits on the copies of last publications. sidecar_stop_limits_SUITE reaches them too, but not with the sanitizers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "node/stop_order.h"
#include "support/between.h"

enum { HOUR_MS = 3600 * 1000 };

static const struct process_class DEVICE = {.module = "device"};
static struct stop_order order;
static struct hm_node node = {.stop_order = &order};
static hm_process oldest = {.node = &node, .class = &DEVICE, .is_in_crowd = true};
static hm_process twin = {.node = &node, .class = &DEVICE, .is_in_crowd = true, .has_older_twin = true};

/* Returns how many copies the twin gets before the first is dropped. */
static uint64_t send_copies(uint64_t count) {
    uint64_t sent = 0;
    while (sent < count && !stop_order_drops_copy(&twin))
        sent++;
    return sent;
}

static void too_many_waiting_copies_are_dropped(void **state) {
    order = (struct stop_order){.has_time = true, .end = mono_after_ms(mono_now(), HOUR_MS)};
    assert_between(send_copies(STOP_WAITING_COPIES + 1), STOP_COPIES, STOP_WAITING_COPIES);
    assert_true(order.has_logged_denial);
    assert_false(stop_order_drops_copy(&oldest));
}

static void copies_go_on_while_the_time_suffices(void **state) {
    order = (struct stop_order){.has_time = true, .end = mono_after_ms(mono_now(), HOUR_MS)};
    twin.mailbox.count = STOP_COPIES;
    for (int round = 0; round < 2; round++) {
        assert_int_equal(send_copies(STOP_COPIES), STOP_COPIES);
        stop_order_take_copies(&twin);
    }
    order.crowd_done = STOP_CROWD + 1;
    order.crowd_began = (struct mono){mono_now().ns - 1000 * 1000 * 1000};
    order.crowd_left = 10 * 1000 * 1000; /* at that pace, they need many hours */
    stop_order_take_copies(&twin);
    assert_true(stop_order_drops_copy(&twin));
    assert_false(stop_order_drops_copy(&oldest));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(too_many_waiting_copies_are_dropped),
        cmocka_unit_test(copies_go_on_while_the_time_suffices),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
