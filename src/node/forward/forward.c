#include "node/forward/forward.h"
#include "base/num.h"
#include "node/core/reply_writer.h"
#include "node/core/worker.h"
#include "node/forward/forward_coalesce.h"
#include "node/forward/forward_retry.h"
#include "node/forward/forward_stall.h"
#include "node/peer/frame_iter.h"
#include "node/peer/peers.h"
#include "node/replication/replicate.h"
#include "node/stats/slow_commands.h"
#include "store/store_replication.h"
#include "types/tracepoints.h"

#include <assert.h>

#define PARTS_RATE 4 /* bytes per microsecond; extends the deadline of a large value */

_Static_assert(BATCH_MAX <= 64, "request.begun has a bit for each command of a frame");

/* -- error replies ----------------------------------------------------------------------------- */

/* True for a read without side effects, for which a miss is always a valid reply. */
static bool
command_is_plain_get(const struct command *c)
{
    uint64_t more = META_BIT('N') | META_BIT('T') | META_BIT('R') | META_BIT('E') | META_BIT('c');

    return c->op == OP_GET || c->op == OP_LOOK ||
           (c->op == OP_META_GET && (c->meta.has & more) == 0);
}

bool
forward_reports_error(const struct worker *w, const struct command *c)
{
    return SETTINGS_LIVE(w->node->settings->cluster.peer_error) == SETTINGS_PEER_ERROR_ERROR ||
           !command_is_plain_get(c);
}

void
forward_error_reply(struct worker *w, const struct command *c, enum reply_code why, struct reply *r)
{
    bool loud = forward_reports_error(w, c);

    *r = (struct reply){ .code = loud ? why : RPL_MISS };
    metric_add(&w->metrics, loud ? M_FORWARD_ERRORS : M_FORWARD_MISSES, 1);
}

void
forward_fail_reply(struct client *d, struct replyq_segment *slot, const struct command *c,
                   enum reply_code why)
{
    char text[PROTO_HEAD_MAX];
    struct reply r;
    size_t n;

    forward_error_reply(d->worker, c, why, &r);
    n = reply_writer_head(c, &r, text);
    if (c->protocol == PROTO_TEXT && c->op <= OP_GATS && !c->last && r.code != RPL_MISS) {
        d->line_failed = true; /* a multiget reports the error once, at its end */
        n = 0;
    }
    if (!replyq_fill_copy(&d->out, slot, text, n)) {
        replyq_fill(&d->out, slot, NULL, 0);
        d->lost = true;
    }
}

/* -- sending ----------------------------------------------------------------------------------- */

/* Adds the command to a frame. Returns false if out of memory. */
static bool
frame_command(struct client *d, struct link *l, const struct command *c, enum peer_value value,
              struct item *item, struct replyq_segment *slot)
{
    struct worker *w = d->worker;
    size_t inlined = value == PEER_VALUE_HERE ? c->value_len : 0, n;
    char *room = link_room(l, d, PEER_COMMAND_MAX + inlined, w->now);

    if (!room) {
        return false;
    }
    n = peer_write_command(c, value, room);
    if (inlined > 0 && item) {
        store_read_value(w->node->store, item, room + n);
    } else if (inlined > 0) {
        memcpy(room + n, c->value.ptr, inlined);
    }
    if (slot && forward_coalesce_try(d, l, c, room, n, slot)) {
        return true;
    }
    link_add(l, n + inlined, slot);
    metric_add(&w->metrics, M_FORWARDED, 1);
    return true;
}

enum reply_code
forward_command(struct client *d, uint16_t target, const struct command *c, enum peer_value value,
                struct item *item)
{
    struct worker *w = d->worker;
    struct link *l = peers_at(w->peers, target);
    struct replyq_segment *slot;

    if (!l || (d->has_timed_out && forward_stall_skips(d, l)) || !link_allow(l, w->now)) {
        store_drop(w->ctx, item);
        return l && l->state == LINK_UP ? RPL_PEER_BUSY : RPL_PEER_DOWN;
    }
    slot = reply_writer_flush(w, &d->out) ? replyq_reserve(&d->out, &w->replyq) : NULL;
    if (!slot) {
        d->lost = true;
        store_drop(w->ctx, item);
        return RPL_PEER_BUSY;
    }
    if (value == PEER_VALUE_PARTS) {
        link_finish(l); /* it needs its own frame */
    }
    if (!frame_command(d, l, c, value, item, slot)) {
        replyq_fill(&d->out, slot, NULL, 0);
        store_drop(w->ctx, item);
        return RPL_PEER_BUSY;
    }
    if (value == PEER_VALUE_PARTS) {
        l->open_frame->deadline += (usec_t)c->value_len / PARTS_RATE;
        forward_retry_add_value(l, item);
    } else {
        store_drop(w->ctx, item);
        peers_mark_open(w->peers, l);
    }
    return RPL_NOTHING;
}

