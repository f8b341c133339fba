#include "nif/link.h"

#include <pthread.h>
#include <sys/socket.h>
#include <unistd.h>

enum { PASS_THROUGH = 112 };

static atomic_int link_fd = -1;

static struct {
    pthread_mutex_t lock;
    uint64_t offset;
    _Atomic uint64_t ordered_offset;
} output = {.lock = PTHREAD_MUTEX_INITIALIZER};

static struct {
    pthread_mutex_t lock;
    pthread_cond_t advanced;
    _Atomic uint64_t offset;
} handled = {.lock = PTHREAD_MUTEX_INITIALIZER, .advanced = PTHREAD_COND_INITIALIZER};

void link_open(int fd) {
    link_fd = fd;
}

bool link_shut_down(void) {
    int fd = link_fd;
    if (fd >= 0)
        shutdown(fd, SHUT_RDWR);
    return fd >= 0;
}

void link_reset(void) {
    pthread_mutex_lock(&output.lock);
    close(atomic_exchange(&link_fd, -1));
    output.offset = 0;
    output.ordered_offset = 0;
    handled.offset = 0;
    pthread_mutex_unlock(&output.lock);
}

/* ---- output ---- */

static void output_write(enum link_operation operation, uint64_t id, struct out_frame *payload, bool is_ordered) {
    struct term_encoder encoder = {0};
    ErlNifEnv env = {0};
    size_t count;
    term_encoder_put(&encoder, &(uint8_t){PASS_THROUGH}, 1);
    term_encode(&encoder, enif_make_tuple(&env, 2, enif_make_int(&env, operation), enif_make_uint64(&env, id)));
    enif_clear_env(&env);
    const struct iovec *head = term_encoder_parts(&encoder, &count);
    pthread_mutex_lock(&output.lock);
    output.offset += out_frame_write(payload, link_fd, bytes_of(head->iov_base, head->iov_len));
    if (is_ordered)
        output.ordered_offset = output.offset;
    pthread_mutex_unlock(&output.lock);
    term_encoder_fini(&encoder);
}

void link_write(enum link_operation operation, uint64_t id, struct out_frame *payload) {
    output_write(operation, id, payload, false);
}

void link_write_ordered(uint64_t id, struct out_frame *payload) {
    output_write(LINK_QUESTION, id, payload, true);
}

uint64_t link_ordered_offset(void) {
    return output.ordered_offset;
}

/* ---- input ---- */

void link_read_all(void (*handle)(struct in_frame *frame)) {
    struct frame_input input;
    struct in_frame frame;
    frame_input_init(&input, link_fd);
    while (in_frame_read(&frame, &input, NULL)) {
        size_t size = FRAME_LENGTH_BYTES + reader_left(&frame.rest);
        handle(&frame);
        in_frame_fini(&frame);
        pthread_mutex_lock(&handled.lock);
        handled.offset += size;
        pthread_mutex_unlock(&handled.lock);
        pthread_cond_broadcast(&handled.advanced);
    }
}

void link_await(uint64_t offset) {
    if (handled.offset >= offset)
        return;
    pthread_mutex_lock(&handled.lock);
    while (handled.offset < offset)
        pthread_cond_wait(&handled.advanced, &handled.lock);
    pthread_mutex_unlock(&handled.lock);
}
