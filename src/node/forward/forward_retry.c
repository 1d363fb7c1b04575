#include "node/forward/forward_retry.h"
#include "node/command/exec_owned.h"
#include "node/core/deferred.h"
#include "node/flash/flash_reply.h"
#include "node/forward/admit.h"
#include "node/forward/forward.h"
#include "node/forward/forward_pull.h"
#include "node/forward/near_track.h"
#include "node/forward/overload.h"
#include "node/forward/refill_read.h"
#include "node/forward/retry_order.h"
#include "node/peer/frame_iter.h"
#include "node/peer/peers.h"
#include "node/peer/start_wait.h"
#include "node/replication/replicate.h"
#include "node/replication/request_dedup.h"
#include "node/wal/wal_wait.h"

#include <assert.h>

#define LOOK_EVERY (5 * USEC_PER_MSEC)
#define GIVES_UP (500 * USEC_PER_MSEC) /* a client that only shuts down its side does so sooner */

/* True if the request can be retried: no reply has started, and it would not run twice. */
static bool
request_may_retry(const struct request *r, usec_t now)
{
    return r->deferred.client && r->kind != REQUEST_FLUSH && !r->has_no_id && r->begun == 0 &&
           r->deadline > now;
}

/* True if the peer deduplicates chunked values. A node of 0.1.0 replicates no id with them. As a
 * replica it notes the id before it has the value, and would answer a retry without storing it. */
static bool
link_has_long_ids(const struct link *l)
{
    return peers_node_can(l, CAN_LONG_IDS);
}

void
forward_retry_add_value(struct link *l, struct item *item)
{
    struct worker *w = l->peers->worker;
    struct request *r = l->open_frame;

    r->item = item;
    r->has_no_id = !link_has_long_ids(l);
    store_pin(w->ctx, item);
    /* If out of memory, reset the link: the primary would wait for the value forever. */
    l->is_bad = !bulkq_add(&l->bulk, w->ctx, r->id, 0, item) || l->is_bad;
    link_finish(l);
}

void
forward_retry_start(struct request *r, usec_t at)
{
    struct peers *p = r->peers;
    struct request *joiners = r->joiners, *next;

    r->joiners = NULL;
    for (; joiners; joiners = next) { /* coalesced requests are retried separately */
        next = joiners->join_next;
        joiners->kind = REQUEST_COMMANDS;
        joiners->deadline = overload_renew(joiners);
        forward_retry_start(joiners, at);
    }
    forward_pull_rewind(r, true);
    if (!request_may_retry(r, p->worker->now)) {
        forward_fail(r, RPL_PEER_DOWN);
        return;
    }
    r->deferred.client->ring = CLIENT_RING_RETRY;
    r->awaited = request_awaited(r, p->worker->now);
    r->link = NULL;
    r->next = NULL;
    if (p->retrying_last) {
        p->retrying_last->next = r;
    } else {
        p->retrying = r;
    }
    p->retrying_last = r;
    p->retrying_at = at < p->retrying_at || p->retrying == r ? at : p->retrying_at;
    peers_wake_by(p, at);
}

void
forward_retry_link(struct link *l, usec_t now)
{
    /* The end of a connection takes all requests. Those that wait for the next one are unsent. */
    bool may_be_sent = l->state != LINK_DIALING && l->failures == 0;
    struct request *next;

    peers_finish(l->peers);
    for (struct request *r = link_sort(link_take_all(l)); r; r = next) {
        next = r->next;
        if (request_has_records(r)) {
            replicate_resend(l, r);
        } else {
            r->is_unsure = r->is_unsure || may_be_sent;
            r->deadline = overload_renew(r);
            forward_retry_start(r, now);
        }
    }
}

/* True if the request has waited for long, and only takes locks or reads. */
static bool
request_is_held_lock(const struct request *r, usec_t now)
{
    struct frame_iter_walk k;
    bool locks = false;

    if (r->kind != REQUEST_COMMANDS || r->block == NULL || r->has_no_id ||
        now - r->asked < GIVES_UP) {
        return false;
    }
    frame_iter_walk(&k, r);
    for (unsigned i = 0; i < r->count; i++) {
        frame_iter_next(&k);
        if (r->slot[i] != NULL && !overload_may_refuse(&k.c)) {
            return false;
        }
        locks |= r->slot[i] != NULL && near_track_is_lock(&k.c);
    }
    return locks;
}

void
forward_retry_abandon(struct client *client)
{
    struct peers *p = client->worker->peers;
    usec_t now = client->worker->now;

    for (struct deferred *d = client->deferred; p && network_pause_lasts(p) && d; d = d->next) {
        struct request *r = (struct request *)d;

        if (d->reason != DEFERRED_FORWARD || !request_is_held_lock(r, now)) {
            continue;
        }
        r->has_no_id = true; /* the end of the connection fails it */
        if (r->link != NULL && r->link->state != LINK_UP) {
            forward_retry_link(r->link, now);
            forward_retry_abandon(client); /* that has changed the list */
            return;
        }
        if (r->link != NULL) {
            r->link->is_bad = true;
            peers_wake_by(p, now);
        }
    }
}

