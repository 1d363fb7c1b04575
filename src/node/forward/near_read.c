#include "node/forward/near_read.h"
#include "node/core/claim_wait.h"
#include "node/core/near_table.h"
#include "node/core/pool_counts.h"
#include "node/forward/near_copy.h"
#include "node/forward/sent_keys.h"

#define WAIT_MAX       (250 * USEC_PER_MSEC) /* for the read of another client */
#define RENEW_AGE_MIN  (100 * USEC_PER_MSEC)
#define RENEW_HITS_AGE (16 * USEC_PER_SEC) /* the product of a copy's hits and its age */
#define ATTEMPTS       3u                  /* against other threads that change the claim */

#define PLAIN_FLAGS                                                                                \
    (META_BIT('b') | META_BIT('f') | META_BIT('k') | META_BIT('q') | META_BIT('s') |               \
     META_BIT('t') | META_BIT('v') | META_BIT('O') | META_BIT('P') | META_BIT('L'))

struct read {
    struct client *client;
    struct command *c;
    const struct pool *pool;
    uint16_t target;
    unsigned stripe;
    bool has_waited;
    usec_t now;
    uint64_t ticket, claim;
    struct near_copy copy;
    struct kept_value value; /* with has_long_value() */
};

/* A binary get always has a cas value, and so has HTTP's "mg KEY c MN". They get that of the copy.
 * If it is outdated, the write with it fails, and that write ends the copy. */
static bool
is_plain(const struct command *c)
{
    if (c->op != OP_META_GET) {
        return c->op == OP_GET;
    }
    bool is_http = (c->meta.has & META_BIT('M')) && c->meta.mode != 'B';
    uint64_t more = is_http ? META_BIT('M') | META_BIT('c') : 0;

    return (c->meta.has & ~(PLAIN_FLAGS | more)) == 0;
}

/* -- answers ----------------------------------------------------------------------------------- */

static bool
has_long_value(const struct read *k)
{
    return (k->copy.item.state & PEER_ITEM_EXISTS) && !k->copy.has_value && peer_may_have_tag(k->c);
}

static struct reply
reply_of(const struct read *k)
{
    const struct peer_item *item = &k->copy.item;
    int64_t age_ms = (k->now - k->copy.asked) / USEC_PER_MSEC;

    if (!(item->state & PEER_ITEM_EXISTS)) {
        return (struct reply){ .code = RPL_MISS, .key_binary = k->c->key_binary };
    }
    return (struct reply){
        .code = peer_may_have_tag(k->c) ? RPL_HIT : RPL_DONE,
        .has_item = true,
        .key_binary = (item->state & PEER_ITEM_KEY_BINARY) != 0,
        .client_flags = item->client_flags,
        .value_len = item->value_len,
        .ttl = item->ttl_ms < 0 ? -1 : (item->ttl_ms - age_ms - 1) / 1000 + 1,
        .cas = item->cas,
        .value = slice_of(k->copy.bytes + k->copy.key_len, k->copy.has_value ? item->value_len : 0),
    };
}

/* These two return false, without a reply, if the value is gone or finds no room. */
static bool
answer_in_buffer(const struct read *k, const struct command *c, const struct reply *r)
{
    struct worker *w = k->client->worker;
    size_t at = w->tx_used + reply_writer_head(c, r, w->tx + w->tx_used);

    if (!kept_values_peek(w->ctx, &k->value, w->tx + at)) {
        return false;
    }
    at += r->value_len;
    w->tx_used = at + reply_writer_tail(c, r, w->tx + at);
    return true;
}

