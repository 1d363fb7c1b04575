#include "node/forward/refill_read.h"
#include "node/core/claim_wait.h"
#include "node/core/refill.h"
#include "node/core/refill_table.h"
#include "node/forward/forward.h"
#include "node/forward/forward_retry.h"
#include "node/forward/outcomes.h"
#include "node/forward/sent_keys.h"
#include "node/peer/frame_iter.h"
#include "node/peer/peers.h"

#include <stdlib.h>

#define LOOK_EVERY (5 * USEC_PER_MSEC) /* for a read that no link wakes */

/* Does nothing without a connection. A wait then ends at its deadline. */
static void
primary_tell(struct link *l, struct peer_frame f, struct slice key)
{
    f.type = PEER_AWAIT;
    f.body_len = (uint32_t)key.len;
    if (l != NULL && l->state == LINK_UP) {
        (void)link_send_frame(l, &f, key.ptr);
    }
}

/*
 * A primary without CAN_LEFT_CLAIMS gives each new holder a new deadline. The readers of a flag
 * that is never stored would wait for each other without end. So this process notes its first wait
 * for a key as a claim in its own table. After that deadline, it lets the primary's claim run out,
 * which bars the key.
 */
static uint64_t
waited_hash(struct slice key)
{
    return ~store_hash(key);
}

static void
waited_note(const struct link *l, struct slice key, const struct reply_claim *claim)
{
    if (l != NULL && !peers_node_can(l, CAN_LEFT_CLAIMS)) {
        const struct worker *w = l->peers->worker;
        uint64_t unused;

        (void)refill_table_miss(w->node->refills, waited_hash(key), w->now,
                                w->now + claim->refill_usec, &unused);
    }
}

static bool
waited_too_long(const struct worker *w, struct slice key)
{
    uint64_t seen = 0;

    return refill_table_find(w->node->refills, waited_hash(key), w->now, &seen) != NULL &&
           claim_state(seen, w->now) != CLAIM_STATE_OPEN;
}

/* A retry is in no window, so its commands have to be read. */
static bool
request_may_write(const struct request *r)
{
    return r->block != NULL && r->kind == REQUEST_COMMANDS &&
           (r->charged == 0 || (r->charged & FLOW_WINDOW_WRITES) != 0);
}

/* True if the client may have an unanswered write on the key of the i-th command. */
static bool
key_is_busy(const struct request *r, unsigned i, struct slice key)
{
    for (const struct deferred *d = r->deferred.client->deferred; d != NULL; d = d->next) {
        const struct request *other = (const struct request *)d;
        struct frame_iter_walk k;

        if (d->reason != DEFERRED_FORWARD || !request_may_write(other)) {
            continue;
        }
        frame_iter_walk(&k, other);
        for (unsigned n = 0; n < other->count; n++) {
            frame_iter_next(&k);
            if (other->slot[n] != NULL && (other != r || n != i) && slice_eq(k.c.key, key) &&
                op_has(k.c.op, CMD_WRITE)) {
                return true;
            }
        }
    }
    return false;
}

/* Moves the i-th command to a request of its own, which waits. Returns NULL if there is no room. */
static struct request *
wait_begin(struct request *r, unsigned i, usec_t until)
{
    struct peers *p = r->peers;
    struct request *one = p->waiting_count < CLAIM_WAITS_MAX ? forward_split(r, i) : NULL;

    if (one == NULL) {
        return NULL;
    }
    one->kind = REQUEST_WAITING;
    one->link = r->link;
    one->deadline = until;
    one->next = p->waiting;
    if (one->next != NULL) {
        one->next->prev = one;
    }
    p->waiting = one;
    p->waiting_count++;
    one->deferred.client->ring = CLIENT_RING_RETRY;
    peers_wake_by(p, until);
    return one;
}

static void
wait_end(struct request *r)
{
    struct peers *p = r->peers;
    const struct worker *w = p->worker;

    *(r->prev != NULL ? &r->prev->next : &p->waiting) = r->next;
    if (r->next != NULL) {
        r->next->prev = r->prev;
    }
    p->waiting_count--;
    r->link = NULL;
    r->asked = w->now; /* the wait is no delay of a node */
    r->deadline = w->now + SETTINGS_LIVE(w->node->settings->cluster.peer_timeout);
    forward_retry_start(r, w->now);
}

/* Ends the waits that the client's new claim forbids. */
static void
waits_review(struct client *d)
{
    for (struct deferred *at = d->deferred; at != NULL; at = at->next) {
        struct request *r = (struct request *)at;

        if (at->reason == DEFERRED_FORWARD && r->kind == REQUEST_WAITING && r->link != NULL &&
            refill_has_precedence(d, r->rank)) {
            wait_end(r);
        }
    }
}

