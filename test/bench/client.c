/* Calls erlang:abs/1 for a while, and prints the calls per second: client ei|hermod NODE COOKIE THREADS MILLISECONDS. All threads share one connection. */
#include <ei.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include <hermod/client.h>

enum { MAX_THREADS = 64, WARM_UP_MS = 50 };

static hm_client *client;
static ei_cnode node;
static int connection;
static pthread_mutex_t connection_lock = PTHREAD_MUTEX_INITIALIZER;
static atomic_long calls;
static atomic_bool is_over;

static bool call_with_ei(long number) {
    char module[] = "erlang", function[] = "abs";
    ei_x_buff arguments, result;
    int index = 0;
    long value = -1;
    ei_x_new(&arguments);
    ei_x_new(&result);
    ei_x_encode_list_header(&arguments, 1);
    ei_x_encode_long(&arguments, -number);
    ei_x_encode_empty_list(&arguments);
    pthread_mutex_lock(&connection_lock);
    int status = ei_rpc(&node, connection, module, function, arguments.buff, arguments.index, &result);
    pthread_mutex_unlock(&connection_lock);
    bool is_right = status >= 0 && ei_decode_long(result.buff, &index, &value) == 0 && value == number;
    ei_x_free(&arguments);
    ei_x_free(&result);
    return is_right;
}

static bool call_with_hermod(long number) {
    hm_term answer;
    int64_t value;
    bool is_right = hm_client_rpc(client, 5000, &answer, "erlang", "abs", "[~i]", -number) == HM_OK && hm_get_int64(answer, &value) && value == number;
    hm_term_free(answer);
    return is_right;
}

static void *keep_calling(void *arg) {
    for (long number = 0; !is_over; number++, calls++) {
        if (!(client ? call_with_hermod(number) : call_with_ei(number))) {
            fprintf(stderr, "a call failed. %s\n", hm_client_why());
            exit(1);
        }
    }
    return arg;
}

static bool connect_with(const char *library, char *peer, const char *cookie) {
    struct hm_options options = HM_OPTIONS_INIT;
    options.cookie = cookie;
    if (strcmp(library, "hermod") == 0)
        return hm_client_open(peer, &options, &client) == HM_OK;
    if (ei_init() != 0 || ei_connect_init(&node, "bench_ei_client", cookie, 1) < 0)
        return false;
    connection = ei_connect(&node, peer);
    return connection >= 0;
}

/* Returns the time afterwards, in seconds. */
static double sleep_ms(long ms) {
    struct timespec time = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};
    nanosleep(&time, NULL);
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

int main(int argc, char **argv) {
    pthread_t threads[MAX_THREADS];
    long count = argc == 6 ? strtol(argv[4], NULL, 10) : 0;
    if (count < 1 || count > MAX_THREADS || !connect_with(argv[1], argv[2], argv[3])) {
        fprintf(stderr, "wrong arguments, or no connection. %s\n", hm_client_why());
        return 1;
    }
    for (long i = 0; i < count; i++)
        if (pthread_create(&threads[i], NULL, keep_calling, NULL) != 0)
            return 1;
    double start = sleep_ms(WARM_UP_MS);
    calls = 0;
    double end = sleep_ms(strtol(argv[5], NULL, 10));
    printf("%.1f\n", (double)calls / (end - start));
    is_over = true;
    for (long i = 0; i < count; i++)
        pthread_join(threads[i], NULL);
    return hm_client_close(client) == HM_OK ? 0 : 1;
}
