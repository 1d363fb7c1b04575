#include "node/core/refill.h"
#include "base/hash.h"
#include "node/core/claim_wait.h"
#include "node/core/pool_counts.h"
#include "node/core/refill_table.h"
#include "node/core/tenant.h"

#include <stdlib.h>
#include <string.h>

#define AHEAD_MAX (4 * CLAIM_TICK) /* by which claim_start() may be later than the clock */
#define NOTICED                                                                                    \
    (10 * USEC_PER_MSEC) /* a shorter wait may only have overtaken the holder's close              \
                          */

struct refill_wait {
    struct claim_wait wait;
    uint64_t rank;    /* refill_rank(), for a blocked client */
    uint64_t request; /* the id of a PEER_AWAIT */
    usec_t began;
    uint8_t key_len;
    char key[KEY_MAX];
};

static void
pool_count(struct worker *w, struct slice key, enum pool_count which)
{
    const struct pools *pools = settings_pools(w->node->settings);

    if (pools != NULL) {
        pool_counts_add(w->pool_counts, pools_id_of(pools, key), which);
    }
}

/* -- the client's process ---------------------------------------------------------------------- */

/* The HTTP port marks a read with the opaque 0 if it can spare no thread for a wait. */
static bool
read_is_urgent(const struct client *d, const struct command *c)
{
    return d->accepts == SESSION_TRUSTED && c->op == OP_META_GET && c->meta.mode == 'N' &&
           slice_is(c->meta.opaque, "0");
}

/* A holder is remembered as a claim on this hash, in the table of its own process. */
static uint64_t
holder_hash(const struct client *d, const struct command *c, const struct reply_claim *claim)
{
    uint64_t part[] = { store_hash(c->key), claim->word & ~REFILL_TABLE_FINAL, d->refill->id };

    return hash_bytes(part, sizeof part);
}

/* Returns false if out of memory. */
static bool
reader_begin(struct client *d, const struct reply_claim *claim)
{
    struct worker *w = d->worker;

    if (d->refill == NULL && (d->refill = calloc(1, sizeof *d->refill)) != NULL) {
        d->refill->id = ++w->refill_readers * NODE_WORKERS_MAX + w->index;
    }
    if (d->refill != NULL && d->refill->until == 0) {
        usec_t time =
            d->refill->left > 0 ? d->refill->left : claim->refill_usec + CLAIM_TICK + AHEAD_MAX;

        d->refill->until = w->now + time;
    }
    return d->refill != NULL;
}

/* Lets the claim end with the connection. Without memory for that, it ends at its deadline. */
static void
held_add(struct client *d, struct slice key, const struct reply_claim *claim, node_id primary)
{
    struct worker *w = d->worker;
    struct refill_held_claim held = { claim->word, w->now + claim->refill_usec, primary, key };

    if (w->refill_held != NULL || (w->refill_held = refill_held_new()) != NULL) {
        refill_held_add(w->refill_held, &d->refill->held, &held);
    }
}

bool
refill_hold(struct client *d, const struct command *c, const struct reply_claim *claim,
            node_id primary)
{
    struct worker *w = d->worker;
    uint64_t rank = refill_rank(claim);
    uint64_t unused;

    if (!reader_begin(d, claim) ||
        tenant_right_to_key(tenant_follow(d->tenant), c->key) != POOL_RIGHT_WRITE ||
        refill_table_miss(w->node->refills, holder_hash(d, c, claim), w->now,
                          w->now + claim->refill_usec, &unused) == REFILL_TABLE_NOTHING) {
        return false;
    }
    held_add(d, c->key, claim, primary);
    d->refill->rank = refill_has_precedence(d, rank) ? d->refill->rank : rank;
    if (d->blocked == BLOCKED_REFILL) {
        struct refill_wait *own = (struct refill_wait *)client_find_deferred(d, DEFERRED_CLAIM);

        if (refill_has_precedence(d, own->rank)) {
            own->wait.on_end = claim_wait_unblock;
            claim_wait_cut(&own->wait, w->now);
        }
    }
    return true;
}

/* A datagram has no connection, and would keep a session of the UDP port from other senders. */
usec_t
refill_wait_limit(struct client *d, const struct command *c, const struct reply_claim *claim)
{
    struct worker *w = d->worker;
    usec_t deadline = w->now + claim->left_usec;
    uint64_t unused;

    if (d->is_datagram || read_is_urgent(d, c) || !reader_begin(d, claim) ||
        refill_has_precedence(d, refill_rank(claim)) ||
        refill_table_find(w->node->refills, holder_hash(d, c, claim), w->now, &unused)) {
        return 0;
    }
    return deadline < d->refill->until ? deadline : d->refill->until;
}