static bool
answer_in_block(const struct read *k, const struct command *c, const struct reply *r)
{
    struct client *d = k->client;
    struct worker *w = d->worker;
    struct replyq_segment *slot = deferred_reserve(d);

    if (!slot) {
        return false;
    }
    char *room = conditional_read_room(d, slot, r->value_len), *text = w->tx + w->tx_used;
    size_t head = reply_writer_head(c, r, text), tail = reply_writer_tail(c, r, text + head);

    if (!room || !kept_values_peek(w->ctx, &k->value, room) ||
        !replyq_fill_standby(&d->out, &w->replyq, slot, slice_of(text, head),
                             slice_of(text + head, tail))) {
        replyq_drop_standby(&d->out, &w->replyq, slot);
        replyq_fill(&d->out, slot, NULL, 0);
        return false;
    }
    w->tx_used += head + tail;
    w->tx_queued = w->tx_used;
    time_slice_look(&w->time_slice);
    return true;
}

static void
answer_count(const struct read *k, const struct reply *r)
{
    struct worker *w = k->client->worker;

    metric_add(&w->metrics, r->has_item ? M_NEAR_HITS : M_NEAR_MISSES, 1);
    pool_counts_add(w->pool_counts, (unsigned)(k->pool - w->peers->pools->pool),
                    r->has_item ? POOL_NEAR_HITS : POOL_NEAR_MISSES);
    outcomes_note_own(k->client, k->c, r);
    if (k->has_waited) {
        metric_add(&w->metrics, M_NEAR_JOINED, 1);
        latency_add(w, LATENCY_FORWARDED, w->now - k->client->active, 1);
    } else {
        w->done[LATENCY_GET]++;
    }
}

static bool
answer(const struct read *k)
{
    const struct worker *w = k->client->worker;
    struct command room;
    const struct command *c = sent_keys_command(k->client, k->c, &room);
    struct reply r = reply_of(k);
    bool is_long = has_long_value(k);

    if (is_long) {
        bool fits = r.value_len <= w->owes_max &&
                    w->tx_used + PROTO_HEAD_MAX + r.value_len + PROTO_TAIL_MAX <= WORKER_TX_BYTES;

        if (!(fits ? answer_in_buffer(k, c, &r) : answer_in_block(k, c, &r))) {
            return false;
        }
    }
    answer_count(k, &r); /* first, because a client that fails frees the key */
    if (!is_long) {
        client_reply(k->client, c, &r);
    }
    return true;
}

/* -- decisions --------------------------------------------------------------------------------- */

enum copy_use {
    COPY_SERVES,
    COPY_MISSING,
    COPY_USELESS, /* a new one would not serve this read either */
};

static enum copy_use
copy_look(struct read *k)
{
    struct worker *w = k->client->worker;
    const struct peer_item *item = &k->copy.item;

    if (!near_copy_find(w, k->c, &k->copy) || k->copy.ticket != k->ticket) {
        return COPY_MISSING;
    }
    k->now = node_exact_time(w->node, w->now); /* the thread may have paused in this iteration */
    usec_t age = k->now - k->copy.asked;

    if (age >= k->pool->near || item->valid_ms == 0 || age >= item->valid_ms * USEC_PER_MSEC) {
        return COPY_MISSING;
    }
    if (!(item->state & PEER_ITEM_EXISTS) && k->copy.asked <= near_table_locked_at(w->node->near)) {
        return COPY_MISSING; /* the lock's last holder may have stored the key */
    }
    if ((item->state & PEER_ITEM_MARKED) && k->c->op == OP_META_GET) {
        return COPY_USELESS; /* only the primary can tell which client recaches the item */
    }
    if (!has_long_value(k) ||
        (kept_values_find(w->ctx, k->c->hash, &k->value) && k->copy.tag != 0 &&
         k->value.tag == k->copy.tag && k->value.len == item->value_len)) {
        return COPY_SERVES;
    }
    return kept_values_fits(w->ctx, item->value_len) ? COPY_MISSING : COPY_USELESS;
}

static bool
primary_answers(const struct read *k)
{
    const struct link *l = peers_at(k->client->worker->peers, k->target);

    return l && l->state == LINK_UP && l->breaker.state == BREAKER_CLOSED &&
           (!l->first || k->now - l->first->asked < WAIT_MAX || k->now - l->heard < WAIT_MAX);
}

