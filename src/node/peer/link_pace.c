#include "node/peer/link_pace.h"
#include "node/peer/link_ping.h"
#include "node/peer/peers.h"
#include "proto/peer_control.h"

#define LOAD_EVERY USEC_PER_SEC

static bool
worker_measures(const struct worker *w)
{
    return w->index == LINK_PING_REPORTER && w->view && w->view->self != VIEW_NO_NODE &&
           !w->view->is_gateway;
}

static struct slow_judge_load
load_of(const struct node *n)
{
    return (struct slow_judge_load){ atomic_load(&n->slow.cpu), atomic_load(&n->slow.traffic) };
}

/* -- pings and pongs --------------------------------------------------------------------------- */

void
link_pace_ask(const struct link *l, struct peer_ping *ping)
{
    const struct worker *w = l->peers->worker;

    if (worker_measures(w)) {
        struct slow_judge_load load = load_of(w->node);

        ping->from = w->view->node[w->view->self].info.id;
        ping->cpu = load.cpu;
        ping->traffic = load.traffic;
    }
}

static struct slow_judge_node
node_with_load(const struct view_node *n, struct slow_judge_load load)
{
    return (struct slow_judge_node){ load, n->info.weight, n->info.workers };
}

void
link_pace_answer(const struct worker *w, const struct peer_ping *ping, struct peer_pong *pong)
{
    const struct view *v = w->view;
    uint16_t sender = v && v->self != VIEW_NO_NODE ? view_find(v, ping->from) : VIEW_NO_NODE;
    struct slow_judge_load load = { .cpu = ping->cpu, .traffic = ping->traffic };
    usec_t ms;

    if (sender == VIEW_NO_NODE) {
        return;
    }
    ms = (slow_nodes_find(&w->node->slow, ping->from) + USEC_PER_MSEC - 1) / USEC_PER_MSEC;
    pong->round_trip_ms = ms < UINT16_MAX ? (uint16_t)ms : UINT16_MAX;
    if (slow_judge_is_busier(node_with_load(&v->node[sender], load),
                             node_with_load(&v->node[v->self], load_of(w->node)))) {
        pong->is_busier = true;
    }
}

/* Takes the age of a ping as a round trip. A relay or a pause of this worker would falsify it. */
static void
ping_measure(struct link *l, usec_t pinged, usec_t now)
{
    const struct view *v = l->peers->worker->view;
    uint16_t at = view_find(v, l->node);
    struct slow_judge_sample s = {
        .round_trip = now - pinged,
        .interval = link_ping_interval(l->peers),
        .is_remote =
            at != VIEW_NO_NODE && strcmp(v->node[at].info.zone, v->node[v->self].info.zone) != 0,
    };

    if (link_route_relay(l) == 0 && pinged >= peers_awake_since(l->peers, now)) {
        slow_judge_measure(&l->pace.meter, s, now);
        link_stats_set(l->row, PEER_ROW_ROUND_TRIP, l->pace.meter.round_trip);
    }
}

void
link_pace_answered(struct link *l, const struct peer_pong *pong, usec_t now)
{
    struct slow_judge_answer a = { .round_trip = pong->round_trip_ms * USEC_PER_MSEC,
                                   .interval = link_ping_interval(l->peers),
                                   .is_busier = pong->is_busier };

    if (worker_measures(l->peers->worker)) {
        ping_measure(l, l->pinged, now);
        slow_judge_hear(&l->pace.vote, a, now);
    }
}

void
link_pace_connected(struct link *l, usec_t now)
{
    if (l->pace.nonce != l->nonce) {
        l->pace = (struct link_pace){ .nonce = l->nonce };
        link_stats_set(l->row, PEER_ROW_ROUND_TRIP, 0);
    } else if (l->pace.lost_ping != 0 && worker_measures(l->peers->worker)) {
        ping_measure(l, l->pace.lost_ping, now); /* else the longest stalls would not count */
    }
    l->pace.lost_ping = 0;
}

/* -- rounds ------------------------------------------------------------------------------------ */

