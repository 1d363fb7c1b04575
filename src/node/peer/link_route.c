#include "node/peer/link_route.h"
#include "node/peer/link_ping.h"
#include "node/peer/peers.h"
#include "settings/write_level.h"

#include <string.h>

#define OVERDUE      (500 * USEC_PER_MSEC) /* without input after a ping: the link is in doubt */
#define ENDING       (100 * USEC_PER_MSEC) /* after a disconnect, a process may be ending */
#define PROBE_EVERY  USEC_PER_SEC
#define SERIES_PAUSE (50 * USEC_PER_MSEC)
#define PROBES_EXTRA 3u                  /* for which a return waits for the end of large values */
#define RELAPSE_TIME (30 * USEC_PER_SEC) /* a direct route that fails sooner was not healed */
#define REPORT_EVERY USEC_PER_SEC
#define REROUTE_TIME (2 * USEC_PER_SEC) /* for a dial, after a connection is given up */

static bool
member_knows_relays(const struct view_node *n)
{
    return n && member_can(&n->info, CAN_RELAYS);
}

static bool
ping_is_overdue(const struct link *l, usec_t now)
{
    return l->pinged != 0 && now - l->pinged >= OVERDUE && now - l->heard >= OVERDUE;
}

/* l may be NULL. */
static bool
link_works(const struct link *l, usec_t now)
{
    return l && l->state == LINK_UP && !link_is_over(l) && l->breaker.state != BREAKER_OPEN &&
           !ping_is_overdue(l, now);
}

static bool
link_works_directly(const struct link *l, usec_t now)
{
    return link_works(l, now) && l->route.relay == 0;
}

/* -- dials ------------------------------------------------------------------------------------- */

static bool
member_is_slow(const struct peers *p, const struct view_node *n)
{
    return n->is_demoted || slow_nodes_find(&p->worker->node->slow, n->info.id) != 0;
}

/* Returns the link to the first possible relay after that id, in the cyclic order of the view. */
static const struct link *
relay_after(const struct peers *p, node_id after, bool is_slow, usec_t now)
{
    const struct link *lowest = NULL;

    for (unsigned i = 0; i < p->at_count; i++) {
        const struct view_node *n = &p->worker->view->node[i];

        if (n->state != MEMBER_ALIVE || !member_knows_relays(n) ||
            member_is_slow(p, n) != is_slow || !link_works_directly(p->at[i], now)) {
            continue;
        }
        if (n->info.id > after) {
            return p->at[i];
        }
        lowest = lowest ? lowest : p->at[i];
    }
    return lowest;
}

/* Returns the link to a witness if the peer is in another zone. If the link between two sites
 * fails, only the witness reaches both. */
static const struct link *
relay_witness(const struct link *l, usec_t now)
{
    const struct peers *p = l->peers;
    const struct view *v = p->worker->view;
    bool is_remote = v->self != VIEW_NO_NODE &&
                     strcmp(view_find_node(v, l->node)->info.zone, v->node[v->self].info.zone) != 0;

    for (unsigned i = 0; is_remote && i < p->at_count; i++) {
        if (v->node[i].state == MEMBER_ALIVE && cluster_member_is_witness(&v->node[i].info) &&
            link_works_directly(p->at[i], now)) {
            return p->at[i];
        }
    }
    return NULL;
}

/* True if another relay is worth an attempt. One would only delay the refusal by which an ended
 * process is found. */
static bool
dial_may_relay(const struct link *l, usec_t now)
{
    const struct view_node *n = peers_node_of(l);

    return l->route.relays_tried < LINK_ROUTE_RELAYS && !l->route.has_tried_slow &&
           member_knows_relays(n) && (n->state < MEMBER_DEAD || view_node_is_unreachable(n)) &&
           (l->route.relays_first || now - l->lost >= ENDING);
}

static bool
relay_next(struct link *l, usec_t now, struct addr *ret)
{
    struct link_route *r = &l->route;
    const struct link *relay;

    if (!dial_may_relay(l, now)) {
        return false;
    }
    if (r->relays_tried == 0 && (relay = relay_witness(l, now)) != NULL) {
        r->relays_tried++;
        r->relay = relay->node;
        *ret = relay->addr;
        return true;
    }
    if (r->last_relay == 0) { /* spreads the links of all workers over the relays */
        r->last_relay = l->node + l->peers->origin * UINT64_C(0x9e3779b97f4a7c15);
    }
    relay = relay_after(l->peers, r->last_relay, false, now);
    if (!relay || relay->node == r->first_relay) {
        relay = relay_after(l->peers, r->last_relay, true, now);
        r->has_tried_slow = relay != NULL;
    }
    if (!relay) {
        return false;
    }
    r->relays_tried++;
    r->first_relay = r->first_relay == 0 ? relay->node : r->first_relay;
    r->relay = r->last_relay = relay->node;
    *ret = relay->addr;
    return true;
}

