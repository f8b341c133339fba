#include "nif/frames.h"

#include <errno.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include "nif/fatal.h"

enum { FRONT_BYTES = FRAME_LENGTH_BYTES + FRAME_HEAD_MAX_BYTES, PARTS_AT_ONCE = 1024 };

/* ---- input ---- */

void frame_input_init(struct frame_input *input, int fd) {
    input->fd = fd;
    input->begin = input->end = 0;
}

static ssize_t receive_some(int fd, uint8_t *to, size_t capacity, int flags) {
    ssize_t got;
    do
        got = recv(fd, to, capacity < INT32_MAX ? capacity : INT32_MAX, flags);
    while (got < 0 && errno == EINTR);
    return got;
}

/* Reads if the buffer is empty. Returns the number of bytes in it, or -1 and errno. */
static ssize_t input_fill(struct frame_input *input, int flags) {
    if (input->begin < input->end)
        return (ssize_t)(input->end - input->begin);
    ssize_t got = receive_some(input->fd, input->bytes, sizeof input->bytes, flags);
    input->begin = 0;
    input->end = got < 0 ? 0 : (size_t)got;
    return got;
}

bool frame_input_poll(struct frame_input *input) {
    return input_fill(input, MSG_DONTWAIT) >= 0 || errno != EAGAIN;
}

/* A small frame takes one system call. A large one is read directly into its destination. */
static bool input_take(struct frame_input *input, uint8_t *to, size_t size) {
    while (size) {
        bool is_direct = input->begin == input->end && size >= sizeof input->bytes;
        ssize_t got = is_direct ? receive_some(input->fd, to, size, 0) : input_fill(input, 0);
        if (got <= 0)
            return false;
        size_t taken = (size_t)got < size ? (size_t)got : size;
        if (!is_direct) {
            memcpy(to, input->bytes + input->begin, taken);
            input->begin += taken;
        }
        to += taken;
        size -= taken;
    }
    return true;
}

bool in_frame_read(struct in_frame *frame, struct frame_input *input, size_t (*place)(uint8_t first)) {
    uint8_t length[FRAME_LENGTH_BYTES];
    if (!input_take(input, length, sizeof length))
        return false;
    size_t size = get_be32(length);
    size_t padding = place && size && input_fill(input, 0) > 0 ? place(input->bytes[input->begin]) : 0;
    frame->memory = size <= SIZE_MAX - padding ? counted_bytes_new(padding + size) : NULL;
    if (!frame->memory)
        nif_fatal("out of memory for a frame of %zu bytes", size);
    frame->rest = reader_of(bytes_of(frame->memory->bytes + padding, size));
    if (input_take(input, frame->memory->bytes + padding, size))
        return true;
    in_frame_fini(frame);
    return false;
}

static struct counted *on_handle(void *unused, uint64_t number, uint64_t *serial) {
    (void)unused;
    *serial = number;
    return exports_hold(number);
}

ERL_NIF_TERM in_frame_take_term(struct in_frame *frame, ErlNifEnv *env) {
    struct term_decoder decoder = {.find_resource = on_handle, .frame = &frame->memory->counted};
    ERL_NIF_TERM term = term_decode(env, frame->rest.at, reader_left(&frame->rest), &decoder);
    if (term == TERM_NONE)
        nif_fatal("cannot decode a term from the VM");
    reader_take(&frame->rest, decoder.used_bytes);
    return term;
}

void in_frame_fini(struct in_frame *frame) {
    counted_release(&frame->memory->counted);
}

/* ---- output ---- */

static uint64_t on_export(void *list, struct counted *resource) {
    return exports_add(list, resource);
}

struct exports out_frame_init(struct out_frame *frame, ERL_NIF_TERM term) {
    static const uint8_t front[FRONT_BYTES];
    struct exports exports = {0};
    frame->encoder = (struct term_encoder){.export_resource = on_export, .context = &exports};
    term_encoder_put(&frame->encoder, front, sizeof front);
    if (!term_encode(&frame->encoder, term) || frame->encoder.size - FRAME_LENGTH_BYTES > UINT32_MAX)
        nif_fatal("the library has made a term that is invalid, or larger than 4 GiB");
    frame->encoder.context = NULL;
    return exports;
}

/* The library may have changed the handler of SIGPIPE. */
static bool send_parts(int fd, struct iovec *parts, size_t count) {
    while (count) {
        struct msghdr message = {.msg_iov = parts, .msg_iovlen = count < PARTS_AT_ONCE ? count : PARTS_AT_ONCE};
        ssize_t written = sendmsg(fd, &message, MSG_NOSIGNAL);
        if (written < 0 && errno != EINTR)
            return false;
        size_t left = written < 0 ? 0 : (size_t)written;
        for (; count && parts->iov_len <= left; parts++, count--)
            left -= parts->iov_len;
        if (count)
            *parts = (struct iovec){(char *)parts->iov_base + left, parts->iov_len - left};
    }
    return true;
}

size_t out_frame_write(struct out_frame *frame, int fd, struct bytes head) {
    size_t count, unused = FRAME_HEAD_MAX_BYTES - head.size, size = frame->encoder.size - unused;
    struct iovec *parts = term_encoder_parts(&frame->encoder, &count);
    uint8_t *start = (uint8_t *)parts[0].iov_base + unused;
    set_be32(start, (uint32_t)(size - FRAME_LENGTH_BYTES));
    memcpy(start + FRAME_LENGTH_BYTES, head.at, head.size);
    parts[0] = (struct iovec){start, parts[0].iov_len - unused};
    if (!send_parts(fd, parts, count))
        shutdown(fd, SHUT_RDWR);
    term_encoder_fini(&frame->encoder);
    return size;
}
