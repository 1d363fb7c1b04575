#include "node/forward/forward.h"
#include "node/core/app_stats.h"
#include "node/core/deferred.h"
#include "node/core/delay_cause.h"
#include "node/forward/conditional_read.h"
#include "node/forward/forward_coalesce.h"
#include "node/forward/forward_pull.h"
#include "node/forward/forward_retry.h"
#include "node/forward/forward_stall.h"
#include "node/forward/near_track.h"
#include "node/forward/outcomes.h"
#include "node/forward/overload.h"
#include "node/forward/sent_keys.h"
#include "node/peer/frame_iter.h"
#include "node/peer/peers.h"
#include "node/replication/replica_wait.h"
#include "node/replication/replicate.h"
#include "node/stats/slow_commands.h"
#include "types/tracepoints.h"

#define PARTS_RATE 4 /* bytes per microsecond; extends the deadline of a large value */

_Static_assert(BATCH_MAX <= 64, "request.begun has a bit for each command of a frame");

/* -- error replies ----------------------------------------------------------------------------- */

/* True for a read without side effects, for which a miss is always a valid reply. */
static bool
command_is_plain_get(const struct command *c)
{
    uint64_t more = META_BIT('N') | META_BIT('T') | META_BIT('R') | META_BIT('E') | META_BIT('c');

    return op_has(c->op, CMD_MAY_MISS) &&
           (op_kind(c->op) != KIND_META || (c->meta.has & more) == 0);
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

    /* After a long silence of all nodes, the client of a delete has probably given up. */
    if (!overload_may_refuse(c) && (c->quiet || network_pause_is_overdue(w->peers))) {
        metric_add(&w->metrics, M_FORWARD_DROPPED, 1);
    }
    why = why == RPL_PEER_DOWN ? gateway_inbox_explain(&w->node->inbox, why) : why;
    *r = (struct reply){ .code = loud ? why : RPL_MISS };
    w->region_unanswered += op_has(c->op, CMD_REGION);
    metric_add(&w->metrics, loud ? M_FORWARD_ERRORS : M_FORWARD_MISSES, 1);
}

void
forward_fail_reply(struct client *d, struct replyq_segment *slot, const struct command *c,
                   enum reply_code why)
{
    struct command room;
    struct reply r;

