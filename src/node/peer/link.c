#include "node/peer/link.h"
#include "node/core/blocked.h"
#include "node/core/deferred.h"
#include "node/core/fair_queue.h"
#include "node/core/overload_log.h"
#include "node/core/worker.h"
#include "node/peer/link_ping.h"
#include "node/peer/peers.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define REDIAL_FIRST (20 * USEC_PER_MSEC)  /* after an established connection ends */
#define REDIAL_BASE  (100 * USEC_PER_MSEC) /* after a failed connect; times 1.5 each time */
#define REDIAL_MAX   (5 * USEC_PER_SEC)
#define REDIAL_ALIVE (400 * USEC_PER_MSEC) /* the limit for a live member: commands need its link */
#define STREAM_AGE_MAX (1u << 30) /* in later streams; beyond that, its number would seem new */
#define PACK_FLIGHT  8u /* from so many frames in flight on, short ones share blocks */

struct link *
link_new(struct peers *p, const struct view_node *n, usec_t now)
{
    struct link *l = calloc(1, sizeof *l);

    if (!l || !p->ops->init(l)) {
        free(l);
        return NULL;
    }
    l->peers = p;
    l->node = n->info.id;
    l->addr = n->info.addr;
    l->heard = now;
    l->row = link_stats_open(p->worker->node->peer_rows, l->node, p->worker->index, now);
    return l;
}

void
link_free(struct link *l)
{
    struct peers *p;

    if (!l) {
        return;
    }
    assert(!l->first && !l->paused && !l->open_frame && !l->copying && l->state == LINK_DOWN);
    p = l->peers;
    fair_queue_wake_all(p->worker);
    sendq_drop(&l->out, &p->pool);
    bulkq_drop(&l->bulk, p->worker->ctx);
    recvbuf_clear(&l->in);
    p->ops->fini(l);
    link_stats_close(p->worker->node->peer_rows, l->row);
    free(l);
}

/* -- "stats peers" ----------------------------------------------------------------------------- */

void
link_show(struct link *l, usec_t now)
{
    static const enum peer_row_state of_state[] = {
        [LINK_DOWN] = PEER_ROW_CLOSED, [LINK_DIALING] = PEER_ROW_DIALING, [LINK_UP] = PEER_ROW_UP,
    };
    enum peer_row_state state = l->breaker.state == BREAKER_OPEN   ? PEER_ROW_OPEN
                                : l->breaker.state == BREAKER_HALF_OPEN ? PEER_ROW_HALF
                                                                        : of_state[l->state];

    link_stats_set_state(l->row, state, now);
    link_stats_set(l->row, PEER_ROW_QUEUED_BYTES, (int64_t)(l->out.unsent + l->bulk.bytes));
    link_stats_set(l->row, PEER_ROW_IN_FLIGHT, l->flight);
    link_show_writes(l);
}

/* -- sending ----------------------------------------------------------------------------------- */

/* True shortly after a disconnect, if keys have replicas. Requests then wait for a failover or a
 * reconnect instead of failing. */
static bool
link_may_be_replaced(const struct link *l, usec_t now)
{
    return now - l->lost < SETTINGS_LIVE(l->peers->worker->node->settings->cluster.peer_timeout) &&
           peers_expect_failover(l->peers);
}

bool
link_is_slow(const struct link *l)
{
    size_t backlog = l->oldest ? (size_t)(l->position - l->oldest->position) : 0;

    backlog = backlog > l->out.unsent ? backlog : l->out.unsent;
    return backlog + l->flight * sizeof(struct request) > l->peers->worker->buffers.link_floor;
}

bool
link_check_stall(const struct link *l)
{
    struct worker *w = l->peers->worker;
    bool is_stalled = l->first && w->now - l->moved_at >= LINK_STALL;

    w->fair.stalled_at = is_stalled ? w->now : w->fair.stalled_at;
    return is_stalled;
}