/* Moves a published rate halfway to a new one. */
static void
rate_update(_Atomic uint32_t *rate, double latest)
{
    double mean = (atomic_load(rate) + (latest > 0 ? latest : 0)) / 2;

    atomic_store(rate, mean < UINT32_MAX ? (uint32_t)mean : UINT32_MAX);
}

static void
load_sample(struct link_pace_totals *t, struct node *n, usec_t now)
{
    double elapsed = (double)(now - t->sampled_at);
    usec_t user = 0, system = 0;
    int64_t bytes = 0;

    if (n->facts.cpu) {
        n->facts.cpu(&user, &system);
    }
    for (unsigned i = 0; i < n->worker_count; i++) {
        const struct metrics *row = &n->workers[i]->metrics;

        bytes += metric_get(row, M_BYTES_READ) + metric_get(row, M_BYTES_WRITTEN);
    }
    if (t->sampled_at != 0) {
        rate_update(&n->slow.cpu, 1000 * (double)(user + system - t->cpu) / elapsed);
        rate_update(&n->slow.traffic, (double)(bytes - t->bytes) / 1024 * USEC_PER_SEC / elapsed);
    }
    t->sampled_at = now;
    t->cpu = user + system;
    t->bytes = bytes;
}

/* Frees the slots of peers that are no longer slow, and updates the others. */
static void
slots_review(struct slow_nodes *s, const struct peers *p)
{
    for (unsigned i = 0; i < SLOW_NODES_MAX; i++) {
        const struct link *l = peers_at(p, view_find(p->worker->view, atomic_load(&s->peer[i].id)));

        if (l && l->pace.meter.is_slow) {
            atomic_store(&s->peer[i].round_trip, l->pace.meter.round_trip);
        } else {
            atomic_store(&s->peer[i].id, 0);
        }
    }
}

static void
slot_take(struct slow_nodes *s, const struct link *l)
{
    for (unsigned i = 0; i < SLOW_NODES_MAX && slow_nodes_find(s, l->node) == 0; i++) {
        if (atomic_load(&s->peer[i].id) == 0) {
            atomic_store(&s->peer[i].round_trip, l->pace.meter.round_trip);
            atomic_store(&s->peer[i].id, l->node);
        }
    }
}

static void
peers_judge(struct peers *p, usec_t now)
{
    struct slow_nodes *s = &p->worker->node->slow;
    struct slow_judge_meter *first = NULL;

    for (struct link *l = p->first; l; l = l->next) {
        l->pace.meter.next = first;
        first = &l->pace.meter;
    }
    slow_judge_round(first, now - p->pace.judged_at, now);
    p->pace.judged_at = now;
    slots_review(s, p);
    for (const struct link *l = p->first; l; l = l->next) {
        if (l->pace.meter.is_slow && !l->is_gone) {
            slot_take(s, l);
        }
    }
}

static void
votes_count(const struct peers *p, usec_t now)
{
    struct slow_nodes *s = &p->worker->node->slow;
    struct slow_judge_tally tally = { 0 };
    enum slow_judge_verdict verdict;

    for (unsigned i = 0; i < p->at_count; i++) {
        const struct view_node *n = &p->worker->view->node[i];

        /* A slow node may take others for dead, so those count while they are primaries. */
        if (p->at[i] && !view_node_is_out(n)) {
            slow_judge_count(&tally, &p->at[i]->pace.vote, now);
        }
    }
    verdict = slow_judge_verdict(&tally);
    atomic_store(&s->round_trip, verdict != SLOW_JUDGE_NORMAL ? tally.round_trip : 0);
    atomic_store(&s->verdict, (int)verdict);
}

void
link_pace_round(struct peers *p, usec_t now)
{
    if (!worker_measures(p->worker)) {
        return;
    }
    if (now - p->pace.sampled_at >= LOAD_EVERY) {
        load_sample(&p->pace, p->worker->node, now);
    }
    peers_judge(p, now);
    votes_count(p, now);
}
