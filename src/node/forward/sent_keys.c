#include "node/forward/sent_keys.h"
#include "node/peer/frame_iter.h"
#include "proto/key_namespace.h"

#include <stdlib.h>

#define KEYS_MAX 32U /* of one client; 16 KiB */

struct sent_keys {
    unsigned count;
    struct sent_key {
        char stored[KEY_MAX], bytes[KEY_MAX];
        uint8_t len;
    } key[KEYS_MAX];
};

static const struct sent_key *
key_find(const struct sent_keys *all, struct slice stored)
{
    for (unsigned i = 0; all && stored.len == KEY_MAX && i < all->count; i++) {
        if (memcmp(all->key[i].stored, stored.ptr, KEY_MAX) == 0) {
            return &all->key[i];
        }
    }
    return NULL;
}

enum sent_keys_result
sent_keys_add(struct client *d, struct slice stored, struct slice sent)
{
    if (key_find(d->sent_keys, stored)) {
        return SENT_KEYS_ADDED;
    }
    if (!d->sent_keys && (d->sent_keys = calloc(1, sizeof *d->sent_keys)) == NULL) {
        return SENT_KEYS_NO_MEMORY;
    }
    if (d->sent_keys->count == KEYS_MAX) {
        return SENT_KEYS_FULL;
    }
    struct sent_key *key = &d->sent_keys->key[d->sent_keys->count++];

    memcpy(key->stored, stored.ptr, stored.len);
    memcpy(key->bytes, sent.ptr, sent.len);
    key->len = (uint8_t)sent.len;
    return SENT_KEYS_ADDED;
}

void
sent_keys_trim(struct client *d)
{
    if (d->sent_keys && !client_find_deferred(d, DEFERRED_FORWARD)) {
        d->sent_keys->count = 0;
    }
}

/* The key for auto discovery has no prefix. */
static struct slice
key_as_sent(const struct client *d, struct slice stored)
{
    const struct sent_key *key = key_find(d->sent_keys, stored);

    if (key) {
        return slice_of(key->bytes, key->len);
    }
    return slice_is(stored, COMMAND_CLUSTER_KEY)
               ? stored
               : key_namespace_strip(d->worker->key_prefix, stored);
}

const struct command *
sent_keys_copy(const struct client *d, const struct command *c, struct command *room)
{
    memcpy(room, c, offsetof(struct command, key_room));
    room->key = key_as_sent(d, c->key);
    return room;
}

struct slice
sent_keys_restore(struct outcomes_cursor *k, const struct request *r, unsigned i,
                  struct slice reply)
{
    const struct client *d = r->deferred.client;
    struct frame_iter_walk walk;

    for (const struct request *j = r->joiners; j && !d; j = j->join_next) {
        d = j->join_index == i ? j->deferred.client : NULL;
    }
    outcomes_decode(k, i, &walk);
    if (!d || !key_namespace_is_echoed(&walk.c)) {
        return reply;
    }
    /* The bytes are in the worker's buffer for links, and no queue has borrowed them yet. */
    return slice_from(reply, key_namespace_restore(&walk.c, key_as_sent(d, walk.c.key),
                                                   (char *)(uintptr_t)reply.ptr, reply.len));
}