bool
link_is_congested(const struct link *l)
{
    const struct worker *w = l->peers->worker;

    return (w->now < l->congested_until || network_pause_affects(l) ||
            (!l->is_refused && overload_log_input_max(w->node, NULL, w->now) > 0)) &&
           !l->is_gone;
}

bool
link_sets_pace(const struct link *l, const struct view_node *n)
{
    return l->state == LINK_UP && !n->is_demoted && !link_check_stall(l);
}

void
link_discharge(struct request *r)
{
    bool has_records = request_has_records(r);

    for (; r->charged != 0; r->charged &= (uint8_t)(r->charged - 1)) {
        unsigned kind = (unsigned)__builtin_ctz(r->charged);

        flow_window_end(has_records ? &r->link->copies : &r->link->window[kind],
                        (struct flow_window_charge){ r->charge[kind], kind },
                        r->peers->worker->now - (has_records ? r->sent_at : r->asked));
    }
}

bool
link_allow(struct link *l, usec_t now)
{
    if (l->is_gone || !link_has_room(l, l->peers->worker)) {
        return false;
    }
    if (l->state != LINK_UP) {
        return network_pause_holds_link(l) || l->failures == 0 || link_may_be_replaced(l, now);
    }
    return breaker_allow(&l->breaker, now) || network_pause_holds_link(l);
}

void
link_mark_dirty(struct link *l)
{
    if (!l->is_dirty && l->state == LINK_UP) {
        l->is_dirty = true;
        l->dirty_next = l->peers->dirty;
        l->peers->dirty = l;
    }
}

/* Inserts a request into the in-flight list, which is sorted by deadline. */
static void
flight_add(struct link *l, struct request *r)
{
    struct request *before = l->last;
    usec_t due = r->deadline;

    while (before && before->deadline > r->deadline) {
        before = before->prev;
    }
    r->prev = before;
    r->next = before ? before->next : l->first;
    if (r->next) {
        r->next->prev = r;
    } else {
        l->last = r;
    }
    if (before) {
        before->next = r;
    } else {
        l->first = r;
    }
    if (l->flight++ == 0) {
        l->moved_at = l->peers->worker->now;
        l->awaited = l->peers->worker->now;
        due = l->awaited + LINK_SILENCE < due ? l->awaited + LINK_SILENCE : due;
    }
    if (due < l->peers->due) {
        l->peers->due = due;
    }
}

void
link_adopt(struct link *l, struct request *r)
{
    flight_add(l, r);
}

void
link_pause(struct link *l, struct request *r)
{
    link_take_off(l, r);
    link_discharge(r);
    r->is_paused = true;
    r->prev = NULL;
    r->next = l->paused;
    if (r->next) {
        r->next->prev = r;
    }
    l->paused = r;
    if (r->block) {
        sendq_release(&l->peers->pool, r->block);
        r->block = NULL;
    }
}

void
link_take_off(struct link *l, struct request *r)
{
    if (__builtin_expect(r->is_paused, 0)) {
        *(r->prev ? &r->prev->next : &l->paused) = r->next;
        if (r->next) {
            r->next->prev = r->prev;
        }
        r->is_paused = false;
        return;
    }
    if (r->prev) {
        r->prev->next = r->next;
    } else {
        l->first = r->next;
    }
    if (r->next) {
        r->next->prev = r->prev;
    } else {
        l->last = r->prev;
    }
    l->flight--;
}

void
link_renew(struct link *l, struct request *r, usec_t deadline)
{
    usec_t moved_at = l->first ? l->moved_at : l->peers->worker->now;

    link_take_off(l, r);
    r->deadline = deadline;
    flight_add(l, r);
    l->moved_at = moved_at;
}

bool
link_has_sent(const struct link *l, const struct request *r)
{
    return r->position < l->position - l->out.unsent;
}

/* True if the open frame belongs to this waiter and has room for n more bytes. */
static bool
open_frame_fits(const struct link *l, const struct client *waiter, size_t n)
{
    const struct request *r = l->open_frame;

    return r && r->deferred.client == waiter && r->count < BATCH_MAX && r->len + n <= SENDQ_BLOCK &&
           r->at + r->len + n <= SENDQ_BLOCK;
}

