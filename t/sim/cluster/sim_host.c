#include "sim_host.h"
#include "base/hash.h"
#include "cluster/swim.h"
#include "cluster/view.h"
#include "cluster/view_quorum.h"
#include "gateway/gateway.h"
#include "host_flash.h"
#include "host_log.h"
#include "membership/membership.h"
#include "old_release.h"
#include "node/core/claim_wait.h"
#include "node/core/reply_writer.h"
#include "node/node_setup.h"
#include "node/peer/link.h"
#include "node/peer/peers.h"
#include "node/session/session.h"
#include "node/session/worker_turn.h"
#include "sim_conn.h"
#include "store/store.h"
#include "store/store_admin.h"
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PACKETS_MAX   200 /* datagrams that the kernel buffers */
#define WAKE_MAX      (1 * USEC_PER_SEC)
#define DRIFT_TIME    (100 * USEC_PER_SEC) /* keeps two clocks within max_clock_ahead */

struct host_packet {
    struct host_packet *next;
    struct addr from;
    size_t len;
    char bytes[];
};

struct view_old {
    struct view_old *next;
    struct view *view;
};

/* Returns the time for which a clock has drifted, less the time for which it was slewed back. This
 * runs from 0 up to DRIFT_TIME, down to -DRIFT_TIME, and so on. */
static usec_t
drift_time(usec_t now)
{
    usec_t phase = (now + DRIFT_TIME) % (4 * DRIFT_TIME);

    return phase < 2 * DRIFT_TIME ? phase - DRIFT_TIME : 3 * DRIFT_TIME - phase;
}

usec_t
host_now(const struct host *h)
{
    usec_t now = h->world->now;

    return HOST_START + h->offset + now + (usec_t)((double)drift_time(now) * h->drift);
}

/* Converts a local time to simulation time. */
static usec_t
host_when(const struct host *h, usec_t local)
{
    usec_t left = local - host_now(h);

    /* The margin makes a timer late rather than early, whatever the drift. */
    return left <= 0 ? h->world->now : h->world->now + left + left / 1000 + 1;
}

void
loop_wake_at(struct loop *l, usec_t at)
{
    timer_hasten(l->host->world, &l->wake, host_when(l->host, at));
}

void
host_wake_at(struct host *h, usec_t at)
{
    loop_wake_at(&h->loop[0], at);
}

bool
host_is_able(const struct host *h)
{
    return h->running && h->stopped == 0 && h->stalled == 0;
}

usec_t
host_quota_wait(const struct host *h)
{
    usec_t phase = h->slow_period > 0 ? (h->world->now + 25013 * (usec_t)h->index) % h->slow_period
                                      : h->slowness;

    return h->slowness > phase ? h->slowness - phase : 0;
}

bool
host_is_shut_off(const struct host *h, unsigned site)
{
    return h->paths->site[h->index].has_wrong_keys != h->paths->site[site].has_wrong_keys;
}

void
host_name(unsigned index, char room[static 32])
{
    snprintf(room, 32, "n%u", index);
}

node_id
host_id(unsigned index)
{
    char name[32];

    host_name(index, name);
    return hash_bytes(name, strlen(name));
}

uint64_t
host_nonce(const struct host *h)
{
    return h->nonce;
}

/* -- loops ------------------------------------------------------------------------------------- */

void
loop_hurry(struct loop *l)
{
    struct host *h = l->host;

    if (l->busy_until > h->world->now) {
        timer_set(h->world, &l->turn, l->busy_until);
    } else if (l->turn.place == 0 && h->slow_period > 0) {
        timer_set(h->world, &l->turn,
                  h->world->now + host_quota_wait(h) + 5 + (usec_t)rng_below(&h->rng, 20));
    } else if (l->turn.place == 0) {
        timer_set(h->world, &l->turn,
                  h->world->now + 5 + (usec_t)rng_below(&h->rng, (uint64_t)h->slowness + 20));
    }
}

static void
loop_on_wake(void *arg)
{
    struct loop *l = arg;

    l->due = true;
    loop_hurry(l);
}

