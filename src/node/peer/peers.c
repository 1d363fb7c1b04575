#include "node/peer/peers.h"
#include "cluster/start_plan.h"
#include "node/core/client.h"
#include "node/core/fair_queue.h"
#include "node/core/worker.h"
#include "node/peer/link_gateway.h"
#include "node/peer/link_ping.h"

#include <assert.h>
#include <stdlib.h>

#define TICK_IDLE   USEC_PER_SEC
#define HELD_LOOK   (20 * USEC_PER_MSEC)
#define TURNS_LOOK  (10 * USEC_PER_MSEC)
#define RX_SLACK    64u
#define SPARE_BLOCKS 64u /* of all workers together: 4 MiB */

struct peers *
peers_new(struct worker *w, const struct link_ops *ops, uint64_t seed)
{
    struct peers *p = calloc(1, sizeof *p);

    if (!p) {
        return NULL;
    }
    p->rx = aligned_alloc(64, WORKER_RX_BYTES + RX_SLACK);
    if (!p->rx || !ops->peers_init(p)) {
        free(p->rx);
        free(p);
        return NULL;
    }
    p->worker = w;
    p->ops = ops;
    p->pool.spare_max = 1 + SPARE_BLOCKS / (unsigned)w->node->settings->net.threads;
    rng_init(&p->rng, seed);
    /* Two workers may use the same origin. And a tenant that could guess a request id could make
     * that command look like a retry. */
    p->origin = (uint32_t)(seed ^ w->node->facts.secret);
    p->request_generation = (seed ^ w->node->facts.secret) >> 33;
    return p;
}

void
peers_free(struct peers *p)
{
    if (!p) {
        return;
    }
    peers_finish(p);
    while (p->first) {
        struct link *l = p->first;

        l->is_gone = true;
        link_down(l, p->worker->now);
    }
    fair_queue_wake_all(p->worker);
    p->ops->peers_fini(p);
    for (uint32_t i = 0; i < p->request_count; i++) {
        free(p->request[i]);
    }
    free(p->request);
    free(p->at);
    sendq_pool_fini(&p->pool);
    free(p->rx);
    free(p);
}

/* Ring barrier: reports the view as applied once no records of an older ring are in flight. */
static void
applied_view_update(struct peers *p)
{
    atomic_store_explicit(&p->worker->unacked, p->copies_old, memory_order_relaxed);
    if (p->copies_old == 0 && p->worker->view) {
        atomic_store_explicit(&p->worker->applied_view, p->worker->view->number,
                              memory_order_release);
    }
}

/* -- links ------------------------------------------------------------------------------------- */

/* The links of the previous view, sorted by node id like every view. */
struct before {
    const struct view *view;
    struct link **at;
    unsigned count, next;
};

static struct link *
before_find(struct before *b, node_id id)
{
    while (b->next < b->count && (!b->at[b->next] || b->at[b->next]->node < id)) {
        b->next++;
    }
    return b->next < b->count && b->at[b->next]->node == id ? b->at[b->next] : NULL;
}

/* Begins the wait of start_wait.h, or prolongs it while commands wait. A process that keeps
 * restarting must not hold those for ever. */
static void
start_note(struct peers *p, usec_t now)
{
    const usec_t wait = START_SECONDS * USEC_PER_SEC;
    bool holds_commands = p->retrying || worker_first_blocked(p->worker, BLOCKED_VIEW);

    if (now >= p->start_wait_until || !holds_commands) {
        p->start_wait_since = now;
    }
    if (now - p->start_wait_since < wait) {
        p->start_wait_until = now + wait;
    }
}

/* True if a live node is a new process. A dead one that was only cut off may have lost its link. */
static bool
node_has_started(const struct view_node *n, const struct link *l, const struct view *before)
{
    if (l) {
        return l->expected != n->info.nonce;
    }
    const struct view_node *was = view_find_node(before, n->info.id);

    return !was || was->state != MEMBER_DEAD || was->info.nonce != n->info.nonce;
}