/* A frame continues the stream of the client's unanswered commands on this link, or begins one. */
static uint32_t
frame_stream(const struct link *l, const struct client *waiter)
{
    const struct request *r = request_find_unanswered(waiter->deferred, l->node);

    return r && l->peers->origin - r->origin < STREAM_AGE_MAX ? r->origin : ++l->peers->origin;
}

char *
link_room(struct link *l, struct client *waiter, size_t n, usec_t now)
{
    struct request *r;

    assert(PEER_HEADER + n <= SENDQ_BLOCK);
    if (open_frame_fits(l, waiter, n)) {
        return l->open_frame->block->bytes + l->open_frame->at + l->open_frame->len;
    }
    link_finish(l);
    if (!sendq_reserve(&l->out, &l->peers->pool, PEER_HEADER + n)) {
        return NULL;
    }
    r = peers_request_new(l->peers);
    if (!r) {
        return NULL;
    }
    r->link = l;
    r->origin = frame_stream(l, waiter);
    deferred_attach(&r->deferred, waiter, DEFERRED_FORWARD);
    r->block = l->out.last;
    sendq_hold(r->block);
    r->at = r->block->used;
    r->len = PEER_HEADER;
    r->deadline = now + SETTINGS_LIVE(l->peers->worker->node->settings->cluster.peer_timeout);
    r->asked = now;
    l->open_frame = r;
    return r->block->bytes + r->at + r->len;
}

struct request *
link_add(struct link *l, size_t n, struct replyq_segment *slot)
{
    struct request *r = l->open_frame;

    assert(r && r->count < BATCH_MAX);
    r->slot[r->count++] = slot;
    r->missing++;
    r->len += (uint32_t)n;
    link_stats_add(l->row, PEER_ROW_SENT, 1);
    return r;
}

usec_t
link_timeout(const struct worker *w)
{
    return (1 + LINK_RENEWALS_MAX) * SETTINGS_LIVE(w->node->settings->cluster.peer_timeout);
}

/* Returns the binary logarithm of the frame's allowance for long values. */
static uint8_t
frame_allowance(const struct request *r)
{
    const struct client *client = r->deferred.client;
    size_t most = client->worker->owes_max, bytes = client_allowance(client, r->count);

    if (bytes < CLIENT_ALLOWANCE) {
        bytes = CLIENT_ALLOWANCE < most ? CLIENT_ALLOWANCE : most;
    }
    return (uint8_t)(32 - __builtin_clz((unsigned)bytes - 1));
}

/* Writes the header of a complete frame. */
static void
frame_head(struct link *l, struct request *r)
{
    const struct worker *w = l->peers->worker;
    /* The age must not be too low when the frame arrives, and a kept one may wait long. */
    usec_t age_ms =
        r->is_unsure ? 1 + (w->now - r->asked) / USEC_PER_MSEC + r->is_kept * PEER_KEPT_MS : 0;
    struct peer_frame f = {
        .type = PEER_COMMANDS,
        .flags = frame_allowance(r) | l->stream_flag,
        .first = age_ms < UINT16_MAX ? (uint16_t)age_ms : UINT16_MAX,
        .body_len = r->len - PEER_HEADER,
        .id = r->id,
        .ring = r->is_hearsay ? 0 : w->view->ring_digest,
        .count = r->count,
        .deadline_ms = (uint32_t)(link_timeout(w) / USEC_PER_MSEC),
        .origin = r->origin,
    };

    peer_write_header(&f, r->block->bytes + r->at);
    r->position = l->position;
    l->position += r->len;
    sendq_add(&l->out, &l->peers->pool, r->len);
    flight_add(l, r);
    link_mark_dirty(l);
}

