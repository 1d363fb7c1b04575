/*
 * peers_requests.c - keeps one worker's table of requests, which replies find by id.
 */
#include "node/peer/peers.h"

#include <assert.h>
#include <stdlib.h>

#define REQUESTS_STEP 64u  /* a power of two */
#define REQUESTS_KEPT 256u /* the table does not shrink below that */

/* Adds a few spare requests. The buffer budget counts only those in use, so only the table of
 * pointers doubles. */
static bool
requests_grow(struct peers *p)
{
    uint32_t had = p->request_count, count = had - had % REQUESTS_STEP + REQUESTS_STEP;

    if ((had & (had - 1)) == 0) {
        size_t room = had < REQUESTS_STEP ? REQUESTS_STEP : 2 * (size_t)had;
        struct request **grown = realloc(p->request, room * sizeof *grown);

        if (!grown) {
            return false;
        }
        p->request = grown;
    }
    while (p->request_count < count) {
        struct request *r = malloc(sizeof *r);

        if (!r) {
            break;
        }
        r->index = p->request_count;
        r->id = p->request_generation << 32 | p->request_count;
        r->link = NULL;
        r->next = p->request_spare;
        p->request_spare = r;
        p->request[p->request_count++] = r;
    }
    return p->request_spare != NULL;
}

void
peers_shrink_requests(struct peers *p)
{
    uint32_t keep = REQUESTS_KEPT, unused = 0;
    struct request *upper = NULL, **at = &p->request_spare;

    while (keep < 4 * p->request_used) {
        keep *= 2;
    }
    if (keep >= p->request_count) {
        return;
    }
    for (struct request *r; (r = *at) != NULL;) {
        if (r->index < keep) {
            at = &r->next;
            continue;
        }
        *at = r->next;
        r->next = upper;
        upper = r;
        unused++;
    }
    if (unused < p->request_count - keep) {
        *at = upper; /* they are used last, so that a later call finds all of them unused */
        return;
    }
    while (p->request_count > keep) {
        struct request *r = p->request[--p->request_count];

        /* An id must never repeat, because peers deduplicate by it. */
        if (r->id >> 32 > p->request_generation) {
            p->request_generation = r->id >> 32;
        }
        free(r);
    }
}

struct request *
peers_request_new(struct peers *p)
{
    struct request *r;

    if (!p->request_spare && !requests_grow(p)) {
        return NULL;
    }
    r = p->request_spare;
    p->request_spare = r->next;
    p->request_used++;
    /* slot[] is set as commands are added. */
    memset(r, 0, offsetof(struct request, index));
    r->position = 0;
    r->charged = 0;
    r->count = r->missing = 0;
    r->begun = r->held = r->pulled = 0;
    r->joiners = NULL;
    r->renewals = 0;
    r->kind = REQUEST_COMMANDS;
    r->is_paused = r->in_parts = r->is_hearsay = r->has_no_id = r->is_unsure = false;
    r->is_kept = false;
    r->turned_away = 0;
    r->named = r->refuser = r->awaited = 0;
    r->peers = p;
    return r;
}

void
peers_request_free(struct peers *p, struct request *r)
{
    assert(!r->deferred.client && !(request_has_records(r) && r->held_replies));
    if (r->charged != 0) {
        link_discharge(r);
    }
    if (r->block) {
        sendq_release(&p->pool, r->block);
    }
    if (__builtin_expect(r->item != NULL, 0)) {
        store_drop(p->worker->ctx, r->item);
    }
    r->block = NULL;
    r->link = NULL;
    r->id += UINT64_C(1) << 32;
    p->request_used--;
    r->next = p->request_spare;
    p->request_spare = r;
}

struct request *
peers_request(const struct peers *p, uint64_t id)
{
    uint32_t index = (uint32_t)id;

    if (index >= p->request_count || p->request[index]->id != id) {
        return NULL;
    }
    return p->request[index]->link ? p->request[index] : NULL;
}