/* Finds or creates the link to a node of the view. */
static struct link *
peers_link(struct peers *p, const struct view_node *n, struct before *was, usec_t now)
{
    struct link *l = before_find(was, n->info.id);

    if (was->count > 0 && n->state < MEMBER_DEAD && node_has_started(n, l, was->view)) {
        start_note(p, now);
    }
    if (l && memcmp(&l->addr, &n->info.addr, sizeof l->addr) != 0) {
        l->addr = n->info.addr; /* reconnect to the new address */
        l->is_bad = l->state != LINK_DOWN;
    }
    if (l && l->state == LINK_UP && l->nonce != 0 && l->nonce < n->info.nonce) {
        l->is_bad = true; /* the peer has restarted; this connection is to the old process */
    }
    if (!l) {
        l = link_new(p, n, now);
        if (l) {
            l->next = p->first;
            p->first = l;
        }
    } else if (l->state != LINK_UP && l->expected != n->info.nonce) {
        /* The new process may take its keys before a dial is repeated, so requests wait for it. */
        l->is_bad |= l->state == LINK_DIALING && l->expected != 0 && l->failures > 0;
        l->failures = l->failures > 0;
        l->lost = l->failures > 0 ? now : l->lost;
        l->dial_at = l->state == LINK_DOWN ? now : l->dial_at;
        p->due = now;
    }
    if (l) {
        l->expected = n->info.nonce;
        l->stream_flag = member_can(&n->info, CAN_STREAMS) ? PEER_STREAM : 0;
    }
    return l;
}

static bool
node_needs_link(const struct view_node *n)
{
    return n->state != MEMBER_LEFT && (!view_node_is_replaced(n) || view_node_is_unreachable(n));
}

/* Rebuilds p->at for the view, and creates links to new nodes. */
static void
links_index(struct peers *p, const struct view *v, const struct view *before, usec_t now)
{
    struct before was = { .view = before, .at = p->at, .count = p->at_count };

    p->at = calloc(v->count, sizeof p->at[0]);
    p->at_count = p->at ? v->count : 0;
    for (unsigned i = 0; i < p->at_count; i++) {
        const struct view_node *n = &v->node[i];

        if (i != v->self && node_needs_link(n)) {
            p->at[i] = peers_link(p, n, &was, now);
        }
    }
    free(was.at);
}

/* Ends the reconnect backoff for nodes that have returned. */
static void
links_reconnect(struct peers *p, const struct view *v, usec_t now)
{
    for (unsigned i = 0; i < p->at_count; i++) {
        const struct view_node *n = &v->node[i];

        if (p->at[i] && n->state == MEMBER_ALIVE && p->at[i]->failures > 0 &&
            p->at[i]->dial_at > now && n->since > p->at[i]->told) {
            p->at[i]->dial_at = now;
        }
    }
}

/* Closes the links to nodes that have left the view. */
static void
links_close_gone(struct peers *p, const struct view *v, usec_t now)
{
    struct link *next;

    for (struct link *l = p->first; l; l = next) {
        next = l->next;
        if (view_find(v, l->node) == VIEW_NO_NODE ||
            !node_needs_link(&v->node[view_find(v, l->node)])) {
            l->is_gone = true;
        }
        if (l->is_gone && l->state == LINK_DOWN) {
            link_down(l, now);
        }
    }
}

/* Follows a change of primaries: retries requests elsewhere and hands over missed writes. */
static void
links_reroute(struct peers *p, const struct view *v, usec_t now)
{
    for (unsigned i = 0; i < p->at_count; i++) {
        struct link *l = p->at[i];

        if (l && l->state != LINK_UP && l->first && !v->node[i].serving) {
            p->ops->reroute(l, now);
        } else if (l && l->first && view_node_is_out(&v->node[i])) {
            l->is_bad |= now - l->heard > LINK_SILENCE; /* closing it retries its requests */
        }
        if (l && p->ring_number != v->ring_number && v->node[i].serving) {
            p->ops->hand_over(l);
        }
    }
}

/* Makes all peers resync if the view starts a new round of comparison. */
static void
links_request_resync(struct peers *p, const struct view *v)
{
    for (unsigned i = 0; i < p->at_count; i++) {
        if (p->at[i] && p->worker->index == 0 && p->compare_round != v->compare_round) {
            p->at[i]->gap |= GAP_COMPARE;
        }
    }
    p->compare_round = v->compare_round;
}

/* Counts the frames that a barrier waits for. If no key has moved, a dead node needs none of them.
 * Its failover may in turn be waiting for the node that has begun the barrier. */
static void
ring_follow(struct peers *p, const struct view *v, usec_t now)
{
    uint64_t primaries = v->ring_id + 3 * v->next_ring_id;

    for (uint16_t i = 0; i < v->count; i++) {
        primaries += v->node[i].serving ? v->node[i].info.id : 0;
    }
    p->copies_old = p->copies_flight;
    for (unsigned i = 0; primaries == p->primaries && i < p->at_count; i++) {
        struct request *r = p->at[i] && v->node[i].state == MEMBER_DEAD ? p->at[i]->newest : NULL;

        for (; r && r->ring_number == p->ring_number; r = r->older) {
            r->ring_number = v->ring_number;
            p->copies_old--;
        }
    }
    fair_queue_wake_all(p->worker);
    p->primaries = primaries;
    p->ring_number = v->ring_number;
    p->ring_since = now;
}

