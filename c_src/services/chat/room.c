#include "services/chat/room.h"

#include <stdlib.h>
#include <string.h>

#include <hermod/hash.h>

enum {
    /* For one node, beyond what the node itself holds back before it calls a peer busy. */
    MAX_WAITING_BYTES = 16 << 20,
};

void chat_room_init(struct chat_room *room) {
    *room = (struct chat_room){0};
    TAILQ_INIT(&room->users);
    TAILQ_INIT(&room->places);
}

void chat_room_fini(struct chat_room *room) {
    struct chat_user *user;
    while ((user = TAILQ_FIRST(&room->users)))
        chat_room_remove(room, user);
}

struct chat_user *chat_room_find(const struct chat_room *room, const char *key, size_t size) {
    unsigned hash = (unsigned)hm_secret_hash_bytes(key, size);
    struct chat_user *user;
    HASH_FIND_BYHASHVALUE(hh, room->by_key, key, size, hash, user);
    return user;
}

/* Nodes are few beside users and what they say, so a walk is good enough. */
struct chat_place *chat_room_place(const struct chat_room *room, const hm_node_name *node) {
    struct chat_place *place;
    TAILQ_FOREACH (place, &room->places, in_room)
        if (place->node == node)
            return place;
    return NULL;
}

static struct chat_place *hold_place(struct chat_room *room, const hm_node_name *node) {
    struct chat_place *place = chat_room_place(room, node);
    if (place)
        return place;
    place = calloc(1, sizeof *place);
    if (!place)
        return NULL;
    place->node = node;
    TAILQ_INIT(&place->users);
    STAILQ_INIT(&place->waiting);
    TAILQ_INSERT_TAIL(&room->places, place, in_room);
    return place;
}

static void release_place(struct chat_room *room, struct chat_place *place) {
    if (place->user_count > 0)
        return;
    while (!STAILQ_EMPTY(&place->waiting))
        chat_place_done(place);
    TAILQ_REMOVE(&room->places, place, in_room);
    free(place);
}

struct chat_user *chat_room_add(struct chat_room *room, struct hm_text nick, struct hm_text key, enum nick_kind kind, const hm_node_name *node) {
    struct chat_user *user = malloc(sizeof *user + nick.size + 1 + key.size);
    struct chat_place *place = user ? hold_place(room, node) : NULL;
    if (!place) {
        free(user);
        return NULL;
    }
    *user = (struct chat_user){.place = place, .kind = kind, .size = nick.size, .key_size = key.size};
    memcpy(user->nick, nick.at, nick.size);
    user->nick[nick.size] = '\0';
    user->key = memcpy(user->nick + nick.size + 1, key.at, key.size);
    unsigned hash = (unsigned)hm_secret_hash_bytes(key.at, key.size);
    HASH_ADD_KEYPTR_BYHASHVALUE(hh, room->by_key, user->key, user->key_size, hash, user);
    if (!user->hh.tbl) {
        release_place(room, place);
        free(user);
        return NULL;
    }
    TAILQ_INSERT_TAIL(&room->users, user, in_room);
    TAILQ_INSERT_TAIL(&place->users, user, in_place);
    room->user_count++;
    place->user_count++;
    return user;
}

void chat_room_remove(struct chat_room *room, struct chat_user *user) {
    HASH_DELETE(hh, room->by_key, user);
    TAILQ_REMOVE(&room->users, user, in_room);
    TAILQ_REMOVE(&user->place->users, user, in_place);
    room->user_count--;
    user->place->user_count--;
    release_place(room, user->place);
    free(user);
}

char *chat_room_list(const struct chat_room *room, const char *separator, size_t *size) {
    size_t gap = strlen(separator), total = 0;
    const struct chat_user *user;
    TAILQ_FOREACH (user, &room->users, in_room)
        total += user->size + gap;
    char *list = malloc(total + 1);
    if (!list)
        return NULL;
    char *at = list;
    TAILQ_FOREACH (user, &room->users, in_room) {
        if (at != list) {
            memcpy(at, separator, gap);
            at += gap;
        }
        memcpy(at, user->nick, user->size);
        at += user->size;
    }
    *at = '\0';
    *size = (size_t)(at - list);
    return list;
}

int chat_place_wait(struct chat_place *place, hm_term message, size_t copies) {
    if (place->waiting_bytes + message.size > MAX_WAITING_BYTES)
        return HM_ELIMIT;
    struct chat_waiting *waiting = malloc(sizeof *waiting);
    if (!waiting || hm_term_copy(message, &waiting->message) != 0) {
        free(waiting);
        return HM_ENOMEM;
    }
    waiting->copies = copies;
    STAILQ_INSERT_TAIL(&place->waiting, waiting, next);
    place->waiting_bytes += message.size;
    return 0;
}

void chat_place_done(struct chat_place *place) {
    struct chat_waiting *waiting = STAILQ_FIRST(&place->waiting);
    STAILQ_REMOVE_HEAD(&place->waiting, next);
    place->waiting_bytes -= waiting->message.size;
    free((void *)waiting->message.bytes);
    free(waiting);
}