/* Handles the ready connections in random order. */
static void
loop_work(struct loop *l)
{
    struct conn *c = l->ready;
    unsigned rounds = 0;

    for (struct conn *n = c; n; n = n->ready_next) {
        rounds++;
    }
    while (rounds-- > 0 && l->ready) {
        c = l->ready;
        l->ready = c->ready_next;
        if (!l->ready) {
            l->ready_last = &l->ready;
        }
        c->queued = false;
        if (rounds > 0 && rng_below(&l->host->rng, 4) == 0) {
            conn_ready(c); /* another goes first */
        } else {
            conn_turn(c);
        }
    }
}

/* Closes connections when the connect or the handshake times out. */
static void
loop_sweep(struct loop *l)
{
    struct host *h = l->host;
    uint64_t from = l->sweep_from;
    struct conn *next;

    l->sweep_from = h->conns_made;
    for (struct conn *c = h->conns; c && c->number >= from; c = next) {
        next = c->next;
        if (c->loop == l && c->give_up > 0 && c->give_up <= host_now(h)) {
            conn_free(c, true);
        } else if (c->loop == l && c->give_up > 0) {
            l->sweep_from = c->number;
            timer_hasten(h->world, &l->wake, host_when(h, c->give_up));
        }
    }
}

/* Connects the links that are due, and closes those of removed nodes. */
static void
worker_links(struct loop *l)
{
    struct host *h = l->host;
    struct link *next;

    for (struct link *k = peers_next(l->worker->peers, NULL); k; k = next) {
        struct conn *c = link_driver(k);

        next = peers_next(l->worker->peers, k);
        if (link_is_over(k)) {
            if (c) {
                conn_free(c, true);
            } else {
                link_down(k, host_now(h));
            }
        } else if (!c && link_is_due(k, host_now(h))) {
            link_dialing(k, host_now(h));
            sim_need(sim_relay_dial(l, k));
        } else if (c) {
            sim_relay_probe(c);
        }
    }
}

/* Ends a loop iteration: delivers replies to their sessions and flushes the links. */
static void
worker_finish(struct loop *l)
{
    struct peers *p = l->worker->peers;
    struct link *k;
    unsigned count, rounds = 0;

    do {
        count = 0;
        conn_push_answered(l);
        while ((k = peers_next_dirty(p)) != NULL) {
            if (link_driver(k)) {
                conn_push(link_driver(k));
            }
            count++;
        }
        if (rounds++ > 10000) {
            sim_fail(l->host->world, "node %u: endless loop iteration", l->host->index);
        }
    } while (count > 0);
}

static void
worker_evidence(struct loop *l)
{
    struct host *h = l->host;
    struct membership_out out;
    node_id id;
    enum member_evidence what;

    while (peers_next_evidence(l->worker->peers, host_now(h), &id, &what)) {
        out = (struct membership_out){ 0 };
        if (h->gateway) {
            sim_gateway_on_evidence(h, id, what);
            continue;
        }
        membership_evidence(h->control, id, what, host_now(h), &out);
        host_obey(h, &out);
    }
}

static void
worker_loop_turn(struct loop *l)
{
    struct host *h = l->host;

    worker_turn(l->worker, host_now(h));
    if (h->stalled == 0) {
        loop_work(l);
    }
    host_flash_receive(l);
    host_log_receive(l);
    if (l->worker->peers) {
        bool is_due = peers_due(l->worker->peers) <= host_now(h);
        uint64_t view = atomic_load(&l->worker->view_seen);
        usec_t at;

        if (is_due) {
            peers_tick(l->worker->peers, host_now(h));
        }
        if (h->stalled == 0 && claim_wait_due(l->worker) <= host_now(h)) {
            claim_wait_poll(l->worker);
        }
        if (h->stalled == 0 && (!h->has_many_links || is_due || l->walked != view)) {
            l->walked = view;
            worker_links(l);
        }
        if (h->stalled == 0) {
            worker_finish(l);
        }
        if (h->stalled == 0 && (h->control || h->gateway)) {
            worker_evidence(l);
        }
        for (; l->worker->wakes != 0; l->worker->wakes &= l->worker->wakes - 1) {
            struct loop *other = &h->loop[1 + __builtin_ctzll(l->worker->wakes)];

            if (other->worker->claims.first != NULL) {
                loop_hurry(other);
            }
        }
        at = peers_due(l->worker->peers);
        at = host_when(h, claim_wait_due(l->worker) < at ? claim_wait_due(l->worker) : at);
        timer_hasten(h->world, &l->wake, at < h->world->now + 500 ? h->world->now + 500 : at);
    }
    host_flash_submit(l);
    host_log_submit(l);
    loop_sweep(l);
    if (gateway_inbox_has_state(&h->node->inbox)) {
        loop_hurry(&h->loop[0]);
    }
    if (h->control && (atomic_load(&l->worker->view_seen) != l->seen ||
                       atomic_load(&l->worker->copied) != l->copied ||
                       atomic_load(&h->node->gap))) {
        l->seen = atomic_load(&l->worker->view_seen);
        l->copied = atomic_load(&l->worker->copied);
        loop_hurry(&h->loop[0]); /* membership waits for this progress */
    }
}