/* -- local retries ----------------------------------------------------------------------------- */

/* Executes the command and fills its reserved reply. */
static void
command_run(struct request *retried, unsigned i, const struct frame_iter_walk *k)
{
    struct replyq_segment *slot = retried->slot[i];
    const struct command *c = &k->c;
    struct client *d = retried->deferred.client;
    struct reply r = { 0 };
    struct exec_origin from = { .client = d,
                                .request = c->request,
                                .tried_at = retried->is_unsure ? retried->asked : 0,
                                .target.slot = slot,
                                .value = retried->item ? PEER_VALUE_HERE : k->value,
                                .item = retried->item };

    retried->item = NULL;
    if (!exec_owned(&from, c, &r)) {
        return;
    }
    if (exec_owned_is_failed_get(c, &r)) {
        forward_fail_reply(d, slot, c, r.code);
    } else if (r.code == RPL_CLAIMED) {
        refill_read_take(retried, i, r.claim);
    } else if (r.code != RPL_ON_FLASH || !flash_reply_defer(d, &from.target, c, &r, NULL)) {
        deferred_reply(d, &from.target, c, &r);
    }
}

/* This node has become the key's primary. */
static void
command_run_here(struct request *r, unsigned i, const struct frame_iter_walk *k)
{
    struct wal_wait *g = wal_wait_open(r->deferred.client, &r->slot[i]);

    command_run(r, i, k);
    wal_wait_close(r->deferred.client->worker, g);
}

/* -- remote retries ---------------------------------------------------------------------------- */

enum retry_result { RETRY_DONE, RETRY_WAIT, RETRY_NO_NODE };

/* Returns the link to the primary that a NOT_OWNER has named, or NULL.  Ignores a node that has
 * failed over: the sender's view is the older one. */
static struct link *
redirect_link(const struct worker *w, const struct request *r)
{
    uint16_t at = r->named != 0 ? view_find(w->view, r->named) : VIEW_NO_NODE;

    if (at == VIEW_NO_NODE || view_node_is_out(&w->view->node[at]) ||
        start_wait_holds(w->peers, at)) {
        return NULL;
    }
    return peers_at(w->peers, at);
}

/* Adds the i-th command to a frame of that link. Returns false if out of memory. */
static bool
command_add(struct request *r, unsigned i, const struct frame_iter_walk *k, struct link *l,
            bool is_hearsay)
{
    char *room;

    if (r->item) {
        link_finish(l); /* it needs its own frame */
    }
    room = link_room(l, r->deferred.client, PEER_COMMAND_MAX + k->c.value.len,
                     l->peers->worker->now);
    if (!room) {
        return false;
    }
    size_t n = peer_write_command(&k->c, k->value, room);
    if (k->value == PEER_VALUE_HERE) {
        memcpy(room + n, k->c.value.ptr, k->c.value.len);
        n += k->c.value.len;
    }
    link_add(l, n, r->slot[i])->deadline = r->deadline;
    near_track_move(r, i, l->open_frame);
    l->open_frame->asked = r->asked < l->open_frame->asked ? r->asked : l->open_frame->asked;
    l->open_frame->awaited = r->awaited;
    l->open_frame->resent = l->peers->worker->now;
    l->open_frame->turned_away = r->turned_away;
    l->open_frame->is_hearsay = l->open_frame->is_hearsay || is_hearsay;
    l->open_frame->is_unsure = l->open_frame->is_unsure || r->is_unsure;
    l->open_frame->is_kept = l->open_frame->is_kept || r->is_kept;
    link_stats_add(l->row, PEER_ROW_RETRIES, r->kind != REQUEST_WAITING);
    if (r->item) {
        forward_retry_add_value(l, r->item);
        r->item = NULL;
    } else {
        peers_mark_open(l->peers, l);
    }
    return true;
}