void
link_finish(struct link *l)
{
    struct request *r = l->open_frame;

    if (!r) {
        return;
    }
    l->open_frame = NULL;
    if (r->count == 0) { /* out of memory, or its only command was coalesced */
        deferred_detach(&r->deferred);
        peers_request_free(l->peers, r);
        return;
    }
    frame_head(l, r);
}

struct request *
link_take_all(struct link *l)
{
    struct request *all;

    assert(!l->open_frame && !l->copying);
    while (l->paused) {
        link_renew(l, l->paused, l->paused->deadline);
    }
    all = l->first;
    for (struct request *r = all; r; r = r->next) {
        link_discharge(r);
    }
    sendq_drop(&l->out, &l->peers->pool);
    bulkq_drop(&l->bulk, l->peers->worker->ctx);
    l->first = NULL;
    l->last = NULL;
    l->flight = 0;
    return all;
}

struct request *
link_sort(struct request *list)
{
    struct request *half = list, *rest, *sorted = NULL, **at = &sorted;

    if (!list || !list->next) {
        return list;
    }
    for (rest = list->next; rest && rest->next; rest = rest->next->next) {
        half = half->next;
    }
    rest = half->next;
    half->next = NULL;
    list = link_sort(list);
    rest = link_sort(rest);
    while (list && rest) {
        struct request **from = list->position < rest->position ? &list : &rest;

        *at = *from;
        at = &(*at)->next;
        *from = *at;
    }
    *at = list ? list : rest;
    return sorted;
}

void
link_send_block(struct link *l, struct request *r, const struct peer_frame *f)
{
    link_finish(l); /* an open frame must not span blocks */
    peer_write_header(f, r->block->bytes);
    /* A slow peer would otherwise cost a whole block for each write. */
    if (l->flight >= PACK_FLIGHT && r->len < SENDQ_BLOCK / 2 && link_send_again(l, r)) {
        return;
    }
    r->position = l->position;
    l->position += r->len;
    sendq_append(&l->out, &l->peers->pool, r->block, r->len);
    flight_add(l, r);
    link_mark_dirty(l);
}

bool
link_send_again(struct link *l, struct request *r)
{
    struct sendq_block *from = r->block;

    assert(!l->open_frame);
    if (!sendq_reserve(&l->out, &l->peers->pool, r->len)) {
        return false;
    }
    r->block = l->out.last;
    sendq_hold(r->block);
    memcpy(r->block->bytes + r->block->used, from->bytes + r->at, r->len);
    r->at = r->block->used;
    sendq_release(&l->peers->pool, from);
    r->position = l->position;
    l->position += r->len;
    sendq_add(&l->out, &l->peers->pool, r->len);
    flight_add(l, r);
    link_mark_dirty(l);
    return true;
}

bool
link_send_frame(struct link *l, const struct peer_frame *f, const char *body)
{
    size_t n = PEER_HEADER + f->body_len;
    char *out;

    link_finish(l);
    if (!sendq_reserve(&l->out, &l->peers->pool, n)) {
        return false;
    }
    out = l->out.last->bytes + l->out.last->used;
    peer_write_header(f, out);
    memcpy(out + PEER_HEADER, body, f->body_len);
    sendq_add(&l->out, &l->peers->pool, n);
    l->position += n;
    link_mark_dirty(l);
    return true;
}

/* -- the connection ---------------------------------------------------------------------------- */

node_id
link_node(const struct link *l)
{
    return l->node;
}

struct addr
link_addr(const struct link *l)
{
    return l->addr;
}

void
link_set_driver(struct link *l, void *driver)
{
    l->driver = driver;
}

void *
link_driver(const struct link *l)
{
    return l->driver;
}

bool
link_is_due(const struct link *l, usec_t now)
{
    return l->state == LINK_DOWN && !l->is_gone && l->addr.port != 0 && now >= l->dial_at;
}

void
link_dialing(struct link *l, usec_t now)
{
    assert(l->state == LINK_DOWN);
    l->state = LINK_DIALING;
    link_show(l, now);
}

