/* The object behind the handles of worker_typed_SUITE. */
#ifndef BOX_H
#define BOX_H

#include <hermod/native.h>
#include <stdatomic.h>

struct box {
    int value;
    struct box *parent;
    atomic_bool is_interrupted;
};

struct box *box_new(int value, struct box *parent);
void box_free(struct box *box);

HM_HANDLE(box, struct box, box_free)

#endif
