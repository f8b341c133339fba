#include "dist/flow/room.h"

enum { LATELY = 512 * 1024 }; /* work: two helpings */

void room_take(struct room *room, size_t size) {
    size_t work = size + ROOM_MESSAGE;
    room->helping -= work < room->helping ? work : room->helping;
    room->messages++;
}

void room_wrote(struct room *room, size_t size) {
    room->bytes += size;
    while (room->bytes + room->messages * ROOM_MESSAGE > LATELY) {
        room->bytes /= 2;
        room->messages /= 2;
    }
}

size_t room_work(const struct room *room, size_t bytes) {
    return room->bytes ? bytes + (size_t)((double)bytes * (double)(room->messages * ROOM_MESSAGE) / (double)room->bytes) : bytes;
}
