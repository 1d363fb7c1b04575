#include "node/forward/peer_parked.h"
#include "node/core/blocked.h"
#include "store/store_flash.h"
#include <assert.h>
#include <stddef.h>
#include <string.h>

#define PARKED_MIN (128u << 10) /* bytes that a link may park whatever the buffer budget says */
#define PARKED_MAX 4096u        /* inputs; this keeps the buckets short */

/* Returns the link to the first command on that key from `at` on, or to the end of the bucket. */
static struct peer_parked_input **
key_find(struct peer_parked_input **at, uint64_t hash)
{
    while (*at != NULL && (*at)->read.hash != hash) {
        at = &(*at)->next;
    }
    return at;
}

static struct peer_parked_input **
key_first(struct peer_parked *list, uint64_t hash)
{
    return key_find(&list->bucket[hash % PEER_PARKED_BUCKETS], hash);
}

static void
queue_add(struct peer_parked_queue *q, struct peer_parked_input *p)
{
    p->next_queued = NULL;
    *(q->first != NULL ? &q->last->next_queued : &q->first) = p;
    q->last = p;
}

static struct peer_parked_input *
queue_take(struct peer_parked_queue *q)
{
    struct peer_parked_input *p = q->first;

    q->first = p->next_queued;
    return p;
}

/* -- what a command waits for ------------------------------------------------------------------ */

static void
value_on_read(struct worker *w, struct flash_read *read, enum flash_read_end how,
              struct slice value)
{
    struct peer_parked_input *p = (void *)((char *)read - offsetof(struct peer_parked_input, read));

    if (p->list == NULL) {
        deferred_free(w, &p->deferred);
        return;
    }
    metric_add(&w->metrics, M_FLASH_MISSES, how == FLASH_READ_LOST);
    p->is_read = false;
    p->is_late =
        how == FLASH_READ_DONE ? !flash_admit_restore(w, read, value) : how != FLASH_READ_LOST;
    queue_add(&p->list->ready, p);
    if (p->deferred.client != NULL) {
        flash_admit_link_wake(p->deferred.client);
    }
}

struct need {
    size_t room;           /* bytes that it has to wait for, or 0 */
    struct store_hit stub; /* its place is 0 unless it has to wait for that value */
};

/* Returns false if the command is to run without its value. */
static bool
value_is_awaited(struct worker *w, const struct command *c, struct store_hit *h)
{
    return flash_admit_lacks_value(w, c, h) &&
           (w->node->settings->store.evict ||
            store_room(w->node->store, h->value_len) != STORE_ROOM_NONE) &&
           flash_read_may_start(w);
}

/* Returns false if the command may run now.  p is NULL unless it is parked. */
static bool
need_find(struct client *peer, struct peer_parked *list, const struct command *c,
          const struct peer_parked_input *p, struct need *ret)
{
    size_t bytes = c->has_value ? flash_admit_bytes(c) : 0;

    if ((p != NULL && p->is_late) || !value_is_awaited(peer->worker, c, &ret->stub)) {
        ret->stub = (struct store_hit){ 0 };
    }
    bytes += ret->stub.value_len;
    ret->room =
        (p == NULL || p->room == 0) && flash_admit_link_waits(peer, &list->wait, bytes) ? bytes : 0;
    return ret->room > 0 || ret->stub.place != 0;
}

static void
need_await(struct worker *w, struct peer_parked_input *p, const struct need *need)
{
    if (need->room > 0) {
        p->room = need->room;
        queue_add(&p->list->short_of_room, p);
        return;
    }
    p->is_read = true;
    p->read = (struct flash_read){ .hash = p->read.hash,
                                   .version = need->stub.version,
                                   .place = need->stub.place,
                                   .len = need->stub.value_len,
                                   .is_copied = true,
                                   .is_urgent = p->from.index == 0,
                                   .done = value_on_read,
                                   .owner = &p->deferred };
    flash_read_start(w, &p->read);
}

/* -- parking ----------------------------------------------------------------------------------- */

static void
input_count(struct worker *w, struct peer_parked *list, const struct peer_parked_input *p, int sign)
{
    int64_t bytes = sign * (int64_t)(sizeof *p + p->len);

    list->count += (unsigned)sign;
    list->bytes += (size_t)bytes;
    worker_count_buffers(w, BUFFER_CLIENTS, bytes);
}

/* Returns NULL if the peer is now blocked, or is lost for lack of memory. */
static struct peer_parked_input *
input_new(struct client *peer, struct peer_parked *list, const struct peer_parked_origin *from,
          struct slice entry)
{
    if (list->count == PARKED_MAX ||
        (list->bytes >= PARKED_MIN && peer->worker->buffers.is_large)) {
        blocked_begin(peer, BLOCKED_FLASH_VALUE);
        return NULL;
    }
    struct peer_parked_input *p = deferred_new(
        peer, DEFERRED_FLASH, &(struct deferred_target){ .is_peer = true }, sizeof *p + entry.len);

