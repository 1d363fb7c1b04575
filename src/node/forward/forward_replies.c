/*
 * forward_replies.c - delivers the replies of a primary to the clients that wait for them.
 */
#include "base/num.h"
#include "node/core/deferred.h"
#include "node/forward/cluster_walk.h"
#include "node/forward/conditional_read.h"
#include "node/forward/forward.h"
#include "node/forward/forward_pull.h"
#include "node/forward/forward_retry.h"
#include "node/forward/near_track.h"
#include "node/forward/outcomes.h"
#include "node/forward/overload.h"
#include "node/forward/refill_read.h"
#include "node/forward/sent_keys.h"
#include "node/peer/frame_iter.h"
#include "node/peer/peers.h"
#include "store/store_replication.h"

/* Fails the i-th command, which the peer did not execute. */
static void
answer_failure(struct request *r, unsigned i, enum reply_code why)
{
    struct frame_iter_walk k;

    frame_iter_walk(&k, r);
    for (unsigned n = 0; n <= i; n++) {
        frame_iter_next(&k);
    }
    forward_fail_reply(r->deferred.client, r->slot[i], &k.c, why);
    forward_record_latency(r, i);
}

struct request *
forward_split(struct request *r, unsigned i)
{
    struct request *one = peers_request_new(r->peers);
    struct frame_iter_walk k;

    if (!one) {
        return NULL;
    }
    frame_iter_find(&k, r, i);
    deferred_attach(&one->deferred, r->deferred.client, DEFERRED_FORWARD);
    one->block = r->block;
    sendq_hold(one->block);
    one->at = (uint32_t)(k.entry.ptr - r->block->bytes) - PEER_HEADER; /* as if it had a frame */
    one->len = PEER_HEADER + (uint32_t)k.entry.len;
    one->origin = r->origin;
    one->slot[0] = r->slot[i];
    one->count = 1;
    one->missing = 1;
    near_track_move(r, i, one);
    return one;
}

/* Handles NOT_OWNER, which means that the views differ; named is the peer's primary, or 0.
 * Retries at once, then with backoff. Without replicas, a repeated redirect fails the command. */
static void
answer_not_owner(struct request *r, unsigned i, node_id named, usec_t now)
{
    struct worker *w = r->peers->worker;
    bool again = r->turned_away == 0 || named == 0 || w->view->replicas > 1;
    struct request *one = again ? forward_split(r, i) : NULL;

    metric_add(&w->metrics, M_NOT_OWNER, 1);
    if (!one) {
        answer_failure(r, i, RPL_PEER_DOWN);
        return;
    }
    one->deadline = overload_renew(r);
    one->asked = r->asked;
    one->awaited = request_awaited(r, w->now);
    one->is_unsure = r->is_unsure;
    one->item = r->item;
    r->item = NULL;
    one->turned_away = (uint8_t)(r->turned_away + (r->turned_away < UINT8_MAX));
    one->refuser = r->link->node;
    one->named = named != r->link->node ? named : 0;
    forward_retry_start(one, now + forward_retry_backoff(r->turned_away));
}

/* Takes a node's version for flush_all, unless its clock is wrong. Nodes of 0.1.0 report none. */
static __attribute__((cold, noinline)) void
answer_flush(struct client *d, struct slice reply)
{
    usec_t max = d->worker->node->settings->cluster.max_clock_ahead;
    uint64_t version;

    if (reply.len < 2 || !num_parse_u64(slice_of(reply.ptr, reply.len - 2), &version)) {
        d->flush_failed |= !slice_is(reply, "OK\r\n");
        d->flush_refused |= reply.len >= 2 && slice_is(slice_of(reply.ptr, reply.len - 2),
                                                       reply_text(RPL_FLUSH_REFUSED));
        return;
    }
    d->flush_again |= (version & PEER_FLUSH_AGAIN) != 0;
    version &= ~PEER_FLUSH_AGAIN;
    if (version > d->flush_version &&
        (max == 0 || store_time_of(version) - store_time_of(d->flush_version) <= max)) {
        d->flush_version = version;
    }
}

