/* I/O vectors and I/O queues. ErlNifIOVec.ref_bins has the struct counted of each part, or NULL for bytes in an arena. */
#include <limits.h>

#include "nif/terms/private.h"

/* ErlNifIOVec.flags: what enif_free_iovec has to release. */
enum { IOVEC_OWNS_PARTS = 1, IOVEC_OWNS_ITSELF = 2 };

/* The queued parts range from `head` up to, but not including, `tail`. No part is empty. */
struct erts_io_queue {
    SysIOVec *parts;
    struct counted **owners;
    size_t head, tail, capacity;
    size_t size;
};

/* Returns a reference that keeps the part alive. A part without an owner is copied first. */
static struct counted *part_hold(SysIOVec *part, struct counted *owner) {
    if (owner)
        return counted_hold(owner);
    struct counted_bytes *copy = counted_bytes_require(part->iov_len);
    part->iov_base = memcpy(copy->bytes, part->iov_base, part->iov_len);
    return &copy->counted;
}

/* ---- vectors ---- */

static void *iovec_allocate(ErlNifEnv *env, size_t size) {
    return env ? env_allocate(env, size) : nif_allocate(size);
}

int enif_inspect_iovec(ErlNifEnv *env, size_t max_length, ERL_NIF_TERM iovec_term, ERL_NIF_TERM *tail, ErlNifIOVec **iovec) {
    size_t length = 0;
    ERL_NIF_TERM rest = iovec_term;
    if (max_length == 0) /* the VM checks the limit only after an element */
        max_length = 1;
    for (; tag_of(rest) == TAG_CELL && length < max_length && length < INT_MAX; rest = cell_of(rest)->tail, length++)
        if (!enif_is_binary(env, cell_of(rest)->head))
            return false;
    if (!enif_is_list(env, rest))
        return false;

    ErlNifIOVec *vector = *iovec ? *iovec : iovec_allocate(env, sizeof *vector);
    bool is_small = length <= ERL_NIF_IOVEC_SIZE;
    vector->flags = env ? 0 : IOVEC_OWNS_PARTS | (*iovec ? 0 : IOVEC_OWNS_ITSELF);
    vector->iov = is_small ? vector->small_iov : iovec_allocate(env, length * sizeof *vector->iov);
    vector->ref_bins = is_small ? vector->small_ref_bin : iovec_allocate(env, length * sizeof *vector->ref_bins);
    vector->iovcnt = 0;
    vector->size = 0;
    for (ERL_NIF_TERM list = iovec_term; list != rest; list = cell_of(list)->tail) {
        const struct bitstring *binary = bitstring_of(cell_of(list)->head);
        if (binary->size == 0)
            continue;
        SysIOVec *part = &vector->iov[vector->iovcnt];
        *part = (SysIOVec){.iov_base = binary->bytes, .iov_len = binary->size};
        vector->ref_bins[vector->iovcnt++] = env ? binary->owner : part_hold(part, binary->owner);
        vector->size += binary->size;
    }
    *tail = rest;
    *iovec = vector;
    return true;
}

void enif_free_iovec(ErlNifIOVec *iov) {
    if (!(iov->flags & IOVEC_OWNS_PARTS))
        return;
    for (int i = 0; i < iov->iovcnt; i++)
        counted_release(iov->ref_bins[i]);
    if (iov->ref_bins != iov->small_ref_bin) {
        free(iov->iov);
        free(iov->ref_bins);
    }
    if (iov->flags & IOVEC_OWNS_ITSELF)
        free(iov);
}

/* ---- queues ---- */

ErlNifIOQueue *enif_ioq_create(ErlNifIOQueueOpts opts) {
    return opts == ERL_NIF_IOQ_NORMAL ? calloc(1, sizeof(ErlNifIOQueue)) : NULL;
}

void enif_ioq_destroy(ErlNifIOQueue *q) {
    enif_ioq_deq(q, q->size, NULL);
    free(q->parts);
    free(q->owners);
    free(q);
}

static void ioq_make_room(ErlNifIOQueue *q) {
    if (q->head > q->capacity / 2) {
        q->tail -= q->head;
        memmove(q->parts, q->parts + q->head, q->tail * sizeof *q->parts);
        memmove(q->owners, q->owners + q->head, q->tail * sizeof *q->owners);
        q->head = 0;
    } else {
        q->capacity = q->capacity ? 2 * q->capacity : ERL_NIF_IOVEC_SIZE;
        q->parts = nif_reallocate(q->parts, q->capacity * sizeof *q->parts);
        q->owners = nif_reallocate(q->owners, q->capacity * sizeof *q->owners);
    }
}

/* Appends what follows the first `skip` bytes of the part. Returns how many bytes are left to skip. */
static size_t ioq_append(ErlNifIOQueue *q, SysIOVec part, struct counted *owner, size_t skip) {
    if (skip >= part.iov_len)
        return skip - part.iov_len;
    if (q->tail == q->capacity)
        ioq_make_room(q);
    part = (SysIOVec){.iov_base = (char *)part.iov_base + skip, .iov_len = part.iov_len - skip};
    q->owners[q->tail] = part_hold(&part, owner);
    q->parts[q->tail++] = part;
    q->size += part.iov_len;
    return 0;
}

int enif_ioq_enq_binary(ErlNifIOQueue *q, ErlNifBinary *bin, size_t skip) {
    size_t beyond_end = ioq_append(q, (SysIOVec){.iov_base = bin->data, .iov_len = bin->size}, bin->ref_bin, skip);
    enif_release_binary(bin);
    return beyond_end == 0;
}

int enif_ioq_enqv(ErlNifIOQueue *q, ErlNifIOVec *iov, size_t skip) {
    for (int i = 0; i < iov->iovcnt; i++)
        skip = ioq_append(q, iov->iov[i], iov->ref_bins ? iov->ref_bins[i] : NULL, skip);
    return skip == 0;
}

size_t enif_ioq_size(ErlNifIOQueue *q) {
    return q->size;
}

int enif_ioq_deq(ErlNifIOQueue *q, size_t count, size_t *size) {
    if (count > q->size)
        return false;
    q->size -= count;
    while (count > 0) {
        SysIOVec *part = &q->parts[q->head];
        size_t taken = count < part->iov_len ? count : part->iov_len;
        part->iov_base = (char *)part->iov_base + taken;
        part->iov_len -= taken;
        count -= taken;
        if (part->iov_len == 0)
            counted_release(q->owners[q->head++]);
    }
    if (size)
        *size = q->size;
    return true;
}

SysIOVec *enif_ioq_peek(ErlNifIOQueue *q, int *iovlen) {
    *iovlen = (int)(q->tail - q->head);
    return q->size ? &q->parts[q->head] : NULL;
}

int enif_ioq_peek_head(ErlNifEnv *env, ErlNifIOQueue *q, size_t *size, ERL_NIF_TERM *head) {
    if (q->size == 0)
        return false;
    const SysIOVec *part = &q->parts[q->head];
    if (size)
        *size = part->iov_len;
    if (head)
        *head = binary_share(env, q->owners[q->head], part->iov_base, part->iov_len);
    return true;
}
