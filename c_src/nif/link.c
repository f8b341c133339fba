#include "nif/link.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "nif/fatal.h"
#include "nif/resources.h"
#include "nif/shared.h"

enum { PASS_THROUGH = 112, LENGTH_BYTES = 4, INPUT_BYTES = 64 * 1024, SEND_BUFFER_BYTES = 4 << 20, PARTS_AT_ONCE = 1024 };

/* The most bytes of resource numbers in one frame. This is less than the smallest max_result. */
enum { EXPORTS_BYTES = 960 };

static atomic_int link_fd = -1;
static pthread_mutex_t write_lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
    uint8_t bytes[INPUT_BYTES];
    size_t begin, end;
} input;

/* With a small socket buffer, a large result has to wait several times for the VM to wake up. The system may grant less than we request. */
void link_open(int fd) {
    int buffer_bytes = SEND_BUFFER_BYTES;
    setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes);
    link_fd = fd;
}

bool link_shut_down(void) {
    int fd = link_fd;
    if (fd >= 0)
        shutdown(fd, SHUT_RDWR);
    return fd >= 0;
}

/* ---- output ---- */

static void write_parts(struct iovec *parts, size_t count) {
    while (count) {
        ssize_t written = writev(link_fd, parts, count < PARTS_AT_ONCE ? (int)count : PARTS_AT_ONCE);
        if (written < 0 && errno != EINTR) {
            link_shut_down();
            return;
        }
        size_t left = written < 0 ? 0 : (size_t)written;
        for (; count && parts->iov_len <= left; parts++, count--)
            left -= parts->iov_len;
        if (count)
            *parts = (struct iovec){(char *)parts->iov_base + left, parts->iov_len - left};
    }
}

/* The numbers of the resources in a frame, one for each occurrence. */
struct exports {
    uint8_t *bytes;
    size_t size, capacity;
};

static uint64_t on_export(void *context, struct counted *resource) {
    struct exports *exports = context;
    uint64_t number = resource_export(resource);
    if (exports->size == exports->capacity) {
        exports->capacity = 2 * exports->capacity + 4 * sizeof number;
        exports->bytes = nif_reallocate(exports->bytes, exports->capacity);
    }
    set_be64(exports->bytes + exports->size, number);
    exports->size += sizeof number;
    return number;
}

/* Reserves space for the frame's length. Returns the number of bytes before the payload. */
static size_t frame_encode(struct term_encoder *encoder, enum link_operation operation, uint64_t id, ERL_NIF_TERM payload) {
    static const uint8_t head[LENGTH_BYTES + 1] = {[LENGTH_BYTES] = PASS_THROUGH};
    ErlNifEnv env = {0};
    term_encoder_put(encoder, head, sizeof head);
    term_encode(encoder, enif_make_tuple(&env, 2, enif_make_int(&env, operation), enif_make_uint64(&env, id)));
    enif_clear_env(&env);
    size_t head_size = encoder->size;
    if (!term_encode(encoder, payload) || encoder->size - LENGTH_BYTES > UINT32_MAX)
        nif_fatal("the library has made a term that is invalid, or larger than 4 GiB");
    return head_size;
}

/* The caller holds the lock. Frees the encoder's memory. */
static void frame_write(struct term_encoder *encoder) {
    size_t count;
    struct iovec *parts = term_encoder_parts(encoder, &count);
    set_be32(parts[0].iov_base, (uint32_t)(encoder->size - LENGTH_BYTES));
    write_parts(parts, count);
    term_encoder_fini(encoder);
}

/* The caller holds the lock. The VM does not read a payload that it refuses, so it needs these frames to release the payload's resources. */
static void exports_write(const struct exports *exports) {
    for (size_t at = 0; at < exports->size; at += EXPORTS_BYTES) {
        struct term_encoder encoder = {0};
        ErlNifEnv env = {0};
        ERL_NIF_TERM numbers;
        size_t size = exports->size - at < EXPORTS_BYTES ? exports->size - at : EXPORTS_BYTES;
        memcpy(enif_make_new_binary(&env, size, &numbers), exports->bytes + at, size);
        frame_encode(&encoder, LINK_QUESTION, 0, enif_make_tuple(&env, 2, enif_make_atom(&env, "exports"), numbers));
        frame_write(&encoder);
        enif_clear_env(&env);
    }
}

static void send_term(enum link_operation operation, uint64_t id, ERL_NIF_TERM payload, bool is_shared) {
    struct exports exports = {0};
    struct term_encoder encoder = {.export_resource = on_export, .context = &exports};
    size_t head_size = frame_encode(&encoder, operation, id, payload), count = 0;
    const struct iovec *parts = is_shared ? term_encoder_parts(&encoder, &count) : NULL;
    if (is_shared && shared_answer(parts, count, head_size, bytes_of(exports.bytes, exports.size))) {
        term_encoder_fini(&encoder);
    } else {
        pthread_mutex_lock(&write_lock);
        frame_write(&encoder);
        exports_write(&exports);
        pthread_mutex_unlock(&write_lock);
    }
    free(exports.bytes);
}

void link_write(enum link_operation operation, uint64_t id, ERL_NIF_TERM payload) {
    shared_interrupt();
    send_term(operation, id, payload, false);
}

void link_answer(uint64_t id, ERL_NIF_TERM payload, bool is_shared) {
    send_term(LINK_RESULT, id, payload, is_shared);
}

/* ---- input ---- */

/* Returns 0 if the VM is gone. */
static size_t read_some(uint8_t *to, size_t capacity) {
    ssize_t got;
    do
        got = read(link_fd, to, capacity < INT32_MAX ? capacity : INT32_MAX);
    while (got < 0 && errno == EINTR);
    return got < 0 ? 0 : (size_t)got;
}

/* Small frames share a system call. Large ones are read directly into their destination. */
static bool read_exactly(uint8_t *to, size_t size) {
    while (size) {
        size_t got;
        if (input.begin == input.end && size >= INPUT_BYTES) {
            got = read_some(to, size);
        } else {
            if (input.begin == input.end) {
                input.begin = 0;
                input.end = read_some(input.bytes, INPUT_BYTES);
            }
            got = input.end - input.begin < size ? input.end - input.begin : size;
            memcpy(to, input.bytes + input.begin, got);
            input.begin += got;
        }
        if (!got)
            return false;
        to += got;
        size -= got;
    }
    return true;
}

bool link_read(struct link_frame *frame) {
    uint8_t length[LENGTH_BYTES];
    if (!read_exactly(length, sizeof length))
        return false;
    size_t size = get_be32(length);
    frame->memory = counted_bytes_new(size);
    if (!frame->memory)
        nif_fatal("out of memory for a frame of %zu bytes", size);
    frame->rest = reader_of(bytes_of(frame->memory->bytes, size));
    if (read_exactly(frame->memory->bytes, size))
        return true;
    counted_release(&frame->memory->counted);
    return false;
}

static struct counted *on_handle(void *unused, uint64_t number, uint64_t *serial) {
    (void)unused;
    *serial = number;
    return resource_hold_exported(number);
}

ERL_NIF_TERM link_take_term(struct link_frame *frame, ErlNifEnv *env) {
    struct term_decoder decoder = {.find_resource = on_handle, .frame = &frame->memory->counted};
    ERL_NIF_TERM term = term_decode(env, frame->rest.at, reader_left(&frame->rest), &decoder);
    if (term == TERM_NONE)
        nif_fatal("cannot decode a term from the VM");
    reader_take(&frame->rest, decoder.used_bytes);
    return term;
}
