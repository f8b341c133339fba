/*
 * A server whose threads send messages with hm_post.
 *
 *     {measure, Count}    each of four threads sends {reading, Sensor, N} to the sender, for N from 1 to Count. This ends an earlier measurement
 */
#include "sensors.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

enum { SENSORS = 4 };

struct measurement {
    hm_node *node;
    hm_pid client;
    int64_t count;
    atomic_int last_sensor;
    atomic_bool is_over;
    pthread_t threads[SENSORS];
    int thread_count;
};

/* Runs on a sensor's thread, and so uses only term.h and hm_post. */
static void *measure(void *arg) {
    struct measurement *measurement = arg;
    int64_t sensor = ++measurement->last_sensor;
    hm_build *reading = hm_build_new();
    for (int64_t n = 1; reading && n <= measurement->count && !measurement->is_over;) {
        hm_build_reset(reading);
        hm_put_format(reading, "{reading, ~i, ~i}", sensor, n);
        int error = hm_post(measurement->node, hm_to_pid(measurement->client), hm_build_term(reading));
        if (error == HM_OK)
            n++;
        else if (error == HM_ELIMIT)
            usleep(1000); /* the queue is full; a sensor that cannot wait would drop the reading */
        else
            break;
    }
    hm_build_free(reading);
    return NULL;
}

static void stop_threads(struct measurement *measurement) {
    measurement->is_over = true;
    while (measurement->thread_count > 0)
        pthread_join(measurement->threads[--measurement->thread_count], NULL);
}

static enum hm_verdict on_info(hm_process *self, hm_term message) {
    struct measurement *measurement = hm_data(self);
    int64_t count;
    if (!hm_match(message, "{measure, ~i}", &count))
        return HM_UNKNOWN;
    stop_threads(measurement);
    *measurement = (struct measurement){.node = hm_node_of(self), .client = hm_sender(self), .count = count};
    for (; measurement->thread_count < SENSORS; measurement->thread_count++)
        if (pthread_create(&measurement->threads[measurement->thread_count], NULL, measure, measurement) != 0)
            return hm_stop(self, "system_limit");
    return HM_CONTINUE;
}

static int init(hm_process *self, void *argument) {
    (void)argument;
    hm_set_data(self, calloc(1, sizeof(struct measurement)));
    return hm_data(self) ? HM_OK : HM_ENOMEM;
}

/* The threads must end before the node is freed. */
static void terminate(hm_process *self, hm_term reason) {
    (void)reason;
    stop_threads(hm_data(self));
    free(hm_data(self));
}

int hermod_load(hm_node *node, const char *argument) {
    static const struct hm_server_class sensors = {.module = "sensors", .init = init, .info = on_info, .terminate = terminate};
    (void)argument;
    return hm_server_start(node, &sensors, &(struct hm_start){.name = "sensors", .restart = true}, NULL, NULL);
}
