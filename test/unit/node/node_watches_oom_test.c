/*
 * Every allocation fails once while a connection comes and goes: whoever watches nodes hears of both or of none, in that order, and never that a
 * node is there which is not, nor the other way round.
 */
#include "neighbour_fixture.h"

#include "node/node_watches.h"
#include "support/alloc.h"

struct watcher {
    hm_process *process;
    int ups, downs;
    bool is_up, monitors;
};

struct world {
    struct neighbours near;
    struct watcher watchers[2];
};

/* It does not allocate. */
static enum hm_verdict watcher_receive(hm_process *self, hm_term message) {
    struct watcher *watcher = self->data;
    if (hm_match(message, "{nodeup, 'b@host'}")) {
        assert_false(watcher->is_up || watcher->monitors);
        watcher->is_up = true;
        watcher->ups++;
    } else if (hm_match(message, "{nodedown, 'b@host'}")) {
        assert_true(watcher->is_up);
        watcher->is_up = false;
        watcher->downs++;
    } else if (hm_match(message, "{'DOWN', _, process, {x, 'b@host'}, noconnection}")) {
        assert_true(watcher->monitors);
        watcher->monitors = false;
    }
    return HM_CONTINUE;
}

static const struct process_class watcher_class = {.module = "watcher", .receive = watcher_receive};

static void open_world(struct world *world) {
    *world = (struct world){0};
    neighbours_init(&world->near);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(process_spawn(world->near.node, &watcher_class, &world->watchers[i].process), HM_OK);
        world->watchers[i].process->data = &world->watchers[i];
    }
}

static void watch(struct world *world) {
    assert_int_equal(hm_monitor_nodes(world->watchers[0].process, true, false), HM_OK);
    assert_int_equal(hm_monitor_nodes(world->watchers[1].process, true, true), HM_OK);
}

static void expect(const struct world *world, bool up) {
    assert_int_equal(neighbours_are_connected(&world->near), up);
    for (int i = 0; i < 2; i++)
        assert_int_equal(world->watchers[i].is_up, up);
}

static bool scenario(long n, bool for_ever) {
    struct world world;
    open_world(&world);
    watch(&world);
    (for_ever ? alloc_fail_from : alloc_fail_at)(n);
    neighbours_connect(&world.near);
    expect(&world, neighbours_are_connected(&world.near));
    bool failed = alloc_failed();
    neighbours_disconnect(&world.near);
    expect(&world, false);
    failed |= alloc_failed();
    alloc_fail_never();
    neighbours_connect(&world.near);
    expect(&world, true);
    neighbours_fini(&world.near);
    return failed;
}

static void each_is_told_all_or_nothing(void **state) {
    (void)state;
    long n = 0;
    while (scenario(n, false))
        n++;
    assert_true(n > 20);
    while (n-- > 0)
        scenario(n, true);
}

/* Who begins while the node is up hears of its end, or could not begin. */
static void who_watches_later_is_told_of_the_end(void **state) {
    (void)state;
    bool failed = true;
    for (long n = 0; failed; n++) {
        struct world world;
        open_world(&world);
        neighbours_connect(&world.near);
        assert_true(neighbours_are_connected(&world.near));
        alloc_fail_at(n);
        for (int i = 0; i < 2; i++) /* what it is not told */
            world.watchers[i].is_up = hm_monitor_nodes(world.watchers[i].process, true, i) == HM_OK;
        failed = alloc_failed();
        alloc_fail_never();
        assert_int_equal(world.watchers[0].is_up + world.watchers[1].is_up, failed ? 1 : 2);
        alloc_fail_from(0);
        neighbours_disconnect(&world.near);
        alloc_fail_never();
        expect(&world, false);
        neighbours_fini(&world.near);
    }
}

/* Else it would be taken for the end of what the next connection has brought. */
static void a_down_of_the_last_connection_comes_before_the_next(void **state) {
    (void)state;
    bool failed = true;
    for (long n = 0; failed; n++) {
        struct world world;
        open_world(&world);
        watch(&world);
        neighbours_connect(&world.near);
        for (int i = 0; i < 2; i++) {
            assert_int_equal(hm_monitor(world.watchers[i].process, hm_to_name("x", world.near.peer), NULL), HM_OK);
            world.watchers[i].monitors = true;
        }
        alloc_fail_at(n);
        neighbours_disconnect(&world.near);
        failed = alloc_failed();
        alloc_fail_from(0);
        neighbours_connect(&world.near);
        alloc_fail_never();
        neighbours_connect(&world.near);
        expect(&world, true);
        for (int i = 0; i < 2; i++)
            assert_false(world.watchers[i].monitors);
        neighbours_fini(&world.near);
    }
}

static void a_full_mailbox_has_room_for_it(void **state) {
    struct world world;
    (void)state;
    open_world(&world);
    watch(&world);
    for (int i = 0; i < 2; i++) {
        process_suspend(world.watchers[i].process);
        for (uint32_t many = 0; many < world.near.node->options.max_mailbox + 3; many++)
            fixture_tell(world.watchers[i].process, "more");
        neighbours_settle();
    }
    neighbours_connect(&world.near);
    neighbours_disconnect(&world.near);
    neighbours_connect(&world.near);
    for (int i = 0; i < 2; i++)
        process_resume(world.watchers[i].process);
    neighbours_settle();
    expect(&world, true);
    assert_int_equal(world.watchers[0].ups, 2);
    assert_int_equal(world.watchers[1].downs, 1);
    assert_int_equal(world.watchers[0].process->drops, 3);
    neighbours_fini(&world.near);
}

static void hidden_ones_are_for_those_who_asked(void **state) {
    struct world world;
    (void)state;
    open_world(&world);
    watch(&world);
    world.near.other.dist.flags &= ~FLAG_PUBLISHED;
    neighbours_connect(&world.near);
    assert_true(neighbours_are_connected(&world.near));
    assert_int_equal(world.watchers[0].ups, 0);
    assert_int_equal(world.watchers[1].ups, 1);
    world.watchers[0].is_up = true;
    assert_int_equal(hm_monitor_nodes(world.watchers[0].process, true, true), HM_OK);
    assert_int_equal(hm_monitor_nodes(world.watchers[0].process, true, true), HM_OK);
    assert_int_equal(hm_monitor_nodes(world.watchers[1].process, true, false), HM_OK);
    neighbours_disconnect(&world.near);
    assert_int_equal(world.watchers[0].downs, 1);
    assert_int_equal(world.watchers[1].downs, 0);
    world.watchers[1].is_up = false;
    assert_int_equal(hm_monitor_nodes(world.watchers[0].process, false, false), HM_OK);
    world.near.other.dist.flags |= FLAG_PUBLISHED;
    neighbours_connect(&world.near);
    assert_int_equal(world.watchers[0].ups, 0);
    assert_int_equal(world.watchers[1].ups, 2);
    process_exit(world.watchers[1].process, ATOM_TERM("shutdown"));
    neighbours_disconnect(&world.near);
    neighbours_fini(&world.near);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_is_told_all_or_nothing),
        cmocka_unit_test(who_watches_later_is_told_of_the_end),
        cmocka_unit_test(a_down_of_the_last_connection_comes_before_the_next),
        cmocka_unit_test(a_full_mailbox_has_room_for_it),
        cmocka_unit_test(hidden_ones_are_for_those_who_asked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
