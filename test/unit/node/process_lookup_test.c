/* The indexes that a handler keeps of its message never give a stale value. All maps here have one size, and differ in their layout. */
#include "node_fixture.h"

#include <sched.h>
#include <stdatomic.h>

#include "etf/lookup.h"
#include "node/pool.h"

enum { TEXT_BYTES = 4 * LOOKUP_WORTHWHILE_BYTES, ROOM = 2 * TEXT_BYTES, LAYOUTS = 20 };

static uint8_t outer_buffer[ROOM], inner_buffer[ROOM];
static hm_process *inner_process;
static unsigned handled;

static hm_term map_write(uint8_t *buffer, size_t layout) {
    static const char text[TEXT_BYTES];
    hm_build *build = hm_build_new();
    hm_put_format(build, "#{a => ~b, b => 1, c => ~b}", text, layout, text, TEXT_BYTES - layout);
    hm_term map = hm_build_term(build);
    map.bytes = memcpy(buffer, map.bytes, map.size);
    hm_build_free(build);
    return map;
}

static bool map_is_read_right(hm_term map) {
    struct hm_map pairs;
    hm_term key, value, found;
    for (int pass = 0; pass < 2; pass++)
        for (hm_map_begin(map, &pairs); hm_map_next(&pairs, &key, &value);)
            if (!hm_map_get_atom(map, (char[]){(char)key.bytes[2], 0}, &found) || found.bytes != value.bytes || found.size != value.size)
                return false;
    return true;
}

static bool buffer_can_be_reused(uint8_t *buffer) {
    for (size_t layout = 0; layout < LAYOUTS; layout++)
        if (!map_is_read_right(map_write(buffer, layout)))
            return false;
    return true;
}

/* The state is a function, which runs between two readings of the message. */
static enum hm_verdict reader_receive(hm_process *self, hm_term message) {
    void (*meanwhile)(hm_process *, hm_term) = self->state;
    assert_true(map_is_read_right(message));
    if (meanwhile)
        meanwhile(self, message);
    assert_true(map_is_read_right(message));
    handled++;
    return HM_CONTINUE;
}

static hm_process *reader_new(struct hm_node *node, void (*meanwhile)(hm_process *, hm_term)) {
    static const struct process_class class = {.module = "reader", .receive = reader_receive};
    hm_process *process;
    assert_int_equal(process_spawn(node, &class, &process), HM_OK);
    process->state = meanwhile;
    return process;
}

static void hand_all_layouts(hm_process *process, uint8_t *buffer) {
    unsigned before = handled;
    for (size_t layout = 0; layout < LAYOUTS; layout++)
        process_hand(process, &(struct message){.kind = MESSAGE_TERM, .term = map_write(buffer, layout)});
    assert_true(handled - before >= LAYOUTS);
    assert_true(buffer_can_be_reused(buffer));
}

static void reuse_own_buffer(hm_process *self, hm_term message) {
    (void)self, (void)message;
    assert_true(buffer_can_be_reused(inner_buffer));
}

static void buffers_are_reused_in_and_between_handlers(void **state) {
    struct hm_node *node = fixture_new();
    (void)state;
    hand_all_layouts(reader_new(node, reuse_own_buffer), outer_buffer);
    fixture_free(node);
}

static void run_inner_handler(hm_process *self, hm_term message) {
    (void)self, (void)message;
    hand_all_layouts(inner_process, inner_buffer);
}

static void a_handler_runs_inside_another(void **state) {
    struct hm_node *node = fixture_new();
    (void)state;
    inner_process = reader_new(node, NULL);
    hand_all_layouts(reader_new(node, run_inner_handler), outer_buffer);
    fixture_free(node);
}

static void two_nodes_share_a_thread(void **state) {
    struct hm_node *first = fixture_new(), *second = fixture_new();
    (void)state;
    inner_process = reader_new(second, NULL);
    hand_all_layouts(reader_new(first, run_inner_handler), outer_buffer);
    hand_all_layouts(inner_process, outer_buffer);
    fixture_free(second);
    fixture_base = first->base;
    fixture_free(first);
}

static atomic_uint jobs_run, jobs_right;
static unsigned jobs_done;

static void job_read(void *message) {
    jobs_right += map_is_read_right(*(hm_term *)message) && buffer_can_be_reused(inner_buffer);
    jobs_run++;
}

static enum hm_verdict job_done(hm_process *self, void *message) {
    (void)self, (void)message;
    jobs_done++;
    return HM_CONTINUE;
}

static void read_beside_a_job(hm_process *self, hm_term message) {
    unsigned before = jobs_run;
    assert_int_equal(hm_work(self, job_read, job_done, &message), HM_OK);
    for (; jobs_run == before; sched_yield())
        assert_true(map_is_read_right(message));
}

static void a_job_reads_the_message_of_a_running_handler(void **state) {
    struct hm_node *node = fixture_new();
    (void)state;
    hand_all_layouts(reader_new(node, read_beside_a_job), outer_buffer);
    while (jobs_done < LAYOUTS)
        event_base_loop(fixture_base, EVLOOP_ONCE);
    assert_int_equal(jobs_right, LAYOUTS);
    pool_free(node->pool);
    fixture_free(node);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(buffers_are_reused_in_and_between_handlers),
        cmocka_unit_test(a_handler_runs_inside_another),
        cmocka_unit_test(two_nodes_share_a_thread),
        cmocka_unit_test(a_job_reads_the_message_of_a_running_handler),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
