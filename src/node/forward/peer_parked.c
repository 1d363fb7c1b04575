#include "node/forward/peer_parked.h"
#include "node/core/blocked.h"
#include "node/flash/flash_admit.h"
#include "store/store_flash.h"
#include <assert.h>
#include <stddef.h>
#include <string.h>

#define PARKED_MAX (1u << 20) /* bytes; beyond that the link waits */

/* Returns the link to the first command on that key from `at` on, or to the end of the bucket. */
static struct peer_parked_command **
key_find(struct peer_parked_command **at, uint64_t hash)
{
    while (*at != NULL && (*at)->read.hash != hash) {
        at = &(*at)->next;
    }
    return at;
}

static struct peer_parked_command **
key_first(struct peer_parked *list, uint64_t hash)
{
    return key_find(&list->bucket[hash % PEER_PARKED_BUCKETS], hash);
}

static void
ready_add(struct peer_parked_command *p, bool is_late)
{
    struct peer_parked *list = p->list;

    p->state = is_late ? PARKED_LATE : PARKED_READY;
    p->next_ready = NULL;
    *(list->ready != NULL ? &list->ready_last->next_ready : &list->ready) = p;
    list->ready_last = p;
}

static void
value_on_read(struct worker *w, struct flash_read *read, enum flash_read_end how,
              struct slice value)
{
    struct peer_parked_command *p =
        (void *)((char *)read - offsetof(struct peer_parked_command, read));
    struct client *peer = p->deferred.client;

    if (p->list == NULL) {
        deferred_free(w, &p->deferred);
        return;
    }
    metric_add(&w->metrics, M_FLASH_MISSES, how == FLASH_READ_LOST);
    ready_add(p, how == FLASH_READ_DONE ? !flash_admit_restore(w, read, value)
                                        : how != FLASH_READ_LOST);
    if (peer != NULL && (peer->blocked == BLOCKED_NONE || peer->blocked == BLOCKED_FLASH_VALUE)) {
        blocked_end(peer);
        blocked_wake(peer);
    }
}

/* Returns false if the command is to run without its value. */
static bool
value_is_awaited(struct worker *w, const struct command *c, struct store_hit *h)
{
    return flash_admit_lacks_value(w, c, h) &&
           (w->node->settings->store.evict ||
            store_room(w->node->store, h->value_len) != STORE_ROOM_NONE) &&
           flash_read_may_start(w);
}

static void
value_read(struct worker *w, struct peer_parked_command *p, const struct store_hit *h)
{
    p->state = PARKED_READS;
    p->read = (struct flash_read){ .hash = p->read.hash,
                                   .version = h->version,
                                   .place = h->place,
                                   .len = h->value_len,
                                   .is_copied = true,
                                   .is_urgent = p->from.index == 0,
                                   .done = value_on_read,
                                   .owner = &p->deferred };
    flash_read_start(w, &p->read);
}

enum peer_parked_result
peer_parked_offer(struct client *peer, struct peer_parked *list, const struct command *c,
                  bool may_run, const struct peer_parked_origin *from, struct slice entry)
{
    struct peer_parked_command **at = key_first(list, c->hash), *p;
    bool follows = *at != NULL;
    struct store_hit h = { 0 };

    if (!follows && !(may_run && value_is_awaited(peer->worker, c, &h))) {
        return PEER_PARKED_NOT;
    }
    if (list->bytes >= PARKED_MAX) {
        blocked_begin(peer, BLOCKED_FLASH_VALUE);
        return PEER_PARKED_BLOCKS;
    }
    if (flash_admit_waits_for_room(peer, h.value_len)) {
        return PEER_PARKED_BLOCKS;
    }
    p = deferred_new(peer, DEFERRED_FLASH, &(struct deferred_target){ .is_peer = true },
                     sizeof *p + entry.len);
    if (p == NULL) {
        peer->lost = true;
        return PEER_PARKED_TAKEN;
    }
    while (*at != NULL) {
        at = &(*at)->next;
    }
    *at = p;
    p->next = NULL;
    p->list = list;
    p->from = *from;
    p->read.hash = c->hash;
    p->state = PARKED_FOLLOWS;
    p->len = (uint32_t)entry.len;
    memcpy(p->entry, entry.ptr, entry.len);
    list->bytes += sizeof *p + entry.len;
    if (!follows) {
        value_read(peer->worker, p, &h);
    }
    return PEER_PARKED_TAKEN;
}

bool
peer_parked_waits(struct client *peer, struct peer_parked *list, const struct command *c)
{
    struct peer_parked_command *p = list->ready;
    struct store_hit h;

    if (p->state == PARKED_LATE || !value_is_awaited(peer->worker, c, &h)) {
        return false;
    }
    list->ready = p->next_ready;
    value_read(peer->worker, p, &h);
    return true;
}

void
peer_parked_end(struct client *peer, struct peer_parked *list)
{
    struct peer_parked_command *p = list->ready, **at = key_first(list, p->read.hash);

    assert(*at == p);
    *at = p->next;
    list->ready = p->next_ready;
    list->bytes -= sizeof *p + p->len;
    at = key_find(at, p->read.hash);
    if (*at != NULL) {
        ready_add(*at, p->state == PARKED_LATE);
    }
    deferred_free(peer->worker, &p->deferred);
}

void
peer_parked_drop(struct worker *w, struct peer_parked *list)
{
    for (unsigned i = 0; i < PEER_PARKED_BUCKETS; i++) {
        for (struct peer_parked_command *p; (p = list->bucket[i]) != NULL;) {
            list->bucket[i] = p->next;
            p->list = NULL;
            if (p->state == PARKED_READS) {
                deferred_detach(&p->deferred);
            } else {
                deferred_free(w, &p->deferred);
            }
        }
    }
    *list = (struct peer_parked){ .bytes = 0 };
}