void
forward_batch_end(struct worker *w)
{
    peers_finish(w->peers);
}

unsigned
forward_flush(struct client *d, const struct command *c)
{
    struct worker *w = d->worker;
    unsigned told = 0;

    for (uint16_t i = 0; i < w->view->count; i++) {
        const struct view_node *n = &w->view->node[i];
        struct link *l = peers_at(w->peers, i);

        if (!l || n->state == MEMBER_LEFT || (n->state == MEMBER_DEAD && !n->in_ring)) {
            continue; /* its data is never read */
        }
        if (n->state == MEMBER_DEAD) {
            /* It may return with its old data, unless it must resync, which delivers the flush. */
            d->flush_failed |= n->place != RING_SYNCING && n->place != RING_REPLACED;
            continue;
        }
        link_finish(l);
        if (!link_allow(l, w->now) || !frame_command(d, l, c, PEER_VALUE_NONE, NULL, NULL)) {
            d->flush_failed = true;
            continue;
        }
        l->open_frame->kind = REQUEST_FLUSH;
        memset(l->recent, 0, sizeof l->recent);
        link_finish(l);
        told++;
    }
    return told;
}

/* -- waiting clients --------------------------------------------------------------------------- */

static void
waiter_leave(struct request *r)
{
    struct request **at = &r->waiter->requests;

    while (*at != r) {
        assert(*at);
        at = &(*at)->waiter_next;
    }
    *at = r->waiter_next;
    r->waiter = NULL;
}

void
forward_cancel(struct client *d)
{
    while (d->requests) {
        struct request *r = d->requests;

        d->requests = r->waiter_next;
        r->waiter = NULL;
    }
    if (d->worker->peers) {
        peers_forget_client(d->worker->peers, d);
    }
}

void
forward_end(struct request *r)
{
    struct peers *p = r->peers;

    if (r->waiter) {
        peers_answered(p, r->waiter);
        waiter_leave(r);
    }
    peers_request_free(p, r);
}

void
forward_record_latency(const struct request *r, unsigned i)
{
    struct worker *w = r->peers->worker;
    usec_t took = w->now - r->asked;
    struct frame_iter_walk k;

    latency_add(w, LATENCY_FORWARDED, took, 1);
    PROBE(forwarded, w->index, r->link ? r->link->node : 0, took);
    if (__builtin_expect(slow_commands_is(w, took), 0) && slow_commands_has_room(w)) {
        frame_iter_find(&k, r, i);
        slow_commands_forwarded(w, &k.c, r->link ? r->link->node : 0, took);
    }
}

/* -- failing requests -------------------------------------------------------------------------- */

void
forward_fail(struct request *r, enum reply_code why)
{
    struct client *d = r->waiter;
    struct frame_iter_walk k;

    while (r->joiners) {
        struct request *j = r->joiners;

        r->joiners = j->join_next;
        forward_fail(j, why); /* which has no joiners itself */
    }
    frame_iter_walk(&k, r);
    for (unsigned i = 0; i < r->count && d; i++) {
        frame_iter_next(&k);
        if ((r->begun >> i & 1) != 0 && r->slot[i]) {
            /* The value's header is already queued, so no error reply can follow. */
            replyq_fill(&d->out, r->slot[i], NULL, 0);
            d->lost = true;
        } else if (r->slot[i]) {
            forward_fail_reply(d, r->slot[i], &k.c, why);
            forward_record_latency(r, i);
        }
    }
    if (d && r->kind == REQUEST_FLUSH) {
        d->flush_failed = true;
    }
    forward_stall_note(r);
    forward_end(r);
}

/* -- receiving replies ------------------------------------------------------------------------- */

/* Fails the i-th command, which the peer did not execute. */
static void
answer_failure(struct request *r, unsigned i, enum reply_code why)
{
    struct frame_iter_walk k;

    frame_iter_walk(&k, r);
    for (unsigned n = 0; n <= i; n++) {
        frame_iter_next(&k);
    }
    forward_fail_reply(r->waiter, r->slot[i], &k.c, why);
    forward_record_latency(r, i);
}