static void
main_packets(struct host *h)
{
    for (struct host_packet *p; (p = h->packets) != NULL;) {
        struct membership_out out = { 0 };

        h->packets = p->next;
        if (!h->packets) {
            h->packets_last = &h->packets;
        }
        h->packet_count--;
        membership_datagram(h->control, &p->from, slice_of(p->bytes, p->len), host_now(h), &out);
        host_obey(h, &out);
        free(p);
    }
}

static void
main_loop_turn(struct loop *l)
{
    struct host *h = l->host;
    struct membership_out out = { 0 };

    if (h->stalled == 0) {
        loop_work(l);
        if (h->control) {
            main_packets(h);
        }
    }
    if (h->gateway) {
        sim_gateway_tick(h);
    }
    if (h->control) {
        struct membership_progress work;

        host_discard(h);
        membership_progress_get(h->node, &work);
        if (memcmp(&work, &h->work, sizeof work) != 0) {
            atomic_store(&h->node->gap, 0);
            h->work = work;
            h->work.gap = 0;
            membership_report_progress(h->control, &work, host_now(h), &out);
        } else {
            membership_tick(h->control, host_now(h), &out);
        }
        host_obey(h, &out);
    }
    loop_sweep(l);
}

static void
loop_on_turn(void *arg)
{
    struct loop *l = arg;
    struct host *h = l->host;

    if (!h->running || h->stopped > 0) {
        return; /* host_stop() resumes it */
    }
    if (l->due) {
        l->due = false;
    }
    timer_hasten(h->world, &l->wake, h->world->now + WAKE_MAX);
    if (l->worker) {
        worker_loop_turn(l);
    } else {
        main_loop_turn(l);
    }
    if (l->ready && h->stalled == 0) {
        loop_hurry(l);
    }
}

/* -- membership -------------------------------------------------------------------------------- */

/* Frees the views that no worker uses any more. */
void
host_drop_views(struct host *h)
{
    struct view_old **at = &h->old_views;
    uint64_t seen = atomic_load(&h->node->maintenance_seen);

    for (unsigned i = 0; i < h->worker_count; i++) {
        uint64_t n = atomic_load(&h->node->workers[i]->view_seen);

        seen = n < seen ? n : seen;
    }
    while (*at) {
        struct view_old *o = *at;

        if (o->view->number < seen) {
            *at = o->next;
            view_free(o->view);
            free(o);
        } else {
            at = &o->next;
        }
    }
}

void
host_free_views(struct host *h)
{
    while (h->old_views) {
        struct view_old *o = h->old_views;

        h->old_views = o->next;
        view_free(o->view);
        free(o);
    }
}

void
host_adopt(struct host *h, struct view *v)
{
    struct view *old = atomic_load(&h->node->view);
    bool other_ring = !old || old->ring_digest != v->ring_digest;

    if (v->number <= h->view_number) {
        sim_fail(h->world, "node %u: view %" PRIu64 " after %" PRIu64, h->index, v->number,
                 h->view_number);
    }
    if (!h->has_served && view_is_serving(v)) {
        h->has_served = true;
        h->up_at = h->world->now;
    }
    h->view_number = v->number;
    h->ring_digest = v->ring_digest;
    if (old) {
        struct view_old *o = sim_alloc(sizeof *o);

        *o = (struct view_old){ h->old_views, old };
        h->old_views = o;
    }
    atomic_store(&h->node->view, v);
    host_drop_views(h);
    for (unsigned i = 0; i < h->worker_count; i++) {
        loop_hurry(&h->loop[1 + i]);
    }
    timer_hasten(h->world, &h->maintenance, h->world->now + 100);
    sim_trace(h->world, "%s %u: view %" PRIu64 ", %u nodes, ring %016" PRIx64 "%s%s%s%s%s%s%s",
              h->gateway ? "gateway" : "node", h->gateway ? h->gateway_number : h->index, v->number,
              v->count, v->ring_digest, view_is_serving(v) ? ", serving" : "",
              v->waits ? ", waits" : "", v->past_lost ? ", compares" : "",
              v->copies ? ", resyncs" : "", v->quorum.is_agreed ? ", agreed" : "",
              view_restored_has_doubts(&v->restored) ? ", hides or drops" : "",
              view_quorum_has_any(v->quorum.orphaned) ? ", orphaned" : "");
    if (other_ring) {
        h->ops->ring(h->ops->arg, h);
    }
}

