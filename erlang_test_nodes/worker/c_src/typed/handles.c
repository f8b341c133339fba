/* Handles for worker_typed_SUITE. The worker records how many boxes exist, and which were freed last. */
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "box.h"

enum { REMEMBERED = 16 };

static int alive, freed[REMEMBERED];
static size_t freed_count;

struct box *box_new(int value, struct box *parent) {
    struct box *box = calloc(1, sizeof *box);
    if (!box)
        abort();
    box->value = value;
    box->parent = parent;
    alive++;
    return box;
}

void box_free(struct box *box) {
    if (freed_count < REMEMBERED)
        freed[freed_count++] = box->value;
    alive--;
    free(box);
}

static void interrupt(struct box *box) {
    box->is_interrupted = true;
}

HM_CANCEL(box, interrupt)
HM_HANDLE(label, int, HM_BORROWED)
HM_LIST(boxes, box)
HM_LIST(values, int)
HM_TUPLE(weighed, (box, box), (double, weight), (binary, padding))

HM_DEF(int, alive) { return alive; }
HM_DEF(values, freed) { return (struct values){freed, freed_count}; }

HM_DEF(box, new, (int, value)) { return box_new(value, NULL); }
HM_DEF(box, large, (size, bytes)) {
    struct box *box = realloc(box_new(0, NULL), sizeof *box + bytes);
    if (!box)
        abort();
    memset(box + 1, 1, bytes);
    return box;
}
HM_DEF(box, child, (box, parent), (int, value)) { return box_new(value, parent); }
HM_DEF(box, parent, (box, box)) { return box->parent; }
HM_DEF(label, label, (box, box)) { return &box->value; }
HM_DEF(int, value, (box, box)) { return box->value; }
HM_DEF(int, worker, (box, box)) { return box ? getpid() : 0; }

HM_DEF(box, clone, (box, box)) {
    hm_detach();
    return box_new(box->value, NULL);
}

HM_DEF(void, consume, (box, box)) {
    hm_disown(box);
    box_free(box);
}

HM_DEF(box, replace, (box, old), (boxes, others)) {
    int value = old->value + (int)others.count;
    hm_disown(old);
    box_free(old);
    return box_new(value, NULL);
}

HM_DEF(box, sum, (boxes, parts)) {
    int sum = 0;
    for (size_t i = 0; i < parts.count; i++)
        sum += parts.at[i]->value;
    return box_new(sum, NULL);
}

HM_DEF(boxes, many, (size, count)) {
    struct boxes boxes = {hm_scratch(count * sizeof(struct box *)), count};
    for (size_t i = 0; boxes.at && i < count; i++)
        boxes.at[i] = box_new((int)i, NULL);
    return boxes;
}

HM_DEF_OK(box, broken) {
    hm_fail("it is broken");
    return box_new(0, NULL);
}

/* If padding is 0, the weight in the result is NaN. */
HM_DEF(weighed, weighed, (size, padding)) {
    char *bytes = hm_scratch(padding);
    return (struct weighed){box_new(0, NULL), padding ? 1 : NAN, {bytes ? memset(bytes, 0, padding) : NULL, padding}};
}

/* Returns only when the box's parent is interrupted, or the box itself if it has no parent. */
HM_DEF(void, wait, (box, box), (pid, told)) {
    struct box *root = box->parent ? box->parent : box;
    root->is_interrupted = false;
    hm_sendf(hm_current_call()->self, hm_to_pid(told), "waiting");
    while (!root->is_interrupted)
        usleep(1000);
}