bool
link_route_next(struct link *l, usec_t now, struct addr *ret)
{
    struct link_route *r = &l->route;

    if (r->relays_first != r->has_tried_direct && relay_next(l, now, ret)) {
        return true;
    }
    if (r->has_tried_direct) {
        return false;
    }
    r->has_tried_direct = true;
    r->relay = 0;
    *ret = l->addr;
    return true;
}

node_id
link_route_relay(const struct link *l)
{
    return l->route.relay;
}

bool
link_route_find_target(const struct peers *p, node_id id, usec_t now, struct addr *ret)
{
    const struct link *l = NULL;

    if (p && p->worker->view) {
        l = peers_at(p, view_find(p->worker->view, id));
    }
    if (!link_works_directly(l, now)) {
        return false;
    }
    *ret = l->addr;
    return true;
}

void
link_route_up(struct link *l, usec_t now)
{
    struct link_route *r = &l->route;

    r->up_at = now;
    link_stats_set(l->row, PEER_ROW_RELAY, (int64_t)r->relay);
    if (r->relay == 0) {
        return;
    }
    l->breaker = (struct breaker){ .since = now }; /* it has judged another route */
    r->probe_at = now;
    r->answers = 0;
    if (r->returned_at != 0 && now - r->returned_at >= RELAPSE_TIME) {
        r->relapses = 0;
    } else if (r->returned_at != 0 && 1u << r->relapses < LINK_ROUTE_PROBES_MAX) {
        r->relapses++;
    }
    r->returned_at = 0;
}

void
link_route_down(struct link *l, usec_t now)
{
    struct link_route *r = &l->route;

    r->relays_first = l->state == LINK_UP && !link_route_returns(l) &&
                      (r->relay != 0 || (l->is_bad && ping_is_overdue(l, now)));
    r->relay = r->first_relay = 0;
    r->has_tried_direct = r->has_tried_slow = false;
    r->relays_tried = 0;
    r->probe = ROUTE_PROBE_IDLE;
    r->cut_off_at = 0;
    link_stats_set(l->row, PEER_ROW_RELAY, 0);
}

/* -- the way back ------------------------------------------------------------------------------ */

static bool
link_is_relayed(const struct link *l)
{
    return l->state == LINK_UP && l->route.relay != 0;
}

bool
link_route_take_probe(struct link *l, usec_t now)
{
    struct link_route *r = &l->route;

    if (!link_is_relayed(l) || r->probe != ROUTE_PROBE_IDLE || now < r->probe_at) {
        return false;
    }
    r->probe = ROUTE_PROBE_SENT;
    r->probe_at = now + PROBE_EVERY;
    return true;
}

void
link_route_probed(struct link *l, bool is_answered, usec_t now)
{
    l->route.probe = ROUTE_PROBE_IDLE;
    l->route.answers = is_answered ? l->route.answers + 1 : 0;
    if (is_answered && l->route.answers <= LINK_ROUTE_SERIES) {
        l->route.probe_at = now + SERIES_PAUSE;
    }
    l->peers->due = now;
}

bool
link_route_returns(const struct link *l)
{
    return l->route.probe == ROUTE_PROBE_PASSED;
}

usec_t
link_route_due(const struct link *l, usec_t now)
{
    return link_is_relayed(l) && l->route.probe_at > now ? l->route.probe_at : INT64_MAX;
}

bool
link_route_carries_values(const struct link *l, usec_t now)
{
    return l->paused || l->bulk.first || now - l->parts_at < LINK_SILENCE;
}

static void
relayed_step(struct link *l, usec_t now)
{
    struct link_route *r = &l->route;
    const struct view_node *relay = view_find_node(l->peers->worker->view, r->relay);
    unsigned needed = LINK_ROUTE_SERIES + (1u << r->relapses) +
                      (link_route_carries_values(l, now) ? PROBES_EXTRA : 0);
    /* The change repeats the commands in flight, of which some may fail. So it prefers a lull. */
    bool is_lull = l->first == NULL;

    if (r->answers >= needed + !is_lull) {
        r->probe = ROUTE_PROBE_PASSED;
        r->returned_at = now;
        l->is_bad = true;
    } else if (!relay || relay->state >= MEMBER_DEAD ||
               (!r->has_tried_slow && member_is_slow(l->peers, relay))) {
        l->is_bad = true;
    }
}

/* -- reports ----------------------------------------------------------------------------------- */

void
link_route_answered(struct link *l, bool is_cut_off, usec_t now)
{
    if (!is_cut_off) {
        l->route.cut_off_at = 0;
    } else if (l->route.cut_off_at == 0) {
        l->route.cut_off_at = now;
    }
}

/* The first two counts include this node. */
struct reach {
    unsigned live, reached;
    unsigned suspects; /* live ones that are not reached, and that gossip suspects too */
};

static struct reach
reach_count(const struct peers *p, usec_t now)
{
    struct reach r = { .reached = 1 };

    for (unsigned i = 0; i < p->at_count; i++) {
        enum member_state state = p->worker->view->node[i].state;

        if (state < MEMBER_DEAD) {
            bool works = link_works(p->at[i], now);

            r.live++;
            r.reached += works;
            r.suspects += state == MEMBER_SUSPECT && !works;
        }
    }
    return r;
}