/* Sends one command to its current primary. RETRY_NO_NODE: no other node will take over. */
static enum retry_result
command_send(struct request *r, unsigned i, struct frame_iter_walk *k)
{
    struct client *client = r->deferred.client;
    struct worker *w = client->worker;
    struct link *named = redirect_link(w, r), *l = named;

    k->c.hash = store_hash(k->c.key);
    if (k->c.request == 0) {
        k->c.request = request_dedup_id(r->origin, r->id, i);
    }
    if (!named) {
        uint16_t primary = view_primary(w->view, k->c.key, k->c.hash);
        bool is_here = primary == w->view->self && primary != VIEW_NO_NODE;
        struct admission admission =
            admit_command(client, &k->c, ADMIT_RETRY, is_here ? ROUTE_HERE : primary);

        if (admission.verdict == ADMIT_BLOCK) {
            return RETRY_WAIT;
        }
        if (admission.verdict == ADMIT_RUN && r->is_unsure &&
            retry_order_is_overtaken_here(&k->c, r, i)) {
            forward_fail_reply(client, r->slot[i], &k->c, RPL_PEER_BUSY);
            return RETRY_DONE;
        }
        if (admission.verdict == ADMIT_RUN) {
            uint32_t direct = worker_key_commands(w) - w->indirect;

            command_run_here(r, i, k);
            w->indirect = worker_key_commands(w) - direct; /* it counts as forwarded */
            forward_record_latency(r, i);
            return RETRY_DONE;
        }
        l = peers_at(w->peers, admission.node);
    }
    /* On a congested link all retries pass, so that those which overload.h keeps overtake none. */
    if (!l || !((link_is_congested(l) && link_is_in_bounds(l)) || link_allow(l, w->now))) {
        return peers_expect_failover(w->peers) ? RETRY_WAIT : RETRY_NO_NODE;
    }
    if ((r->item && r->is_unsure && !link_has_long_ids(l)) ||
        !route_is_understood(w, &k->c, view_find(w->view, l->node))) {
        return RETRY_NO_NODE;
    }
    return command_add(r, i, k, l, named != NULL) ? RETRY_DONE : RETRY_WAIT;
}

/* Sends as many commands as possible. RETRY_WAIT: some remain. */
static enum retry_result
request_send(struct request *r)
{
    struct frame_iter_walk k;
    enum retry_result end = RETRY_DONE, one;

    frame_iter_walk(&k, r);
    for (unsigned i = 0; i < r->count; i++) {
        frame_iter_next(&k);
        if (!r->slot[i]) {
            continue;
        }
        one = command_send(r, i, &k);
        if (one == RETRY_DONE) {
            r->slot[i] = NULL;
            r->missing--;
        }
        end = one > end ? one : end;
    }
    return end;
}

/* Returns a request of r's stream that the node which has refused r has yet to answer, or NULL.
 * last: that of the previous retry, which spares a long pipeline further searches. */
static const struct request *
request_find_rest(const struct request *r, const struct request *last)
{
    if (r->refuser == 0) {
        return NULL;
    }
    if (!last || last->deferred.client != r->deferred.client || last->link->node != r->refuser) {
        last = request_find_unanswered(r->deferred.client->deferred, r->refuser);
    }
    return last && !request_stream_is_later(last->origin, r->origin) ? last : NULL;
}

/* Returns the deadline of a retry that waits on no link. The wait after a start does not count as
 * kept, because that would make more retries fail as possible duplicates. */
static usec_t
request_renew(struct request *r, usec_t now)
{
    const struct peers *p = r->peers;
    usec_t deadline = network_pause_lasts(p) ? overload_renew(r) : r->deadline;
    usec_t later = now + SETTINGS_LIVE(p->worker->node->settings->cluster.peer_timeout);

    return start_wait_lasts(p) && later > deadline ? later : deadline;
}

void
forward_retry_step(struct peers *p, usec_t now)
{
    struct request *r = p->retrying, *next;
    const struct request *rest = NULL;

    if (!r || now < p->retrying_at) {
        return;
    }
    p->retrying = p->retrying_last = NULL;
    p->retrying_at = now + LOOK_EVERY;
    for (; r; r = next) {
        next = r->next;
        r->deadline = request_renew(r, now);
        if (!request_may_retry(r, now)) {
            forward_fail(r, RPL_PEER_DOWN);
            continue;
        }
        if ((rest = request_find_rest(r, rest)) != NULL) {
            if (link_is_congested(rest->link) && r->deadline < rest->deadline + LINK_LATE) {
                r->deadline = rest->deadline + LINK_LATE; /* overload.h may keep both */
            }
            forward_retry_start(r, p->retrying_at);
            continue;
        }
        switch (request_send(r)) {
        case RETRY_DONE:
            metric_add(&p->worker->metrics, M_FORWARD_RETRIES, r->kind != REQUEST_WAITING);
            forward_end(r);
            break;
        case RETRY_WAIT:
            forward_retry_start(r, p->retrying_at);
            break;
        case RETRY_NO_NODE:
            forward_fail(r, RPL_PEER_DOWN);
            break;
        }
    }
    peers_finish(p);
}

void
forward_retry_drop(struct peers *p)
{
    while (p->retrying) {
        struct request *r = p->retrying;

        p->retrying = r->next;
        assert(!r->deferred.client);
        peers_request_free(p, r);
    }
    p->retrying_last = NULL;
}