static void
host_on_datagram(void *arg, unsigned from, struct slice bytes)
{
    struct host *h = arg;
    struct host_packet *p;

    if (h->packet_count == PACKETS_MAX || host_is_shut_off(h, from)) {
        h->paths->lost++;
        return;
    }
    p = sim_alloc(sizeof *p + bytes.len);
    p->from = site_addr(from);
    p->len = bytes.len;
    memcpy(p->bytes, bytes.ptr, bytes.len);
    *h->packets_last = p;
    h->packets_last = &p->next;
    h->packet_count++;
    loop_hurry(&h->loop[0]);
}

void
host_accept(void *arg, struct tcp_end *end, int port)
{
    struct host *h = arg;
    struct conn *c;

    if (port == HOST_PORT_CLIENT && h->control && !h->is_up) {
        tcp_reset(end);
        return;
    }
    if (port == HOST_PORT_CLIENT) {
        c = conn_new(h, &h->loop[1 + h->next_worker++ % h->worker_count], CONN_CLIENT, end);
    } else {
        c = conn_new(h, &h->loop[0], CONN_GREETED, end);
        c->give_up = host_now(h) + USEC_PER_SEC;
    }
    conn_ready(c);
}

/* -- life cycle -------------------------------------------------------------------------------- */

static void
process_init(struct host *h, struct sim_clock *w, struct sim_network *p, unsigned index,
             const struct host_ops *ops)
{
    *h = (struct host){ .world = w, .paths = p, .ops = ops, .index = index, .worker_count = 1 };
    h->id = host_id(index);
    rng_init(&h->rng, w->seed ^ (index + 1) * UINT64_C(0x686f7374));
    for (unsigned i = 0; i < 1 + HOST_WORKERS_MAX; i++) {
        struct loop *l = &h->loop[i];

        *l = (struct loop){ .host = h, .index = i };
        l->ready_last = &l->ready;
        timer_init(&l->turn, loop_on_turn, l);
        timer_init(&l->wake, loop_on_wake, l);
    }
    timer_init(&h->maintenance, host_on_upkeep, h);
    timer_init(&h->leave, host_on_left, h);
    timer_init(&h->votes_synced, host_on_votes_synced, h);
    h->packets_last = &h->packets;
}

void
host_init(struct host *h, struct sim_clock *w, struct sim_network *p, unsigned index,
          const struct host_ops *ops)
{
    process_init(h, w, p, index, ops);
    p->site[index] = (struct site){
        .powered = true, .datagram = host_on_datagram, .accept = host_accept, .arg = h
    };
}

void
host_init_gateway(struct host *h, const struct host *beside, unsigned number,
                  const struct host_ops *ops)
{
    process_init(h, beside->world, beside->paths, beside->index, ops);
    rng_init(&h->rng, h->world->seed ^ (number + 1) * UINT64_C(0x67617465776179));
    h->gateway_number = number;
    h->worker_count = beside->worker_count;
    h->options = beside->options;
    h->seeds = beside->seeds;
    h->seed_set = beside->seed_set;
    h->offset_max = beside->offset_max;
    h->offset_base = beside->offset_base;
    h->drift = beside->drift;
    h->keys = beside->keys;
}

void
host_drop_packets(struct host *h)
{
    for (struct host_packet *p; (p = h->packets) != NULL;) {
        h->packets = p->next;
        free(p);
    }
    h->packets_last = &h->packets;
    h->packet_count = 0;
}

