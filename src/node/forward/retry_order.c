#include "node/forward/retry_order.h"
#include "node/core/node.h"
#include "node/core/worker.h"
#include "node/peer/frame_iter.h"
#include "node/peer/peers.h"
#include "node/replication/request_dedup.h"

#define AHEAD_MAX 1024u /* frames and commands that one call looks at */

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