/* Returns false if the read may not wait. */
static bool
read_wait(struct request *r, unsigned i, const struct command *c, const struct reply_claim *claim)
{
    usec_t now = r->peers->worker->now;
    usec_t until = refill_wait_limit(r->deferred.client, c, claim);
    usec_t look = r->link != NULL || until < now + LOOK_EVERY ? until : now + LOOK_EVERY;
    struct request *one = until > now && !key_is_busy(r, i, c->key) ? wait_begin(r, i, look) : NULL;
    struct peer_frame await = { .word = claim->word };

    if (one != NULL) {
        waited_note(r->link, c->key, claim);
        one->rank = refill_rank(claim);
        await.id = one->id;
        await.wait_usec = (uint32_t)(until - now);
    }
    primary_tell(r->link, await, c->key);
    return one != NULL;
}

static void
miss_send(struct request *r, unsigned i, const struct command *c)
{
    struct client *d = r->deferred.client;
    struct command room;

    if (d->worker->view->is_gateway) {
        outcomes_note_failure(d, c, true);
    }
    deferred_reply(d, &(struct deferred_target){ .slot = r->slot[i] },
                   sent_keys_command(d, c, &room),
                   &(struct reply){ .code = RPL_MISS, .key_binary = c->key_binary });
    if (r->link != NULL) { /* a retry on this node records its own */
        forward_record_latency(r, i);
    }
}

void
refill_read_take(struct request *r, unsigned i, struct reply_claim claim)
{
    struct client *d = r->deferred.client;
    struct frame_iter_walk k;

    frame_iter_find(&k, r, i);
    if (k.c.op != OP_GET && k.c.op != OP_GETS && k.c.op != OP_META_GET) { /* a faulty primary */
        if (d != NULL) {
            forward_fail_reply(d, r->slot[i], &k.c, RPL_PEER_BUSY);
        }
        return;
    }
    if (r->kind == REQUEST_COALESCED && claim.left_usec == 0) {
        claim.left_usec = claim.refill_usec; /* the read that it has joined holds the claim */
    }
    if (claim.left_usec > 0) {
        if (d == NULL || read_wait(r, i, &k.c, &claim)) {
            return;
        }
    } else if (d != NULL && refill_hold(d, &k.c, &claim, r->link ? r->link->node : 0)) {
        waits_review(d);
    } else {
        primary_tell(r->link, (struct peer_frame){ .flags = PEER_DROP, .word = claim.word },
                     k.c.key);
    }
    if (d != NULL) {
        miss_send(r, i, &k.c);
    }
}

static void
claim_leave(struct worker *w, const struct refill_held_claim *held)
{
    if (held->primary == 0) {
        refill_leave(w, held->key, held->word);
        return;
    }
    struct link *l = peers_at(w->peers, view_find(w->view, held->primary));

    if (l != NULL && (peers_node_can(l, CAN_LEFT_CLAIMS) || !waited_too_long(w, held->key))) {
        primary_tell(l, (struct peer_frame){ .flags = PEER_DROP | PEER_LEFT, .word = held->word },
                     held->key);
    }
}

void
refill_read_close(struct client *d)
{
    struct worker *w = d->worker;
    struct refill_held_claim held;

    while (d->refill != NULL && refill_held_take(w->refill_held, &d->refill->held, &held) &&
           held.until + POOLS_REFILL_MAX > w->now) { /* pools differ in their times */
        if (held.until > w->now) {
            claim_leave(w, &held);
        }
    }
    free(d->refill);
    d->refill = NULL;
}

bool
refill_read_on_await(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    struct request *r = peers_request(l->peers, f->id);

    (void)now;
    if (r != NULL && r->link == l && r->kind == REQUEST_WAITING) {
        wait_end(r);
    }
    return body.len == 0;
}

void
refill_read_resume(struct peers *p, const struct link *l, usec_t now)
{
    for (struct request *r = p->waiting, *next; r != NULL; r = next) {
        next = r->next;
        struct refill_reader *reader = r->deferred.client ? r->deferred.client->refill : NULL;

        if (l != NULL && r->link == l && reader != NULL && reader->until > now) {
            reader->left = reader->until - now; /* for the next primary */
            reader->until = 0;
        }
        if (r->deadline <= now || (l != NULL && r->link == l)) {
            wait_end(r);
        } else {
            peers_wake_by(p, r->deadline);
        }
    }
}