/* -- faults and statistics --------------------------------------------------------------------- */

static void
host_go_on(struct host *h)
{
    h->able_at = h->world->now;
    for (unsigned i = 0; h->running && i <= h->worker_count; i++) {
        loop_hurry(&h->loop[i]);
    }
}

void
host_stop(struct host *h, bool on)
{
    h->stopped = on ? h->stopped + 1 : h->stopped - 1;
    if (!on) {
        host_go_on(h);
    }
}

void
host_stall(struct host *h, bool on)
{
    h->stalled = on ? h->stalled + 1 : h->stalled - 1;
    if (!on) {
        host_go_on(h);
    }
}

int64_t
host_metric(struct host *h, enum metric id)
{
    struct metrics_sum sum;

    node_metrics(h->node, &sum);
    return sum.value[id];
}

bool
host_has_congested_link(const struct host *h)
{
    /* A link keeps its deletes between two dials too, while it has no connection. */
    for (unsigned i = 0; i < h->worker_count; i++) {
        struct peers *p = h->node->workers[i]->peers;

        for (struct link *k = p ? peers_next(p, NULL) : NULL; k; k = peers_next(p, k)) {
            if (link_is_congested(k)) {
                return true;
            }
        }
    }
    return false;
}

bool
host_is_in_pause(const struct host *h)
{
    for (unsigned i = 0; i < h->worker_count; i++) {
        if (network_pause_holds(h->node->workers[i]->peers)) {
            return true;
        }
    }
    return false;
}

const char *
host_bounds(struct host *h)
{
    for (struct conn *c = h->conns; c; c = c->next) {
        if (c->session && session_tx_bytes(c->session) > 4u * WORKER_OWES_MAX) {
            return "a session has more than 4 MiB to send";
        }
        if (c->link && c->link->out.unsent > LINK_QUEUE_MAX + SENDQ_BLOCK) {
            return "a link exceeds its send queue limit";
        }
        if (c->link && c->link->flight > LINK_FLIGHT_MAX) {
            return "a link exceeds its limit of frames in flight";
        }
    }
    return NULL;
}

const char *
host_leftovers(struct host *h)
{
    for (struct conn *c = h->conns; c; c = c->next) {
        if (c->kind == CONN_CLIENT) {
            return "a client connection";
        }
        if (c->session && session_tx_bytes(c->session) > 0) {
            return "unsent replies";
        }
        if (c->link && (c->link->flight > 0 || c->link->out.unsent > 0 || c->link->bulk.first)) {
            return "queued requests";
        }
    }
    for (unsigned i = 0; i < h->worker_count; i++) {
        const struct peers *p = h->node->workers[i]->peers;

        for (uint32_t n = 0; p && n < p->request_count; n++) {
            if (p->request[n]->link) {
                return "an unfinished request";
            }
        }
    }
    if (host_metric(h, M_RESP_BUFS) != 0 || host_metric(h, M_READ_BUFS) != h->worker_count) {
        return "connection buffers";
    }
    return host_flash_leak(h);
}

unsigned
host_bad_links(struct host *h)
{
    const struct view *v = atomic_load(&h->node->view);
    unsigned bad = 0;

    for (unsigned i = 0; i < h->worker_count; i++) {
        struct peers *p = h->node->workers[i]->peers;

        for (struct link *k = p ? peers_next(p, NULL) : NULL; k; k = peers_next(p, k)) {
            unsigned at = view_find(v, link_node(k));
            struct breaker next = k->breaker; /* a gateway's idle link waits for a request */

            (void)(h->gateway && breaker_allow(&next, host_now(h)));
            if (at != VIEW_NO_NODE && v->node[at].state == MEMBER_ALIVE &&
                (k->state != LINK_UP || next.state != BREAKER_CLOSED || k->route.relay)) {
                sim_trace(h->world, "node %u: worker %u: link to %u: state %d, breaker %d",
                          h->index, i, site_of(&k->addr), (int)k->state, (int)k->breaker.state);
                bad++;
            }
        }
    }
    return bad;
}

struct host *
host_of(struct host *const *all, unsigned count, const struct worker *w)
{
    for (unsigned i = 0; i < count; i++) {
        if (all[i]->node == w->node) {
            return all[i];
        }
    }
    return NULL;
}