    forward_error_reply(d->worker, c, why, &r);
    if (settings_is_gateway(d->worker->node->settings)) {
        outcomes_note_failure(d, c, r.code == RPL_MISS);
    }
    if (command_has_more_keys(c) && r.code != RPL_MISS) {
        d->line_failed = true; /* a multiget reports the error once, at its end */
        replyq_fill(&d->out, slot, NULL, 0);
    } else {
        c = sent_keys_command(d, c, &room);
        deferred_reply(d, &(struct deferred_target){ .slot = slot }, c, &r);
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
    if (slot) {
        struct flow_window_charge charge = client_charge(d, c);

        link_charge(l->open_frame, &l->window[charge.kind], charge);
    }
    if (__builtin_expect(l->peers->has_near, 0)) {
        near_track_sent(l->open_frame, c);
    }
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

    if (!l || (((d->has_timed_out && forward_stall_skips(d, l)) || !link_allow(l, w->now)) &&
               !overload_keeps(l, c))) {
        store_drop(w->ctx, item);
        return l && l->state == LINK_UP ? RPL_PEER_BUSY : RPL_PEER_DOWN;
    }
    slot = deferred_reserve(d);
    if (!slot) {
        d->lost = true;
        store_drop(w->ctx, item);
        return RPL_PEER_BUSY;
    }
    if (value == PEER_VALUE_PARTS) {
        link_finish(l); /* it needs its own frame */
    } else if (__builtin_expect(l->read_credit > 0, 0)) {
        c = conditional_read_begin(d, l, c, slot);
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

/* Returns the link to a member that takes part in a flush_all, or NULL. */
static struct link *
flush_link(const struct worker *w, uint16_t node)
{
    return w->view->node[node].state < MEMBER_DEAD ? peers_at(w->peers, node) : NULL;
}

bool
forward_reaches_all(const struct worker *w)
{
    for (uint16_t i = 0; i < w->view->count; i++) {
        const struct link *l = flush_link(w, i);

        if (l && l->state != LINK_UP) {
            return false;
        }
    }
    return true;
}

unsigned
forward_flush(struct client *d, const struct command *c)
{
    struct worker *w = d->worker;
    unsigned told = 0;

    for (uint16_t i = 0; i < w->view->count; i++) {
        struct link *l = flush_link(w, i);

        if (!l || (c->client_flags == PEER_FLUSH_PROBE &&
                   !member_can(&w->view->node[i].info, CAN_FLUSH_PROBES))) {
            continue;
        }
        link_finish(l);
        if (!link_allow(l, w->now) || !frame_command(d, l, c, PEER_VALUE_NONE, NULL, NULL)) {
            d->flush_failed = true;
            continue;
        }
        l->open_frame->kind = REQUEST_FLUSH;
        near_track_all(l->open_frame);
        memset(l->recent, 0, sizeof l->recent);
        link_finish(l);
        told++;
    }
    return told;
}

/* -- waiting clients --------------------------------------------------------------------------- */

void
forward_cancel(struct client *d)
{
    struct request *r;

    while ((r = (struct request *)client_find_deferred(d, DEFERRED_FORWARD)) != NULL) {
        if (r->held != 0) {
            forward_pull_fail_all(r, RPL_NOTHING);
        }
        deferred_detach(&r->deferred);
        if (r->held != 0 && r->missing == 0) {
            link_take_off(r->link, r);
            forward_end(r);
        }
    }
}

void
forward_end(struct request *r)
{
    struct peers *p = r->peers;

    near_track_end(r);
    if (r->deferred.client) {
        blocked_wake(r->deferred.client);
        deferred_detach(&r->deferred);
    }
    peers_request_free(p, r);
}

/* Returns the node that has delayed command i. In the second after a failover, a new primary waits
 * for the lease of the dead one, and is not slow itself. */
static node_id
delay_source(const struct request *r, unsigned i)
{
    const struct worker *w = r->peers->worker;
    const struct view *v = w->view;
    struct frame_iter_walk k;

    if (v->ring != NULL && r->asked - r->peers->ring_since < USEC_PER_SEC) {
        frame_iter_find(&k, r, i);
        uint16_t first =
            k.c.key.len > 0 ? ring_owner(v->ring, k.c.key, store_hash(k.c.key)) : VIEW_NO_NODE;

        if (first < v->count && v->node[first].state == MEMBER_DEAD) {
            return v->node[first].info.id;
        }
    }
    return request_awaited(r, w->now);
}

static __attribute__((cold, noinline)) void
record_slow(const struct request *r, unsigned i, usec_t took)
{
    struct worker *w = r->peers->worker;
    node_id awaited = delay_source(r, i);
    struct frame_iter_walk k;

    awaited = delay_cause_note(w, awaited, APP_CAUSE_NODE, took) ? awaited : 0;
    if (slow_commands_is(w, took) && slow_commands_has_room(w)) {
        frame_iter_find(&k, r, i);
        slow_commands_forwarded(w, &k.c, r->link ? r->link->node : 0, awaited, took);
    }
}

void
forward_record_latency(const struct request *r, unsigned i)
{
    struct worker *w = r->peers->worker;
    usec_t took = w->now - r->asked;

    latency_add(w, LATENCY_FORWARDED, took, 1);
    PROBE(forwarded, w->index, r->link ? r->link->node : 0, took);
    if (__builtin_expect(slow_commands_is(w, took) || took >= APP_STATS_DELAY_MIN, 0)) {
        record_slow(r, i, took);
    }
}

/* -- failing requests -------------------------------------------------------------------------- */

static void
joiners_fail(struct request *r, enum reply_code why)
{
    while (r->joiners) {
        struct request *j = r->joiners;

        r->joiners = j->join_next;
        forward_fail(j, why); /* which has no joiners itself */
    }
}

void
forward_fail(struct request *r, enum reply_code why)
{
    struct client *d = r->deferred.client;
    struct frame_iter_walk k;

    if (d && r->held != 0) {
        forward_pull_fail_all(r, why);
    }
    forward_pull_rewind(r, false);
    joiners_fail(r, why);
    for (unsigned i = 0; i < r->count && d; i++) {
        if ((r->begun >> i & 1) != 0 && r->slot[i]) {
            /* A part of the value is already queued, so no error reply can follow. */
            replyq_fill(&d->out, r->slot[i], NULL, 0);
            d->lost = true;
        } else if (r->slot[i]) {
            frame_iter_find(&k, r, i);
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

/* -- timeouts ---------------------------------------------------------------------------------- */

/*
 * Extends the deadline while the link receives data, and returns true if it did. Replies come
 * roughly in order, so the request is probably queued, not lost. Extensions are unlimited while
 * chunks arrive, otherwise at most LINK_RENEWALS_MAX. A request that has been redirected twice gets
 * none of those: each would allow further retries, without an end. overload.h may keep it longer.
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
    usec_t deadline = overload_renew(r);

    if (deadline > now) {
        if (!overload_holds(r)) {
            joiners_fail(r, RPL_PEER_TIMEOUT);
        }
        link_renew(l, r, deadline);
    }
    return deadline > now;
}

void
forward_expire(struct link *l, usec_t now)
{
    bool unsent = false;

    if (link_check_stall(l) || l->state != LINK_UP) {
        replica_wait_end_paced(l);
    }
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
