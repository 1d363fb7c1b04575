/*
 * outcomes.h - counts the commands of a gateway's clients by result, and shows them to watchers.
 *
 * The counts go to worker.forwarded, and not to the metrics: the primaries count the same commands,
 * and a sum over /metrics must have each once. node/stats/totals.h shows them.
 *
 * All calls: a worker of a gateway. Tested in t/cluster/gateway_stats.py and watch_cluster.py.
 */
#pragma once
#include "node/forward/reply_peek.h"
#include "node/peer/frame_iter.h"
#include "node/peer/link.h"
#include "node/peer/peers.h"

/* A position in the commands of a request. */
struct outcomes_cursor {
    struct slice rest;
    unsigned index;
};

/* Notes a command that no primary has answered. Its client gets a miss or an error. */
void outcomes_note_failure(struct client *d, const struct command *c, bool is_miss);
/* Notes a read that the gateway has answered itself. */
void outcomes_note_own(struct client *d, const struct command *c, const struct reply *r);
/* Decodes the i-th command, and moves the cursor behind it. */
void outcomes_decode(struct outcomes_cursor *k, unsigned i, struct frame_iter_walk *ret);
/* The slow path of outcomes_note(). */
void outcomes_note_decoded(struct outcomes_cursor *k, const struct request *r, unsigned i,
                           const struct peer_entry *e, struct slice reply);

static inline struct outcomes_cursor
outcomes_begin(const struct request *r)
{
    if (!r->block) { /* all its replies have begun */
        return (struct outcomes_cursor){ .index = 0 };
    }
    return (struct outcomes_cursor){ .rest = slice_of(r->block->bytes + r->at + PEER_HEADER,
                                                      r->len - PEER_HEADER) };
}

/* Notes the reply to the i-th command, also for coalesced requests. i rises from call to call. */
static inline void
outcomes_note(struct outcomes_cursor *k, const struct request *r, unsigned i,
              const struct peer_entry *e, struct slice reply)
{
    struct worker *w = r->peers->worker;
    enum protocol protocol;
    enum op op = k->index == i && !r->joiners && !w->observed ? peer_skip_plain(&k->rest, &protocol)
                                                              : OP_ERROR;

    if (op == OP_ERROR) {
        outcomes_note_decoded(k, r, i, e, reply);
        return;
    }
    k->index++;
    if (op == OP_SET) {
        metric_add(&w->forwarded, M_CMD_SET, 1);
        metric_add(&w->forwarded, M_TOTAL_ITEMS,
                   e->kib <= 1 && !reply_peek_has_failed(protocol, reply));
    } else {
        metric_add(&w->forwarded, reply_peek_has_value(protocol, reply) ? M_GET_HITS : M_GET_MISSES,
                   1);
    }
}