void
peers_view(struct peers *p, const struct view *v, const struct view *before, usec_t now)
{
    links_index(p, v, before, now);
    links_reconnect(p, v, now);
    if (v->is_gateway) {
        link_gateway_view(p, v, now);
    }
    links_close_gone(p, v, now);
    links_reroute(p, v, now);
    links_request_resync(p, v);
    if (p->ring_number != v->ring_number) {
        ring_follow(p, v, now);
    }
    applied_view_update(p);
    p->retrying_at = now;
    p->due = now;
}

void
peers_remove(struct peers *p, struct link *l)
{
    struct link **at = &p->first, **dirty = &p->dirty;

    assert(!l->is_open);
    p->news_at = NULL;
    while (*at != l) {
        at = &(*at)->next;
    }
    *at = l->next;
    while (l->is_dirty && *dirty != l) {
        dirty = &(*dirty)->dirty_next;
    }
    if (l->is_dirty) {
        *dirty = l->dirty_next;
    }
    for (unsigned i = 0; i < p->at_count; i++) {
        p->at[i] = p->at[i] == l ? NULL : p->at[i];
    }
    link_free(l);
}

struct link *
peers_next(struct peers *p, struct link *after)
{
    return after ? after->next : p->first;
}

struct link *
peers_next_dirty(struct peers *p)
{
    struct link *l = p->dirty;

    if (l) {
        p->dirty = l->dirty_next;
        l->is_dirty = false;
    }
    return l;
}

void
peers_finish(struct peers *p)
{
    while (p->open_links) {
        struct link *l = p->open_links;

        p->open_links = l->open_next;
        l->is_open = false;
        link_finish(l);
        if (l->copying) {
            p->ops->flush_records(l);
        }
        if (__builtin_expect(l->out.first != l->out.last, 0)) {
            peers_count_buffers(p); /* a backlog can grow fast within one loop iteration */
        }
    }
}

bool
peers_expect_failover(const struct peers *p)
{
    const struct view *v = p->worker->view;

    return v->replicas > 1 && (!v->is_gateway || link_gateway_reaches_any(p));
}

bool
peers_may_open(const struct peers *p)
{
    unsigned all = 0, open = 1;

    for (const struct link *l = p->first; l; l = l->next) {
        all += !l->is_gone;
        open += !l->is_gone && l->breaker.state == BREAKER_OPEN;
    }
    /* One or two peers are too few to indicate a local fault. */
    return all <= 2 || 2 * open <= all;
}

/* -- records in flight ------------------------------------------------------------------------- */

/* Updates the link's row when a frame of records begins or ends. */
static void
copies_show(const struct request *r)
{
    if (r->gap != 0) {
        link_stats_set(r->link->row, PEER_ROW_GAP_UNTIL, r->peers->worker->now + LINK_PING_TRUST);
    }
    link_show_writes(r->link);
}

void
peers_copies_sent(struct peers *p, struct request *r)
{
    struct link *l = r->link;

    r->ring_number = p->worker->view->ring_number;
    r->sent_at = p->worker->now;
    r->older = l->newest;
    r->newer = NULL;
    *(r->older ? &r->older->newer : &l->oldest) = r;
    l->newest = r;
    p->copies_flight++;
    copies_show(r);
}

static void
flight_end(struct peers *p, uint64_t ring_number)
{
    assert(p->copies_flight > 0);
    p->copies_flight--;
    if (p->copies_old > 0 && ring_number < p->ring_number) {
        p->copies_old--;
        applied_view_update(p);
    }
}

void
peers_copies_over(struct peers *p, const struct request *r)
{
    struct link *l = r->link;

    *(r->older ? &r->older->newer : &l->oldest) = r->newer;
    *(r->newer ? &r->newer->older : &l->newest) = r->older;
    copies_show(r);
    flight_end(p, r->ring_number);
}

void
peers_relay_unread(struct peers *p)
{
    p->relays_unread++;
    p->copies_flight++;
}

void
peers_relay_read(struct peers *p, uint64_t ring_number)
{
    p->relays_unread--;
    flight_end(p, ring_number);
}

/* -- clients that wait for a new view ---------------------------------------------------------- */

void
peers_hold(struct peers *p, struct client *d)
{
    blocked_begin(d, BLOCKED_VIEW);
    peers_wake_by(p, p->worker->now + HELD_LOOK);
}

void
peers_look_soon(struct peers *p)
{
    peers_wake_by(p, p->worker->now + TURNS_LOOK);
}