/* Updates the estimated reply size and the link's credit from a reply of n bytes. */
static inline void
answer_learn(const struct request *r, size_t n)
{
    struct client *d = r->deferred.client;
    size_t was = client_expected_reply(d), units = n / CLIENT_REPLY_UNIT;

    if (d->expect > 0) {
        units = (d->reply_units + units + (units > d->reply_units)) / 2;
    } else { /* clients that time out come back on new connections, with the same requests */
        uint32_t *mean = &d->worker->fair.first_reply;

        *mean = *mean - *mean / 8 + (uint32_t)(n < PEER_INLINE_MAX ? n : PEER_INLINE_MAX - 8) / 8;
    }
    d->reply_units = (uint8_t)(units < UINT8_MAX ? units : UINT8_MAX);
    d->expect = (uint32_t)(was - was / 4 + n / 4);
    if (n >= CONDITIONAL_READ_MIN) {
        conditional_read_earn(r->link, n);
    }
}

void
forward_fill_around(struct request *r, unsigned i, struct slice text, size_t tail)
{
    struct client *d = r->deferred.client;
    struct replyq_segment *between =
        replyq_fill_partial(&d->out, &d->worker->replyq, r->slot[i],
                            slice_of(text.ptr, text.len - tail), slice_from(text, text.len - tail));

    d->lost = d->lost || !between;
    r->slot[i] = between ? between : r->slot[i];
}

/* Begins a reply with a chunked value. Returns true if the reply has ended. */
static bool
answer_begin(struct request *r, unsigned i, const struct peer_entry *e, struct slice bytes)
{
    struct client *d = r->deferred.client;
    size_t size = e->kib > 0 ? (size_t)e->kib << 10 : CLIENT_EXPECT_LONG;

    r->begun |= UINT64_C(1) << i;
    if (d) { /* the estimate rises to that size at once */
        size = size < WORKER_OWES_MAX ? size : WORKER_OWES_MAX;
        answer_learn(r, size);
        d->expect = d->expect > size ? d->expect : (uint32_t)size;
    }
    return forward_pull_begin(r, i, e, bytes);
}

/* Completes the reply with the copy that the primary has confirmed. */
static __attribute__((noinline)) void
answer_same(struct request *r, unsigned i, const struct peer_entry *e, struct slice text)
{
    size_t len = conditional_read_confirm(r, i, e, text);

    if (len == 0) {
        answer_failure(r, i, RPL_PEER_BUSY);
        return;
    }
    answer_learn(r, len < WORKER_OWES_MAX ? len : WORKER_OWES_MAX);
    forward_record_latency(r, i);
}

/* Delivers the reply to the i-th command. Returns true if it is complete. */
static bool
answer_take(struct request *r, unsigned i, const struct peer_entry *e, struct slice bytes)
{
    struct client *d = r->deferred.client;

    if (r->kind == REQUEST_FLUSH) {
        bytes = e->kind == PEER_ANSWER ? bytes : slice_of("", 0);
        if (d && d->begun == BEGUN_WALK) {
            cluster_walk_on_reply(d, r->link->node, bytes);
        } else if (d) {
            answer_flush(d, bytes);
        }
        return true;
    }
    if (e->kind == PEER_ANSWER_PARTS || e->kind == PEER_ANSWER_HELD) {
        return answer_begin(r, i, e, bytes);
    }
    if (d && e->kind == PEER_ANSWER) {
        replyq_fill(&d->out, r->slot[i], bytes.ptr, bytes.len);
        answer_learn(r, bytes.len);
        forward_record_latency(r, i);
    } else if (d && e->kind == PEER_ANSWER_SAME) {
        answer_same(r, i, e, bytes);
    } else if (d && e->kind == PEER_NOT_OWNER) {
        node_id named;

        memcpy(&named, bytes.ptr, sizeof named);
        answer_not_owner(r, i, named, d->worker->now);
    } else if (e->kind == PEER_CLAIMED) {
        struct reply_claim claim;

        memcpy(&claim, bytes.ptr, sizeof claim);
        refill_read_take(r, i, claim);
    } else if (d) {
        answer_failure(r, i, RPL_PEER_BUSY);
    }
    r->slot[i] = NULL;
    return true;
}