/* Makes `one` a request for the i-th command of r, with the same reserved reply. */
static void
forward_copy(struct request *one, const struct request *r, unsigned i)
{
    struct frame_iter_walk k;

    frame_iter_find(&k, r, i);
    one->waiter = r->waiter;
    one->block = r->block;
    sendq_hold(one->block);
    one->at = (uint32_t)(k.entry.ptr - r->block->bytes) - PEER_HEADER; /* as if it had a frame */
    one->len = PEER_HEADER + (uint32_t)k.entry.len;
    one->deadline = r->deadline;
    one->asked = r->asked;
    one->is_unsure = r->is_unsure;
    one->slot[0] = r->slot[i];
    one->count = 1;
    one->missing = 1;
    link_await(one);
}

/* Handles NOT_OWNER, which means that the views differ; named is the peer's primary, or 0.
 * Retries at once, then with backoff. Without replicas, a repeated redirect fails the command. */
static void
answer_not_owner(struct request *r, unsigned i, node_id named, usec_t now)
{
    struct request *one = peers_request_new(r->peers);
    bool again = r->turned_away == 0 || named == 0 || r->waiter->worker->view->replicas > 1;

    metric_add(&r->waiter->worker->metrics, M_NOT_OWNER, 1);
    if (!one || !again) {
        if (one) {
            peers_request_free(r->peers, one);
        }
        answer_failure(r, i, RPL_PEER_DOWN);
        return;
    }
    forward_copy(one, r, i);
    one->item = r->item;
    r->item = NULL;
    one->turned_away = (uint8_t)(r->turned_away + (r->turned_away < UINT8_MAX));
    one->named = named != r->link->node ? named : 0;
    forward_retry_start(one, now + forward_retry_backoff(r->turned_away));
}

/* Takes a node's version for flush_all, unless its clock is wrong. Nodes of 0.1.0 report none. */
static void
answer_flush(struct client *d, struct slice reply)
{
    usec_t max = d->worker->node->settings->cluster.max_clock_ahead;
    uint64_t version;

    if (reply.len < 2 || !num_parse_u64(slice_of(reply.ptr, reply.len - 2), &version)) {
        d->flush_failed |= !slice_is(reply, "OK\r\n");
        return;
    }
    d->flush_again |= (version & PEER_FLUSH_AGAIN) != 0;
    version &= ~PEER_FLUSH_AGAIN;
    if (version > d->flush_version &&
        (max == 0 || store_time_of(version) - store_time_of(d->flush_version) <= max)) {
        d->flush_version = version;
    }
}

/* Updates the estimated reply size from a reply of n bytes, or the start of a chunked one. */
static void
answer_learn(struct client *d, size_t n, bool is_long)
{
    size_t was = client_expected_reply(d);

    if (!is_long) {
        d->expect = (uint32_t)(was - was / 4 + n / 4);
    } else if (was < CLIENT_EXPECT_LONG) {
        d->expect = CLIENT_EXPECT_LONG;
    }
}

/* Delivers the reply to the i-th command. Returns true if it is complete. */
static bool
answer_take(struct request *r, unsigned i, const struct peer_entry *e, struct slice bytes)
{
    struct client *d = r->waiter;
    struct replyq_segment *between;

    if (r->kind == REQUEST_FLUSH) {
        if (d) {
            answer_flush(d, e->kind == PEER_ANSWER ? bytes : slice_of("", 0));
        }
        return true;
    }
    if (e->kind == PEER_ANSWER_PARTS) {
        if (d) {
            between = replyq_fill_partial(&d->out, &d->worker->replyq, r->slot[i],
                                          slice_of(bytes.ptr, bytes.len - e->tail),
                                          slice_from(bytes, bytes.len - e->tail));
            d->lost = d->lost || !between;
            r->slot[i] = between ? between : r->slot[i];
            answer_learn(d, bytes.len, true);
        }
        r->begun |= UINT64_C(1) << i;
        return false;
    }
    if (d && e->kind == PEER_NOT_OWNER) {
        node_id named;

        memcpy(&named, bytes.ptr, sizeof named);
        answer_not_owner(r, i, named, d->worker->now);
    } else if (d && e->kind == PEER_EXPIRED) {
        answer_failure(r, i, RPL_PEER_BUSY);
    } else if (d) {
        replyq_fill(&d->out, r->slot[i], bytes.ptr, bytes.len);
        answer_learn(d, bytes.len, false);
        forward_record_latency(r, i);
    }
    r->slot[i] = NULL;
    return true;
}

/* Wakes the client of a coalesced request, which has borrowed part of a reply. */
static void
joiner_answered(const struct request *j)
{
    if (j->waiter) {
        peers_answered(j->link->peers, j->waiter);
    }
}

