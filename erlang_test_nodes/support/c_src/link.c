/*
 * Joins hosts by slow lines: link DELAY_MS,KBITS,LOSS_PERCENT,BUFFER_MS...
 *
 * Argument N makes the tun device hN, for the host whose IPv4 address ends in N. It describes each direction of that host's line. A rate of 0 has no limit.
 * A packet crosses the sender's line, and then the receiver's. The program exits when a device is removed. It needs no netem in the kernel.
 */
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/queue.h>
#include <time.h>
#include <unistd.h>

enum { MAX_HOSTS = 8, MTU_BYTES = 1500, RECEIVER_OFFSET = 19, IDLE_MS = 999 };

struct packet {
    STAILQ_ENTRY(packet) link;
    double due_ms;
    ssize_t size;
    unsigned char bytes[MTU_BYTES];
};

struct line {
    double delay_ms, kbits, loss_percent, buffer_ms;
    double busy_until_ms;
    STAILQ_HEAD(, packet) packets;
};

static struct line outgoing[MAX_HOSTS], incoming[MAX_HOSTS];
static struct pollfd devices[MAX_HOSTS];
static int host_count;

static double now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6;
}

static void line_init(struct line *line, char *text) {
    double *fields[] = {&line->delay_ms, &line->kbits, &line->loss_percent, &line->buffer_ms};
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++)
        *fields[i] = strtod(text + (*text == ','), &text);
    STAILQ_INIT(&line->packets);
}

/* Takes the packet. */
static void line_put(struct line *line, struct packet *packet) {
    static unsigned short seed[3] = {1, 2, 3};
    double start_ms = line->busy_until_ms > packet->due_ms ? line->busy_until_ms : packet->due_ms;
    bool is_full = line->kbits > 0 && start_ms - packet->due_ms > line->buffer_ms;
    if (is_full || erand48(seed) * 100 < line->loss_percent) {
        free(packet);
        return;
    }
    line->busy_until_ms = start_ms + (line->kbits > 0 ? (double)packet->size * 8 / line->kbits : 0);
    packet->due_ms = line->busy_until_ms + line->delay_ms;
    STAILQ_INSERT_TAIL(&line->packets, packet, link);
}

/* Returns a packet that is due. Otherwise it lowers *wait_ms to the time until the next one. */
static struct packet *line_take(struct line *line, double *wait_ms) {
    struct packet *packet = STAILQ_FIRST(&line->packets);
    if (!packet)
        return NULL;
    double left_ms = packet->due_ms - now_ms();
    if (left_ms > 0) {
        *wait_ms = left_ms < *wait_ms ? left_ms : *wait_ms;
        return NULL;
    }
    STAILQ_REMOVE_HEAD(&line->packets, link);
    return packet;
}

static bool host_open(int host, char *text) {
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
    snprintf(request.ifr_name, IFNAMSIZ, "h%d", host + 1);
    line_init(&outgoing[host], text);
    line_init(&incoming[host], text);
    devices[host] = (struct pollfd){.fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK), .events = POLLIN};
    return devices[host].fd >= 0 && ioctl(devices[host].fd, TUNSETIFF, &request) == 0;
}

static void host_read(int host) {
    struct packet *packet;
    while ((packet = malloc(sizeof *packet)) && (packet->size = read(devices[host].fd, packet->bytes, sizeof packet->bytes)) > RECEIVER_OFFSET) {
        packet->due_ms = now_ms();
        line_put(&outgoing[host], packet);
    }
    free(packet);
}

static void packet_route(struct packet *packet) {
    int receiver = packet->bytes[0] >> 4 == 4 ? packet->bytes[RECEIVER_OFFSET] : 0;
    if (receiver >= 1 && receiver <= host_count)
        line_put(&incoming[receiver - 1], packet);
    else
        free(packet);
}

/* Returns the time until the next packet is due. */
static double packets_move(void) {
    double wait_ms = IDLE_MS;
    struct packet *packet;
    for (int host = 0; host < host_count; host++)
        while ((packet = line_take(&outgoing[host], &wait_ms)))
            packet_route(packet);
    for (int host = 0; host < host_count; host++)
        while ((packet = line_take(&incoming[host], &wait_ms))) {
            (void)!write(devices[host].fd, packet->bytes, (size_t)packet->size); /* a failure is one more loss */
            free(packet);
        }
    return wait_ms;
}

int main(int argc, char **argv) {
    host_count = argc - 1;
    if (host_count > MAX_HOSTS)
        return 2;
    for (int host = 0; host < host_count; host++)
        if (!host_open(host, argv[host + 1])) {
            perror("/dev/net/tun");
            return 1;
        }
    for (;;) {
        ppoll(devices, (nfds_t)host_count, &(struct timespec){.tv_nsec = (long)(packets_move() * 1e6)}, NULL);
        for (int host = 0; host < host_count; host++) {
            if (devices[host].revents & POLLERR)
                return 0;
            if (devices[host].revents)
                host_read(host);
        }
    }
}