/* Wakes the client of a coalesced request, which has borrowed part of a reply. */
static void
joiner_answered(const struct request *j)
{
    if (j->deferred.client) {
        blocked_wake(j->deferred.client);
    }
}

/* Accounts for `answered` completed replies. */
static void
request_answered(struct link *l, struct request *r, unsigned answered)
{
    r->missing = (uint16_t)(r->missing - answered);
    link_stats_add(l->row, PEER_ROW_ANSWERED, answered);
    if (r->missing == 0) {
        usec_t now = l->peers->worker->now;

        if (__builtin_expect(now - r->asked >= LINK_LATE, 0) && r->awaited == 0 && !r->is_paused) {
            link_note_delay(l, r->asked, now);
        }
        link_take_off(l, r);
        forward_end(r);
    } else if (r->deferred.client) {
        blocked_wake(r->deferred.client);
        if (__builtin_expect(r->held != 0, 0)) {
            forward_pull_settle(r);
        }
    }
}

/* Delivers the reply to the coalesced requests. */
static inline __attribute__((always_inline)) void
joiners_take(struct request *r, unsigned i, const struct peer_entry *e, struct slice bytes)
{
    for (struct request **at = &r->joiners, *j; (j = *at) != NULL;) {
        if (j->join_index != i) {
            at = &j->join_next;
        } else if (e->kind == PEER_ANSWER_HELD) { /* each client reads at its own speed */
            *at = j->join_next;
            forward_pull_share(r, i, j);
            request_answered(j->link, j, answer_take(j, 0, e, bytes));
        } else if (answer_take(j, 0, e, bytes)) {
            *at = j->join_next;
            forward_end(j);
        } else {
            joiner_answered(j);
            at = &j->join_next;
        }
    }
}

/* Returns the request with this id if it is in flight on this link, else NULL. */
static struct request *
request_find(const struct link *l, uint64_t id)
{
    struct request *r = peers_request(l->peers, id);

    if (!r || r->link != l) {
        return NULL;
    }
    return r->kind == REQUEST_COMMANDS || r->kind == REQUEST_FLUSH ? r : NULL;
}

static inline bool
is_for_client(enum peer_entry_kind kind)
{
    return kind != PEER_NOT_OWNER && kind != PEER_EXPIRED && kind != PEER_CLAIMED;
}

/* Inlined, so that a node pays nothing for what only a gateway does. */
static inline __attribute__((always_inline)) bool
replies_take(struct link *l, const struct peer_frame *f, struct slice body, const bool is_gateway,
             const bool has_prefix)
{
    struct request *r = request_find(l, f->id);
    unsigned answered = 0;
    bool good = true;

    if (!r) {
        forward_pull_drop_late(l, f, body);
        return true;
    }
    if ((unsigned)f->first + f->count > r->count) {
        return false;
    }
    if (__builtin_expect(r->item != NULL, 0)) { /* a refusal comes before the value's end */
        bulkq_cancel(&l->bulk, l->peers->worker->ctx, r->id);
    }
    struct outcomes_cursor commands = outcomes_begin(r), keys = commands;

    for (unsigned i = f->first; i < (unsigned)f->first + f->count; i++) {
        struct peer_entry e;
        struct slice bytes;

        if (peer_read_entry(&body, &e, &bytes) != PEER_OK) {
            good = false; /* earlier entries stay delivered */
            break;
        }
        if (r->slot[i] && (r->begun >> i & 1) != 0) {
            good = false; /* a second reply */
            break;
        }
        if (is_gateway && (r->near >> i & 1) != 0 && r->slot[i] && e.kind != PEER_NOT_OWNER) {
            near_track_reply(commands, r, i, &e, bytes);
        } else if (__builtin_expect(e.has_tag || l->read_credit > 0, 0) && r->slot[i]) {
            (void)conditional_read_keep(r, i, &e, bytes, false);
        }
        if (is_gateway && r->slot[i] && is_for_client(e.kind)) {
            outcomes_note(&commands, r, i, &e, bytes);
        }
        if (has_prefix && r->slot[i] && is_for_client(e.kind)) {
            bytes = sent_keys_restore(&keys, r, i, bytes);
        }
        if (r->slot[i] || r->kind == REQUEST_FLUSH) {
            joiners_take(r, i, &e, bytes);
            answered += answer_take(r, i, &e, bytes);
        }
    }
    request_answered(l, r, answered);
    return good && body.len == 0;
}

