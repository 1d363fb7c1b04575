#include "node/forward/refill_read.h"
#include "node/core/claim_wait.h"
#include "node/core/refill.h"
#include "node/forward/forward.h"
#include "node/forward/forward_retry.h"
#include "node/forward/outcomes.h"
#include "node/forward/sent_keys.h"
#include "node/peer/frame_iter.h"
#include "node/peer/peers.h"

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
    } else if (d != NULL && refill_hold(d, &k.c, &claim)) {
        waits_review(d);
    } else {
        primary_tell(r->link, (struct peer_frame){ .flags = PEER_DROP, .word = claim.word },
                     k.c.key);
    }
    if (d != NULL) {
        miss_send(r, i, &k.c);
    }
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
