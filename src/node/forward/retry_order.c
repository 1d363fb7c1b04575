#include "node/forward/retry_order.h"
#include "node/core/node.h"
#include "node/core/worker.h"
#include "node/peer/frame_iter.h"
#include "node/peer/peers.h"
#include "node/replication/request_dedup.h"

#include <stdlib.h>

#define AHEAD_MAX     1024u /* frames and commands that one call looks at */
#define REFUSAL_SLOTS 64u
/* Longer than a sender waits.  After that, the number of a stream may repeat. */
#define REFUSAL_LASTS (60 * USEC_PER_SEC)

struct refusal {
    usec_t until;
    uint32_t stream; /* the latest */
};

struct refusal_slot {
    struct refusal any, write;
    uint64_t hash; /* of the first key that its latest stream was refused, */
    node_id named; /* ... and the primary in that reply */
};

/* Keys share the slots.  A needless refusal costs one round trip, because its retry passes. */
struct retry_order_refusals {
    usec_t until; /* of the last refusal */
    struct refusal_slot slot[REFUSAL_SLOTS];
};

static bool
command_only_reads(const struct command *c)
{
    return c->op == OP_GET || c->op == OP_GETS;
}

static bool
refusal_covers(const struct refusal *r, uint32_t stream, usec_t now)
{
    return now < r->until && !request_stream_is_later(stream, r->stream);
}

static void
refusal_add(struct refusal *r, uint32_t stream, usec_t now)
{
    r->stream = refusal_covers(r, stream, now) ? r->stream : stream;
    r->until = now + REFUSAL_LASTS;
}

bool
retry_order_refuse(struct retry_order_refusals **refusals, const struct peer_frame *f,
                   const struct command *c, node_id *named, usec_t now)
{
    if ((f->flags & PEER_STREAM) == 0) {
        return true;
    }
    if (*refusals == NULL && (*refusals = calloc(1, sizeof **refusals)) == NULL) {
        return false;
    }
    struct refusal_slot *s = &(*refusals)->slot[c->hash % REFUSAL_SLOTS];

    if (!refusal_covers(&s->any, f->origin, now)) {
        s->hash = c->hash;
        s->named = *named;
    } else if (s->hash == c->hash) {
        *named = s->named;
    }
    refusal_add(&s->any, f->origin, now);
    (*refusals)->until = s->any.until;
    if (!command_only_reads(c)) {
        refusal_add(&s->write, f->origin, now);
    }
    return true;
}

bool
retry_order_follows_refusal(struct retry_order_refusals **refusals, const struct peer_frame *f,
                            const struct command *c, usec_t now)
{
    if (now >= (*refusals)->until) {
        free(*refusals);
        *refusals = NULL;
        return false;
    }
    const struct refusal_slot *s = &(*refusals)->slot[c->hash % REFUSAL_SLOTS];

    return (f->flags & PEER_STREAM) != 0 && c->key.len > 0 &&
           refusal_covers(command_only_reads(c) ? &s->write : &s->any, f->origin, now);
}

static bool
id_is_known(const struct worker *w, uint64_t id)
{
    uint64_t version, number;

    return id != 0 && request_dedup_find(w->node->requests, id, &version, &number);
}

bool
retry_order_is_overtaken(const struct worker *w, const struct command *c, struct slice input,
                         unsigned i)
{
    struct peer_frame f = { 0 };
    unsigned seen = id_is_known(w, c->request) ? AHEAD_MAX : 0, from = i + 1;

    for (; seen < AHEAD_MAX && peer_read_frame(input, &f) == PEER_OK; seen++, from = 0) {
        struct slice body = slice_of(input.ptr + PEER_HEADER, f.body_len);
        enum peer_value value;
        struct command later;

        for (unsigned n = 0; f.type == PEER_COMMANDS && n < f.count && n < BATCH_MAX &&
                             peer_read_command(&body, &later, &value) == PEER_OK;
             n++, seen++) {
            if (n >= from && slice_eq(later.key, c->key) && id_is_known(w, later.request)) {
                return true;
            }
        }
        input = slice_from(input, PEER_HEADER + f.body_len);
    }
    return false;
}

bool
retry_order_is_overtaken_here(const struct command *c, const struct request *r, unsigned i)
{
    const struct worker *w = r->peers->worker;
    unsigned seen = id_is_known(w, c->request) ? AHEAD_MAX : 0, from = i + 1;

    for (const struct request *q = r; q != NULL && seen < AHEAD_MAX; q = q->next, from = 0) {
        struct frame_iter_walk k;

        frame_iter_walk(&k, q);
        for (unsigned n = 0; q->deferred.client == r->deferred.client && n < q->count; n++) {
            frame_iter_next(&k);
            if (n >= from && slice_eq(k.c.key, c->key) &&
                id_is_known(w, k.c.request != 0 ? k.c.request
                                                : request_dedup_id(q->origin, q->id, n))) {
                return true;
            }
        }
        seen += q->count;
    }
    return false;
}
