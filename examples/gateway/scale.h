/*
 * The driver of a scale on a serial port. It stands for your device library: it blocks, knows nothing of Hermod, and is for one thread at a time.
 *
 * The scale's protocol has one message on each line:
 *
 *     W 1250 S           from the scale, at any time: the weight in grams, and S (stable) or M (moving)
 *     7 TARE             to the scale: a request, which begins with its number
 *     8 ALARM 500 1      the same: a limit in grams, and whether to beep
 *     OK 7, ERR 8        from the scale: the answers
 */
#ifndef SCALE_H
#define SCALE_H

#include <stdbool.h>
#include <stddef.h>

enum scale_result { SCALE_OK, SCALE_REFUSED, SCALE_TIMEOUT, SCALE_UNPLUGGED };

/* Runs inside scale_read and scale_request, on the caller's thread. */
typedef void scale_on_weight(void *arg, int grams, bool stable);

struct scale {
    int fd;
    scale_on_weight *on_weight;
    void *arg;
    int request_number;
    enum scale_result answer; /* SCALE_TIMEOUT until the last request is answered */
    char line[64];
    size_t line_bytes; /* sizeof line while an overlong line is skipped */
};

/* Does not block. Returns false, with errno set, if the port cannot be opened. EBUSY means that another program has locked it. */
bool scale_open(struct scale *scale, const char *path, scale_on_weight *on_weight, void *arg);
void scale_close(struct scale *scale);

/* Handles input that has arrived, and does not block. Returns false if the scale is unplugged. */
bool scale_read(struct scale *scale);

/* Sends a command, and blocks until the scale answers. */
enum scale_result scale_request(struct scale *scale, const char *command, int timeout_ms);

#endif