static bool
renewal_is_due(const struct read *k, struct near_table *t)
{
    unsigned hits = near_table_count_hit(t, k->stripe);
    usec_t age = k->now - k->copy.asked;

    return age >= RENEW_AGE_MIN && !k->has_waited &&
           (hits * age >= RENEW_HITS_AGE ||
            (hits == NEAR_TABLE_HITS_MAX && age > k->pool->near / 8 * 7)) &&
           primary_answers(k);
}

/* A reply that takes longer than the pool's time serves no other read. */
static bool
stripe_claim(const struct read *k, struct near_table *t)
{
    usec_t time = k->pool->near < WAIT_MAX ? k->pool->near : WAIT_MAX;

    return claim_state(k->claim, k->now) == CLAIM_STATE_NONE &&
           claim_replace(near_table_cell(t, k->stripe), k->claim, claim_of(k->now + time, 0));
}

/* After a wait in vain, the client's reads go out at once until they are all answered. Otherwise
 * the waits for the keys of a multiget would add up. */
static bool
may_wait(const struct read *k)
{
    return !k->has_waited && !k->client->near_waited && primary_answers(k);
}

/* Blocks the client. Returns false if there is no room. */
static bool
wait_begin(const struct read *k, struct near_table *t)
{
    struct client *d = k->client;
    struct claim_wait *wait =
        claim_wait_new(d, near_table_cell(t, k->stripe), k->claim, sizeof *wait);

    if (wait == NULL) {
        return false;
    }
    wait->on_end = claim_wait_unblock;
    d->begun = BEGUN_NEAR;
    d->active = d->worker->now;
    blocked_begin(d, BLOCKED_NEAR);
    return true;
}

/* The claim is loaded before the copy, because a reply stores the copy first. */
static enum near_read_result
read_decide(struct read *k, struct near_table *t)
{
    for (unsigned attempt = 0; attempt < ATTEMPTS; attempt++) {
        k->ticket = near_table_ticket(t, k->stripe);
        k->claim = atomic_load(near_table_cell(t, k->stripe));
        enum claim_state state = claim_state(k->claim, k->now);

        if (k->ticket == 0 || state == CLAIM_STATE_BARRED) {
            return NEAR_READ_FORWARD;
        }
        enum copy_use use = k->client->near_rereads ? COPY_USELESS : copy_look(k);

        if (use == COPY_SERVES && !(renewal_is_due(k, t) && stripe_claim(k, t)) && answer(k)) {
            return NEAR_READ_ANSWERED;
        }
        if (use != COPY_MISSING || stripe_claim(k, t) || !may_wait(k)) {
            break;
        }
        if (state == CLAIM_STATE_OPEN && wait_begin(k, t)) {
            return NEAR_READ_BLOCKED;
        }
    }
    k->c->ticket = k->ticket;
    k->c->tag = PEER_TAG_WANTED;
    return NEAR_READ_FORWARD;
}

enum near_read_result
near_read_run(struct client *d, struct command *c, uint16_t target)
{
    struct worker *w = d->worker;
    struct read k; /* too large to be zeroed for each read */

    k.has_waited = d->begun == BEGUN_NEAR;
    d->begun = BEGUN_NOTHING;
    if (!d->deferred) {
        d->near_waited = d->near_rereads = false;
    }
    if (!w->peers->has_near || !is_plain(c)) {
        return NEAR_READ_FORWARD;
    }
    k.pool = near_track_pool(w->peers, c->key);
    if (k.pool->near == 0) {
        return NEAR_READ_FORWARD;
    }
    if (d->has_locked) {
        d->has_locked = false;
        d->near_rereads = true;
    }
    k.client = d;
    k.c = c;
    k.target = target;
    k.stripe = near_table_stripe(c->hash);
    k.now = w->now;
    enum near_read_result result = read_decide(&k, w->node->near);

    if (k.has_waited && result == NEAR_READ_FORWARD) {
        d->near_waited = true;
    }
    return result;
}