bool
link_has_reached(struct link *l, uint64_t nonce)
{
    l->news_differs |= nonce != l->expected;
    return nonce == l->expected;
}

void
link_up(struct link *l, uint64_t nonce, usec_t now)
{
    assert(l->state == LINK_DIALING);
    l->state = LINK_UP;
    l->gap = l->nonce == nonce || !l->stood ? l->gap : 0; /* a restarted peer resyncs anyway */
    if (l->breaker.state != BREAKER_CLOSED && (l->failures > 0 || !l->stood || l->nonce != nonce)) {
        l->breaker = (struct breaker){ .since = now }; /* the peer was down, not slow */
    }
    l->nonce = nonce;
    l->is_refused = false;
    l->is_full = false; /* it may be another process */
    l->heard = now;
    l->news_good = true;
    link_route_up(l, now);
    link_ping_connected(l, now);
    l->failures = 0;
    link_stats_add(l->row, PEER_ROW_RECONNECTS, l->stood);
    l->stood = true;
    l->peers->due = now; /* a missed-updates report or a resync may be pending */
    link_show(l, now);
    if (l->out.unsent > 0) {
        link_mark_dirty(l);
    }
}

void
link_refused(struct link *l)
{
    l->congested_until = 0;
    l->is_refused = true;
    l->news_refused |= l->state == LINK_DIALING && l->route.relay == 0;
}

/* Returns the time of the next connect. stood: the last connection was established. */
static usec_t
redial_at(struct link *l, bool stood, usec_t now)
{
    const struct view *v = l->peers->worker->view;
    uint16_t at = v ? view_find(v, l->node) : VIEW_NO_NODE;
    bool runs = at != VIEW_NO_NODE &&
                (v->node[at].state < MEMBER_DEAD || view_node_is_unreachable(&v->node[at]));
    usec_t most = runs ? REDIAL_ALIVE : REDIAL_MAX;
    usec_t wait = REDIAL_BASE;

    /* An ending process may accept one more connection; only the next is refused. */
    if (stood || (l->failures == 1 && now - l->lost < REDIAL_BASE)) {
        return now + (usec_t)rng_below(&l->peers->rng, REDIAL_FIRST);
    }
    for (unsigned i = 1; i < l->failures && wait < most; i++) {
        wait += wait / 2;
    }
    wait = wait < most ? wait : most;
    return now + wait + (usec_t)rng_below(&l->peers->rng, (uint64_t)wait / 2);
}

void
link_down(struct link *l, usec_t now)
{
    struct peers *p = l->peers;
    bool stood = l->state == LINK_UP;

    assert(l->state != LINK_DOWN || l->is_gone);
    link_route_down(l, now);
    if (!stood) {
        l->failures++;
        link_failed(l, true, now);
    }
    l->lost = stood ? now : l->lost;
    l->dial_at = redial_at(l, stood, now);
    if (l->dial_at < p->due) {
        p->due = l->dial_at;
    }
    l->state = LINK_DOWN;
    link_stats_set(l->row, PEER_ROW_WORKS_UNTIL, 0);
    l->pace.lost_ping = stood ? l->pinged : l->pace.lost_ping;
    l->pinged = 0;
    l->is_bad = false;
    blocked_detach_woken(p->worker); /* replies from before the failure may point into l->in */
    recvbuf_clear(&l->in);
    p->ops->disconnected(l);
    p->ops->reroute(l, now);
    link_show(l, now);
    if (l->is_gone) {
        peers_remove(p, l);
    }
}

void
link_failed(struct link *l, bool hard, usec_t now)
{
    if (breaker_failure(&l->breaker, hard, peers_may_open(l->peers), &l->peers->rng, now)) {
        l->news_bad = true;
        metric_add(&l->peers->worker->metrics, M_BREAKER_OPENED, 1);
        link_show(l, now);
    }
}

bool
link_is_over(const struct link *l)
{
    return l->is_gone || l->is_bad;
}