/* Delivers the reply to the coalesced requests. */
static void
joiners_take(struct request *r, unsigned i, const struct peer_entry *e, struct slice bytes)
{
    for (struct request **at = &r->joiners, *j; (j = *at) != NULL;) {
        if (j->join_index != i) {
            at = &j->join_next;
        } else if (answer_take(j, 0, e, bytes)) {
            *at = j->join_next;
            forward_end(j);
        } else {
            joiner_answered(j);
            at = &j->join_next;
        }
    }
}

/* Accounts for `answered` completed replies. */
static void
request_answered(struct link *l, struct request *r, unsigned answered)
{
    r->missing = (uint16_t)(r->missing - answered);
    link_stats_add(l->row, PEER_ROW_ANSWERED, answered);
    if (r->missing == 0) {
        link_take_off(l, r);
        forward_end(r);
    } else if (r->waiter) {
        peers_answered(l->peers, r->waiter);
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

bool
forward_on_replies(struct link *l, const struct peer_frame *f, struct slice body)
{
    struct request *r = request_find(l, f->id);
    unsigned answered = 0;
    bool good = true;

    if (!r) {
        return true; /* late reply */
    }
    if ((unsigned)f->first + f->count > r->count) {
        return false;
    }
    if (__builtin_expect(r->item != NULL, 0)) { /* a refusal comes before the value's end */
        bulkq_cancel(&l->bulk, l->peers->worker->ctx, r->id);
    }
    for (unsigned i = f->first; i < (unsigned)f->first + f->count; i++) {
        struct peer_entry e;
        struct slice bytes;

        if (peer_read_entry(&body, &e, &bytes) != PEER_OK) {
            good = false; /* earlier entries stay delivered */
            break;
        }
        if (r->slot[i] || r->kind == REQUEST_FLUSH) {
            joiners_take(r, i, &e, bytes);
            answered += answer_take(r, i, &e, bytes);
        }
    }
    request_answered(l, r, answered);
    return good && body.len == 0;
}

/* Delivers a chunk of the reply to the i-th command. */
static void
part_take(struct request *r, unsigned i, struct slice body, bool last)
{
    struct client *d = r->waiter;
    struct replyq_segment *rest;

    if (d && last) {
        replyq_fill(&d->out, r->slot[i], body.ptr, body.len);
        forward_record_latency(r, i);
    } else if (d) {
        rest =
            replyq_fill_partial(&d->out, &d->worker->replyq, r->slot[i], body, (struct slice){ 0 });
        d->lost = d->lost || !rest;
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
    if (f->first >= r->count || !r->slot[f->first] || (r->begun >> f->first & 1) == 0) {
        return false;
    }
    joiners_part(r, f->first, body, last);
    part_take(r, f->first, body, last);
    /* A large reply does not time out while chunks arrive. */
    l->parts_at = l->peers->worker->now;
    request_answered(l, r, last);
    return true;
}

/* -- timeouts ---------------------------------------------------------------------------------- */

/*
 * Extends the deadline while the link receives data, and returns true if it did. Replies come
 * roughly in order, so the request is probably queued, not lost. Extensions are unlimited while
 * chunks arrive, otherwise at most LINK_RENEWALS_MAX. A request that has been redirected twice gets
 * none of those: each would allow further retries, without an end.
 */
static bool
request_may_wait(struct request *r, usec_t now)
{
    struct link *l = r->link;
    usec_t time = SETTINGS_LIVE(l->peers->worker->node->settings->cluster.peer_timeout);

    if (l->parts_at + time > now) {
        link_renew(l, r, l->parts_at + time);
        return true;
    }
    if (l->heard + time > now && r->renewals < LINK_RENEWALS_MAX && r->turned_away < 2) {
        r->renewals++;
        link_renew(l, r, l->heard + time);
        return true;
    }
    return false;
}

void
forward_expire(struct link *l, usec_t now)
{
    bool unsent = false;

    while (l->first && l->first->deadline <= now) {
        struct request *r = l->first;

        if (request_has_records(r)) {
            replicate_expire(l, r, now);
            continue;
        }
        if (request_may_wait(r, now)) {
            continue;
        }
        link_take_off(l, r);
        metric_add(&l->peers->worker->metrics, M_FORWARD_TIMEOUTS, 1);
        link_stats_add(l->row, PEER_ROW_TIMEOUTS, 1);
        link_failed(l, false, now);
        forward_fail(r, RPL_PEER_TIMEOUT);
        unsent = l->state != LINK_UP;
    }
    if (unsent) {
        /* empties the queue: the next connection must not deliver them */
        forward_retry_link(l, now);
    }
}
