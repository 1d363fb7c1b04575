/*
 * refill.h - lets one client compute a missing key while the others wait, in pools with refill.
 *
 * The key's primary gives the first miss a claim (refill_table.h). A later reader waits until the
 * write or the claim's deadline, and then reads again. So it gets only what any read would get.
 * A client of the primary is blocked meanwhile. For a client elsewhere, the primary describes the
 * claim, and that client's own node or gateway waits (node/forward/refill_read.h).
 *
 * A claim also ends when its holder's connection closes, and one waiting reader takes it over.
 *
 * The process that has a client decides whether it may wait:
 * - never for a claim of its own
 * - for one refill time in all, until its input is answered and new input arrives
 * - if that input has taken claims, not for younger ones. So two multigets do not wait for each
 *   other ("wait-die": Rosenkrantz, Stearns and Lewis, 1978)
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/refill_read.c and
 * t/cluster/refill.py.
 */
#pragma once
#include "node/core/claim.h"
#include "node/core/exec_ctx.h"
#include "node/core/refill_held.h"

/* -- the primary ------------------------------------------------------------------------------- */

/*
 * Handles a read that has missed in that pool, with RPL_MISS in *r. Returns false if it is not to
 * count as a miss yet. May change the code:
 * - RPL_NOTHING: the running client is now blocked, and its command must run again
 * - RPL_CLAIMED: the command was forwarded, and r->claim is for its sender
 */
bool refill_miss(struct exec_ctx *x, const struct command *c, const struct pool *pool,
                 struct reply *r);
/* Counts a miss that refill_miss() has left out, for a reader that does not wait after all. */
void refill_count_miss(struct worker *w, struct slice key);
/* Ends the claim of a holder that has gone. */
void refill_leave(struct worker *w, struct slice key, uint64_t claim);
/* Executes a PEER_AWAIT. Returns false if it is malformed. */
bool refill_serve(struct client *peer, const struct peer_frame *f, struct slice key);

/* Call for a delete of an absent key, or of all keys with a prefix, which may be empty. The next
 * reader then computes the key too, so that a value from before the delete does not stay. */
void refill_deleted(struct worker *w, const struct command *c);
void refill_deleted_prefix(struct worker *w, struct slice prefix);

/* The slow path of refill_stored(). */
void refill_end_claim(struct worker *w, const struct pools *pools, const struct store_txn *t);

/* Call before a key is unlocked. Ends its claim if it has got a value. */
static inline void
refill_stored(struct worker *w, const struct store_txn *t)
{
    const struct pools *pools = settings_pools(w->node->settings);

    if (__builtin_expect(pools != NULL && pools->has_refill, 0)) {
        refill_end_claim(w, pools, t);
    }
}

/* -- the client's process ---------------------------------------------------------------------- */

/* What a client's current input has met. */
struct refill_reader {
    uint64_t id;   /* in this process */
    uint64_t held; /* its list in refill_held.h; it outlasts the input */
    usec_t until;  /* it waits no longer for any claim; 0: not set yet */
    usec_t left;   /* of that time, while its primary fails over; else 0 */
    uint64_t rank; /* of its oldest claim; 0: it has none */
};

/* Notes that the client has taken the claim from that primary, which is 0 for this node. Returns
 * false if it must give the claim back. */
bool refill_hold(struct client *d, const struct command *c, const struct reply_claim *claim,
                 node_id primary);
/* Returns until when the client may wait for the claim of another miss. It may be in the past. */
usec_t refill_wait_limit(struct client *d, const struct command *c,
                         const struct reply_claim *claim);

/* True if the client holds a claim of a lower refill_rank(). */
static inline bool
refill_has_precedence(const struct client *d, uint64_t rank)
{
    return d->refill->rank != 0 && d->refill->rank < rank;
}

/* Returns a number that orders claims by their start, the same in all processes. It is not 0. */
static inline uint64_t
refill_rank(const struct reply_claim *claim)
{
    uint64_t tick = (claim->word >> CLAIM_SHIFT) - claim->refill_usec / CLAIM_TICK;

    return tick << CLAIM_SHIFT | (claim->word & CLAIM_TAG) << 1 | 1;
}

/* Call when n bytes have been added to the client's input. */
static inline void
refill_on_input(struct client *d, size_t n)
{
    if (__builtin_expect(d->refill != NULL, 0) && d->in.rest.len == n && !d->deferred) {
        *d->refill = (struct refill_reader){ .id = d->refill->id, .held = d->refill->held };
    }
}
