/* A library with a slow set-up or a large model. */
#include <hermod/native.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { PAGE_BYTES = 4096 };

static unsigned char *model;
static size_t model_bytes;

HM_SETUP((int, delay_ms), (int, megabytes)) {
    usleep((useconds_t)delay_ms * 1000);
    model_bytes = (size_t)megabytes * 1000 * 1000;
    model = malloc(model_bytes + 1);
    if (!model)
        return hm_fail("no memory for the model");
    memset(model, 1, model_bytes);
}

HM_DEF(void, empty) {}

/* Reads every page of the model. */
HM_DEF(int64, predict) {
    int64_t sum = 0;
    for (size_t at = 0; at < model_bytes; at += PAGE_BYTES)
        sum += model[at];
    return sum;
}