bool
forward_on_replies(struct link *l, const struct peer_frame *f, struct slice body)
{
    return replies_take(l, f, body, false, false);
}

bool
forward_on_gateway_replies(struct link *l, const struct peer_frame *f, struct slice body)
{
    (void)near_track_is_on(l->peers);
    return replies_take(l, f, body, true, false);
}

bool
forward_on_prefixed_replies(struct link *l, const struct peer_frame *f, struct slice body)
{
    (void)near_track_is_on(l->peers);
    return replies_take(l, f, body, true, true);
}

/* Delivers a chunk of the reply to the i-th command. */
static void
part_take(struct request *r, unsigned i, struct slice body, bool last)
{
    struct client *d = r->deferred.client;
    struct replyq_segment *rest;

    if (d && last && (r->held >> i & 1) == 0) {
        forward_record_latency(r, i);
    }
    if (d) {
        forward_pull_received(r, i, body.len, last);
    }
    if (d && last) {
        replyq_fill(&d->out, r->slot[i], body.ptr, body.len);
    } else if (d) {
        rest =
            replyq_fill_partial(&d->out, &d->worker->replyq, r->slot[i], body, (struct slice){ 0 });
        d->lost = d->lost || !rest;
        if (r->held != 0) { /* the next piece is pulled only after this one is sent */
            replyq_set_boundary_at(r->slot[i]);
        }
        r->slot[i] = rest ? rest : r->slot[i];
    }
    if (last) {
        r->slot[i] = NULL;
    }
}

/* Delivers the chunk to the coalesced requests. */
static void
joiners_part(struct request *r, unsigned i, struct slice body, bool last)
{
    for (struct request **at = &r->joiners, *j; (j = *at) != NULL;) {
        if (j->join_index != i) {
            at = &j->join_next;
            continue;
        }
        part_take(j, 0, body, last);
        if (last) {
            *at = j->join_next;
            forward_end(j);
        } else {
            joiner_answered(j);
            at = &j->join_next;
        }
    }
}

bool
forward_on_chunk(struct link *l, const struct peer_frame *f, struct slice body)
{
    struct request *r = request_find(l, f->id);
    bool last = (f->flags & PEER_LAST) != 0;

    if (!r) {
        return true;
    }
    if (f->first >= r->count || (r->begun >> f->first & 1) == 0) {
        return false;
    }
    if (!r->slot[f->first]) {
        return (r->held >> f->first & 1) != 0; /* it was cancelled */
    }
    if ((f->flags & PEER_REFUSED) != 0) { /* the primary needed the memory */
        if ((r->held >> f->first & 1) == 0) {
            return false;
        }
        forward_pull_fail(r, f->first, RPL_PEER_BUSY);
        request_answered(l, r, 1);
        return true;
    }
    conditional_read_keep_chunk(r, f->first, body);
    joiners_part(r, f->first, body, last);
    part_take(r, f->first, body, last);
    /* A large reply does not time out while chunks arrive. */
    l->parts_at = l->peers->worker->now;
    request_answered(l, r, last);
    return true;
}
