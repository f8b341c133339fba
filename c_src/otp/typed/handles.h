/*
 * otp/typed/handles: the objects of native code that a worker's VM has handles for.
 *
 * Each object has a number that is never used again. On the wire it is a reference of the node handle@hermod with that number.
 * hermod_handles.erl is the other end.
 *
 * An object counts how often it was sent. The VM gives that count back when no process holds the handle, so a release and a new export may cross. An
 * object is destroyed when its count is 0 and no object made from it is left. One thread, except for handles_cancel.
 */
#ifndef HM_OTP_TYPED_HANDLES_H
#define HM_OTP_TYPED_HANDLES_H

#include <hermod/codec.h>

struct handle;
struct handle_type;

/* Starts zeroed. */
struct handles {
    struct handle *by_number, *by_object;
    struct handle_type *types;
    struct handle *kept; /* while it is set, each new object gets it as one more parent (keep.c) */
    uint64_t last_number;
    uint64_t visit;
};

/* Destroys all objects, children before their parents. */
void handles_fini(struct handles *handles);

/* Returns false if allocation fails. */
bool handles_set_cancel(struct handles *handles, const struct hm_codec *codec, void (*cancel)(void *object));

/* Returns the number in a handle's term, or 0 for any other term. */
uint64_t handle_number_in(hm_term term);
/* Returns NULL if the handle is closed. */
struct handle *handles_find(const struct handles *handles, uint64_t number);
/* Returns NULL if the object has no handle of this type. */
struct handle *handles_find_object(struct handles *handles, const struct hm_codec *codec, const void *object);

void *handle_object(const struct handle *handle);
const char *handle_type_name(const struct handle *handle);
bool handle_has_type(const struct handle *handle, const struct hm_codec *codec);

/* Takes ownership of the object. `parent` may be NULL. If allocation fails, destroys the object and returns NULL. The caller must export or hold it next. */
struct handle *handles_add(struct handles *handles, const struct hm_codec *codec, void *object, struct handle *parent);
/* Adds a parent that represents several parents, so that many children need only one link each. Its count is 1. Returns NULL if allocation fails. */
struct handle *handles_add_group(struct handles *handles, struct handle *const parents[], size_t count);
/* Like handles_add_group, but a handle that will be closed with a disowned one is replaced by its parents.
 * Must not run during handles_cancel. */
struct handle *handles_add_survivors(struct handles *handles, struct handle *const start[], size_t count);
uint64_t handle_number(const struct handle *handle);

/* Writes the handle's term, and counts one export. */
void handle_export(struct handle *handle, hm_build *build);
/* Counts one export without writing a term. */
void handle_hold(struct handle *handle);
/* Subtracts `count` exports. Does nothing for a closed handle. */
void handles_release(struct handles *handles, uint64_t number, uint64_t count);
/* Destroys the objects that were made from this one, and then this one. */
void handles_close(struct handles *handles, struct handle *handle);
/* Forgets the object, so that it is neither destroyed nor cancelled. The handle still has to be closed. Must not run during handles_cancel. */
void handles_disown(struct handles *handles, struct handle *handle);
bool handle_is_disowned(const struct handle *handle);

/* Calls HM_CANCEL for these handles and their ancestors. Any thread, while no handle is released or closed. */
void handles_cancel(struct handles *handles, struct handle *const start[], size_t count);

#endif