bool
peers_are_behind(const struct peers *p)
{
    bool is_behind = p->worker->fair.first || worker_first_blocked(p->worker, BLOCKED_NETWORK);

    for (const struct link *l = p->first; l; l = l->next) {
        for (const struct request *r = l->first; r && !is_behind; r = r->next) {
            is_behind = r->kind == REQUEST_COMMANDS && link_is_congested(l);
        }
    }
    return is_behind;
}

/* A command waits for its turn as long as it would wait for its reply. */
static void
turns_step(struct peers *p, usec_t now)
{
    struct worker *w = p->worker;
    bool is_stalled = now - w->fair.stalled_at <= LINK_SILENCE;
    bool has_waiters = w->fair.first || worker_first_blocked(w, BLOCKED_NETWORK);
    usec_t limit =
        is_stalled ? SETTINGS_LIVE(w->node->settings->cluster.peer_timeout) : link_timeout(w);

    blocked_end_all(w, BLOCKED_LINK);
    if (has_waiters && now - p->expired_at >= TURNS_LOOK) {
        p->expired_at = now;
        atomic_store_explicit(&w->node->overload.waited_at, now, memory_order_relaxed);
        fair_queue_expire(w, network_pause_holds(p) ? INT64_MAX : limit);
    }
    if (has_waiters) {
        peers_look_soon(p);
    }
}

/* -- timers ------------------------------------------------------------------------------------ */

usec_t
peers_due(const struct peers *p)
{
    return p ? p->due : INT64_MAX;
}

/* Returns when the link counts as silent, or INT64_MAX. */
static usec_t
link_silent_at(const struct link *l)
{
    return l->first ? (l->heard > l->awaited ? l->heard : l->awaited) + LINK_SILENCE : INT64_MAX;
}

/* Returns the link's next timer. All timers are in the future after a tick. */
static usec_t
link_due(const struct link *l, usec_t now)
{
    usec_t due = link_ping_due(l);

    if (l->first && l->first->deadline < due) {
        due = l->first->deadline;
    }
    if (link_silent_at(l) < due) {
        due = link_silent_at(l);
    }
    if (link_route_due(l, now) < due) {
        due = link_route_due(l, now);
    }
    if (l->state == LINK_DOWN && l->dial_at > now && l->dial_at < due) {
        due = l->dial_at;
    }
    return due;
}

usec_t
peers_awake_since(const struct peers *p, usec_t now)
{
    return now - p->ticked_at > 2 * TICK_IDLE ? now : p->resumed_at;
}

void
peers_tick(struct peers *p, usec_t now)
{
    struct link *next;
    bool is_round = now >= p->ping_at;
    usec_t due;

    p->resumed_at = peers_awake_since(p, now);
    p->ticked_at = now;
    p->ping_at = is_round ? now + link_ping_pause(p) : p->ping_at;
    p->due = p->first && p->ping_at < now + TICK_IDLE ? p->ping_at : now + TICK_IDLE;
    network_pause_step(p, now);
    if (is_round) {
        peers_shrink_requests(p);
        replyq_pool_shrink(&p->worker->replyq);
        p->is_cut_off = link_route_is_cut_off(p, now);
        link_pace_round(p, now);
    }
    if (p->worker->view->is_gateway) {
        link_gateway_step(p, is_round, now);
        is_round = false;
    }
    link_route_watch_self(p, now);
    if (!worker_is_blocked(p->worker)) {
        blocked_end_all(p->worker, BLOCKED_VIEW);
    }
    p->ops->peers_tick(p, now);
    if (worker_first_blocked(p->worker, BLOCKED_VIEW) && now + HELD_LOOK < p->due) {
        p->due = now + HELD_LOOK;
    }
    if (p->retrying && p->retrying_at < p->due) {
        p->due = p->retrying_at;
    }
    for (struct link *l = p->first; l; l = next) {
        next = l->next;
        if (l->is_gone && l->state == LINK_DOWN) {
            link_down(l, now);
            continue;
        }
        if (now >= link_silent_at(l)) {
            l->news_bad = true;
            l->awaited = now;
        }
        p->ops->expire(l, now);
        link_ping_step(l, is_round, now);
        link_route_step(l, now);
        p->ops->report_gap(l);
        due = link_due(l, now);
        peers_wake_by(p, due);
        if (!l->first && !l->open_frame && l->out.unsent == 0) {
            sendq_drop(&l->out, &p->pool); /* an idle link keeps no block */
        }
        link_show(l, now);
    }
    turns_step(p, now);
    peers_finish(p); /* report_gap() opens frames, and a link must not be freed with one */
    peers_count_buffers(p);
}