/* -- waits at the primary ---------------------------------------------------------------------- */

static void
answer_write(uint64_t request, char out[PEER_HEADER])
{
    peer_write_header(&(struct peer_frame){ .type = PEER_AWAIT, .id = request }, out);
}

/* A reader that is woken without a value may wait on, and so counts later. But one reader takes
 * over from a holder that has gone. */
static void
wait_count(struct worker *w, const struct refill_wait *own)
{
    struct slice key = slice_of(own->key, own->key_len);
    uint64_t hash = store_hash(key);
    bool is_saved = worker_has_value(w, key, hash);

    if (is_saved || w->now >= own->wait.until ||
        (w->now - own->began >= NOTICED &&
         refill_table_take_loss(w->node->refills, hash, w->now))) {
        pool_count(w, key, is_saved ? POOL_REFILLS_SAVED : POOL_REFILLS_IN_VAIN);
        w->node->on_refill_wait(w, key, is_saved);
    }
}

static void
wait_on_end(struct claim_wait *wait)
{
    const struct refill_wait *own = (const struct refill_wait *)wait;
    struct client *d = wait->deferred.client;
    struct worker *w = d->worker;
    char answer[PEER_HEADER];

    wait_count(w, own);
    if (d->serve == NULL) {
        claim_wait_unblock(wait);
        return;
    }
    answer_write(own->request, answer);
    d->lost |= !replyq_push_copy(&d->out, &w->replyq, answer, sizeof answer);
    blocked_wake(d);
}

/* Returns NULL if there is no room. The wait for a claim that has ended is over at once. */
static struct refill_wait *
wait_begin(struct client *d, struct slice key, uint64_t claim, usec_t until)
{
    static claim_cell ended;
    struct worker *w = d->worker;
    uint64_t unused;
    claim_cell *cell = refill_table_find(w->node->refills, store_hash(key), w->now, &unused);
    struct refill_wait *own =
        (struct refill_wait *)claim_wait_new(d, cell ? cell : &ended, claim, sizeof *own);

    if (own != NULL) {
        own->wait.on_end = wait_on_end;
        own->began = w->now;
        own->key_len = (uint8_t)key.len;
        memcpy(own->key, key.ptr, key.len);
        claim_wait_cut(&own->wait, until);
    }
    return own;
}

/* Ends a claim that no client has got. One of its readers takes the next. */
static void
claim_drop(struct worker *w, struct slice key, uint64_t claim)
{
    uint64_t seen;
    claim_cell *cell = refill_table_find(w->node->refills, store_hash(key), w->now, &seen);

    if (cell != NULL &&
        (claim_replace(cell, claim, 0) || claim_replace(cell, claim | CLAIM_AWAITED, 0))) {
        claim_wait_wake(w);
    }
}

void
refill_leave(struct worker *w, struct slice key, uint64_t claim)
{
    if (refill_table_leave(w->node->refills, store_hash(key), claim, w->now)) {
        claim_wait_wake(w);
    }
}

void
refill_end_claim(struct worker *w, const struct pools *pools, const struct store_txn *t)
{
    if (t->changed && t->old != NULL && pools->pool[pools_id_of(pools, t->key)].refill > 0) {
        /* Orders the write before the look at the claim: see refill_miss(). */
        atomic_thread_fence(memory_order_seq_cst);
        if (refill_table_store(w->node->refills, t->hash, w->now)) {
            claim_wait_wake(w);
        }
    }
}

void
refill_deleted(struct worker *w, const struct command *c)
{
    const struct pools *pools = settings_pools(w->node->settings);

    if (pools != NULL && pools->has_refill &&
        refill_table_vacate(w->node->refills, c->hash, w->now)) {
        claim_wait_wake(w);
    }
}

/* The table has no keys, so a deletion that reaches one such pool affects all. */
void
refill_deleted_prefix(struct worker *w, struct slice prefix)
{
    const struct pools *pools = settings_pools(w->node->settings);

    if (pools == NULL || !pools->has_refill) {
        return;
    }
    const struct pool_prefix *around = pools_prefix_of(pools, prefix);
    bool reaches = pools->pool[around != NULL ? around->pool : POOLS_DEFAULT].refill > 0;

    for (const struct pool_prefix *p = pools->prefix; p < pools->prefix + pools->prefix_count;
         p++) {
        reaches |= pools->pool[p->pool].refill > 0 && slice_starts(p->bytes, prefix);
    }
    if (reaches && refill_table_vacate_all(w->node->refills, w->now)) {
        claim_wait_wake(w);
    }
}

