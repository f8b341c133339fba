/* How much a process that asks may send. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "dist/flow/room.h"

enum { HELPING = 128 * 1024, SMALL = 100, MIDDLE = 32 * 1024 };

/* How many messages a helping is. */
static size_t send_helping(struct room *room, size_t size) {
    size_t count = 0;
    room->is_rationed = true;
    for (room->helping = HELPING; room_is_left(room, 0); count++)
        room_take(room, size);
    room_wrote(room, count * size);
    return count;
}

static void there_is_room_while_little_waits(void **state) {
    (void)state;
    struct room room = {0};
    assert_true(room_is_left(&room, ROOM_BYTES - 1));
    assert_false(room_is_left(&room, ROOM_BYTES));
    room = (struct room){.is_rationed = true, .helping = HELPING};
    assert_false(room_is_left(&room, ROOM_BYTES));
}

static void a_helping_is_few_messages_however_small(void **state) {
    (void)state;
    struct room room = {0};
    assert_in_range(send_helping(&room, 1), 20, 30);
    assert_int_equal(send_helping(&room, MIDDLE), 4);
    assert_int_equal(send_helping(&room, (size_t)2 * HELPING), 1);
}

static void an_unread_helping_is_the_same_work_with_any_messages(void **state) {
    (void)state;
    struct room room = {0};
    const size_t sizes[] = {SMALL, MIDDLE, SMALL, 2000};
    assert_int_equal(room_work(&room, SMALL), SMALL);
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        size_t count = 0;
        for (int times = 0; times < 40; times++)
            count = send_helping(&room, sizes[i]);
        assert_in_range(room_work(&room, count * sizes[i]), HELPING * 3 / 4, HELPING * 5 / 4);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(there_is_room_while_little_waits),
        cmocka_unit_test(a_helping_is_few_messages_however_small),
        cmocka_unit_test(an_unread_helping_is_the_same_work_with_any_messages),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