    if (p == NULL) {
        peer->lost = true;
        return NULL;
    }
    *p = (struct peer_parked_input){
        .deferred = p->deferred, .list = list, .from = *from, .len = (uint32_t)entry.len
    };
    memcpy(p->entry, entry.ptr, entry.len);
    input_count(peer->worker, list, p, 1);
    return p;
}

enum peer_parked_result
peer_parked_offer(struct client *peer, struct peer_parked *list, const struct command *c,
                  bool may_run, const struct peer_parked_origin *from, struct slice entry)
{
    struct peer_parked_input **at = key_first(list, c->hash), *p;
    bool follows = *at != NULL;
    struct need need;

    if (!follows && !(may_run && need_find(peer, list, c, NULL, &need))) {
        return PEER_PARKED_NOT;
    }
    if ((p = input_new(peer, list, from, entry)) == NULL) {
        return peer->lost ? PEER_PARKED_TAKEN : PEER_PARKED_BLOCKS;
    }
    while (*at != NULL) {
        at = &(*at)->next;
    }
    *at = p;
    p->is_keyed = true;
    p->read.hash = c->hash;
    if (!follows) {
        need_await(peer->worker, p, &need);
    }
    return PEER_PARKED_TAKEN;
}

enum peer_parked_result
peer_parked_offer_unkeyed(struct client *peer, struct peer_parked *list, size_t bytes,
                          const struct peer_parked_origin *from, struct slice entry)
{
    struct peer_parked_input *p;

    if (list->unkeyed == 0 && !flash_admit_link_waits(peer, &list->wait, bytes)) {
        return PEER_PARKED_NOT;
    }
    if ((p = input_new(peer, list, from, entry)) == NULL) {
        return peer->lost ? PEER_PARKED_TAKEN : PEER_PARKED_BLOCKS;
    }
    p->room = bytes;
    list->unkeyed++;
    queue_add(&list->short_of_room, p);
    return PEER_PARKED_TAKEN;
}

/* -- running ----------------------------------------------------------------------------------- */

const struct peer_parked_input *
peer_parked_next(struct client *peer, struct peer_parked *list)
{
    struct peer_parked_queue *q = &list->short_of_room;

    if (list->ready.first == NULL && q->first != NULL &&
        !flash_admit_link_waits(peer, &list->wait, q->first->room)) {
        queue_add(&list->ready, queue_take(q));
    }
    return list->ready.first;
}

bool
peer_parked_waits(struct client *peer, struct peer_parked *list, const struct command *c)
{
    struct need need;

    if (!list->ready.first->is_keyed || !need_find(peer, list, c, list->ready.first, &need)) {
        return false;
    }
    need_await(peer->worker, queue_take(&list->ready), &need);
    return true;
}

void
peer_parked_end(struct client *peer, struct peer_parked *list)
{
    struct peer_parked_input *p = queue_take(&list->ready), **at;

    input_count(peer->worker, list, p, -1);
    list->unkeyed -= !p->is_keyed;
    if (p->is_keyed) {
        at = key_first(list, p->read.hash);
        assert(*at == p);
        *at = p->next;
        at = key_find(at, p->read.hash);
        if (*at != NULL) {
            (*at)->is_late = p->is_late;
            queue_add(&list->ready, *at);
        }
    }
    deferred_free(peer->worker, &p->deferred);
}

static void
unkeyed_drop(struct worker *w, struct peer_parked_queue *q)
{
    while (q->first != NULL) {
        struct peer_parked_input *p = queue_take(q);

        if (!p->is_keyed) {
            deferred_free(w, &p->deferred);
        }
    }
}

void
peer_parked_drop(struct worker *w, struct peer_parked *list)
{
    flash_admit_link_cancel(w, &list->wait);
    worker_count_buffers(w, BUFFER_CLIENTS, -(int64_t)list->bytes);
    unkeyed_drop(w, &list->ready);
    unkeyed_drop(w, &list->short_of_room);
    for (unsigned i = 0; i < PEER_PARKED_BUCKETS; i++) {
        for (struct peer_parked_input *p; (p = list->bucket[i]) != NULL;) {
            list->bucket[i] = p->next;
            p->list = NULL;
            if (p->is_read) {
                deferred_detach(&p->deferred);
            } else {
                deferred_free(w, &p->deferred);
            }
        }
    }
    *list = (struct peer_parked){ .bytes = 0 };
}