void
refill_count_miss(struct worker *w, struct slice key)
{
    metric_add(&w->metrics, M_CMD_GET, 1);
    metric_add(&w->metrics, M_GET_MISSES, 1);
    pool_count(w, key, POOL_MISSES);
}

bool
refill_serve(struct client *peer, const struct peer_frame *f, struct slice key)
{
    struct worker *w = peer->worker;
    usec_t time = f->wait_usec < POOLS_REFILL_MAX ? f->wait_usec : POOLS_REFILL_MAX;

    if (key.len == 0 || key.len > KEY_MAX) {
        return false;
    }
    if (claim_deadline(f->word) == 0 || (f->word & (CLAIM_BARRED | CLAIM_VACANT)) != 0 ||
        !tenant_reads(tenant_follow(peer->tenant), key)) {
        return true; /* the sender reads again at its deadline */
    }
    if (f->flags & PEER_LEFT) {
        refill_leave(w, key, f->word & ~CLAIM_AWAITED);
        return true;
    }
    if (f->flags & PEER_DROP) {
        claim_drop(w, key, f->word);
        return true;
    }
    if (time == 0) {
        refill_count_miss(w, key);
        return true;
    }
    struct refill_wait *own = wait_begin(peer, key, f->word, w->now + time);

    if (own != NULL) {
        own->request = f->id;
    } else {
        answer_write(f->id, w->tx + w->tx_used);
        w->tx_used += PEER_HEADER;
    }
    return true;
}

/* -- misses ------------------------------------------------------------------------------------ */

/* An mg must ask for the value, and for neither a lease nor a look that leaves no trace. */
static bool
read_is_plain(const struct command *c)
{
    uint64_t flags = META_BIT('v') | META_BIT('R') | META_BIT('u');

    return c->op != OP_META_GET || (c->meta.has & flags) == META_BIT('v');
}

/* Blocks the running client. Returns false if it may not wait. */
static bool
client_block(struct client *d, const struct command *c, const struct reply_claim *claim)
{
    usec_t until = refill_wait_limit(d, c, claim);
    struct refill_wait *own =
        until > d->worker->now ? wait_begin(d, c->key, claim->word, until) : NULL;

    if (own != NULL) {
        own->rank = refill_rank(claim);
        blocked_begin(d, BLOCKED_REFILL);
    }
    return own != NULL;
}

/* Gives each claim of a worker its own tick, so that refill_rank() follows the order of misses. */
static usec_t
claim_start(const struct worker *w)
{
    usec_t next = w->refill_claimed + CLAIM_TICK, most = w->now + AHEAD_MAX;

    return next < w->now ? w->now : next < most ? next : most;
}

bool
refill_miss(struct exec_ctx *x, const struct command *c, const struct pool *pool, struct reply *r)
{
    struct worker *w = x->worker;
    struct reply_claim claim = { .refill_usec = (uint32_t)pool->refill };
    enum refill_table_result result =
        read_is_plain(c) ? refill_table_miss(w->node->refills, c->hash, w->now,
                                             claim_start(w) + pool->refill, &claim.word)
                         : REFILL_TABLE_NOTHING;

    if (result == REFILL_TABLE_TAKEN) {
        w->refill_claimed = claim_start(w);
    }
    if (result == REFILL_TABLE_TAKEN && worker_has_value(w, c->key, c->hash)) {
        /* The write has come between the lookup and the claim, so no other will end it. */
        claim_drop(w, c->key, claim.word);
        result = REFILL_TABLE_CLAIMED;
    }
    if (result == REFILL_TABLE_NOTHING ||
        (result == REFILL_TABLE_CLAIMED && !claim_wait_has_room(w))) {
        return true;
    }
    if (result == REFILL_TABLE_CLAIMED) {
        claim.left_usec = (uint32_t)(claim_deadline(claim.word) - w->now);
    }
    if (result == REFILL_TABLE_TAKEN && x->client->serve != NULL &&
        reader_begin(x->client, &claim)) {
        held_add(x->client, c->key, &claim, 0); /* in case that whole process goes */
    }
    if (x->client->serve != NULL || x->request != 0) {
        r->code = RPL_CLAIMED;
        r->claim = claim;
        return result == REFILL_TABLE_TAKEN;
    }
    if (result == REFILL_TABLE_CLAIMED && client_block(x->client, c, &claim)) {
        r->code = RPL_NOTHING;
        return false;
    }
    if (result == REFILL_TABLE_TAKEN && !refill_hold(x->client, c, &claim, 0)) {
        claim_drop(w, c->key, claim.word);
    }
    return true;
}