bool
link_route_is_cut_off(const struct peers *p, usec_t now)
{
    struct reach r = reach_count(p, now);

    return 2 * r.reached <= r.live - r.suspects;
}

/* False if the fault may be here. One of two nodes cannot tell, so it leaves that to its peer. */
static bool
may_blame_peer(const struct peers *p, usec_t now)
{
    struct reach r = reach_count(p, now);

    return 2 * r.reached > r.live || r.live == 2;
}

/* True if gossip finds no fault with other nodes, but none of them can be reached, so that this
 * node may go out. Beside a single peer, membership_unreachable.h chooses the higher id. */
static bool
links_all_fail(const struct peers *p, usec_t now)
{
    unsigned failing = 0;
    bool has_lower_id = false; /* one of them; a view is sorted by id */

    for (unsigned i = 0; i < p->at_count; i++) {
        const struct view_node *n = &p->worker->view->node[i];

        if (link_works(p->at[i], now)) {
            return false;
        }
        if (p->at[i] && n->state == MEMBER_ALIVE && member_knows_relays(n)) {
            failing++;
            has_lower_id |= n->serving && i < p->worker->view->self;
        }
    }
    return failing >= 2 || (has_lower_id && write_level_may_exceed_one(p->worker->node->settings));
}

/* Returns for how long a peer may be silent on all routes. */
static usec_t
patience_of(const struct peers *p)
{
    return link_ping_give_up_time(p) + REROUTE_TIME;
}

void
link_route_watch_self(struct peers *p, usec_t now)
{
    if (p->worker->index != LINK_PING_REPORTER) {
        return;
    }
    struct reach reach = reach_count(p, now);
    _Atomic(usec_t) *since = &p->worker->node->reaches_peer_since;

    if ((reach.live == 2 && reach.reached == 2) != (*since != 0)) {
        *since = *since != 0 ? 0 : now;
    }
    if (!links_all_fail(p, now)) {
        p->all_fail_since = 0;
    } else if (p->all_fail_since == 0) {
        p->all_fail_since = now;
    }
    bool is_near = p->all_fail_since != 0 && now - p->all_fail_since < 2 * patience_of(p);

    if (is_near != atomic_load_explicit(&p->worker->node->failover_is_near, memory_order_relaxed)) {
        atomic_store_explicit(&p->worker->node->failover_is_near, is_near, memory_order_relaxed);
    }
}

/* True if gossip finds no fault with a node that should answer, or it is out for its links. */
static bool
member_is_judged(const struct view_node *n)
{
    return member_knows_relays(n) && n->info.weight > 0 &&
           (view_node_is_unreachable(n) ||
            (n->state == MEMBER_ALIVE && n->info.phase != PHASE_JOINING));
}

static void
report_make(struct link_route *r, enum member_evidence what, usec_t now)
{
    r->has_report = true;
    r->report = what;
    r->report_at = now + REPORT_EVERY;
}

static void
report_step(struct link *l, usec_t now)
{
    struct link_route *r = &l->route;
    const struct view_node *n = peers_node_of(l);
    usec_t patience = patience_of(l->peers);
    bool is_silent;

    if (l->state == LINK_UP && l->heard > r->up_at) {
        r->answered_at = l->heard;
    }
    if (!member_is_judged(n)) {
        /* A process that advertises a wrong address is suspected again and again, and refutes that
         * at once. So a short suspicion does not end the wait for its first answer. */
        bool is_suspected = n != NULL && n->state != MEMBER_ALIVE && now - r->judged_at < patience;

        r->waits_since = is_suspected && r->answered_at < r->waits_since ? r->waits_since : 0;
        return;
    }
    r->judged_at = now;
    /* A flood of reconnects starves working links too, and a failover would lose writes. */
    if (r->waits_since == 0 || r->run != n->info.nonce ||
        (l->peers->worker->node->overload.reconnects_until - now > USEC_PER_SEC &&
         now < l->peers->lossy_until) ||
        network_pause_lasts(l->peers) || r->waits_since < peers_awake_since(l->peers, now)) {
        r->waits_since = now;
        r->run = n->info.nonce;
    }
    if (now < r->report_at) {
        return;
    }
    is_silent = r->answered_at == 0 || now - r->answered_at >= patience;
    if (view_node_is_unreachable(n)) {
        bool is_usable = !is_silent && r->cut_off_at == 0 && link_works(l, now);

        report_make(r, is_usable ? EVIDENCE_USABLE : EVIDENCE_UNUSABLE, now);
    } else if (now - r->waits_since >= patience &&
               (is_silent || (n->serving && r->cut_off_at != 0 &&
                              now - r->cut_off_at >= link_ping_give_up_time(l->peers))) &&
               may_blame_peer(l->peers, now)) {
        report_make(r, EVIDENCE_UNUSABLE, now);
    }
}

void
link_route_step(struct link *l, usec_t now)
{
    if (link_is_relayed(l)) {
        relayed_step(l, now);
    }
    if (!l->peers->worker->view->is_gateway) {
        report_step(l, now);
    }
}
