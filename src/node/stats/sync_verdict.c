#include "node/stats/sync_verdict.h"
#include "cluster/agreement.h"
#include "cluster/isolation.h"
#include "cluster/quorum_status.h"
#include "membership/membership.h"
#include "node/core/tenant.h"
#include "node/peer/link_ping.h"
#include "node/peer/link_stats.h"
#include "node/peer/peers.h"

#include <string.h>

/* A verdict reads all links, and all nodes ask for it. */
#define REPORT_REUSE (50 * USEC_PER_MSEC)
#define WRITE_TIME   USEC_PER_SEC /* from the version of a write until its link shows it */

/* The state of one walk over the links. */
struct walk {
    const struct view *view;
    usec_t now;
    unsigned reporter; /* the links of this worker bring the reports */
    struct sync_member *members;
    struct sync_verdict verdict;
    size_t links;      /* to live members */
    size_t working;    /* ... that serve, and answer */
    bool others_agree; /* no report tells of a fault */
    bool has_skew;     /* a report tells that clocks differ */
    bool has_dead;     /* a member is dead, even if superseded: it may run behind a partition */
    usec_t acked_at;   /* by the reports, all earlier writes of other nodes are replicated */
};

static void
fault_add(struct sync_verdict *s, enum sync_fault fault, node_id peer)
{
    if (fault > s->fault) {
        s->fault = fault;
        s->peer = peer;
    }
}

/* -- members and records ----------------------------------------------------------------------- */

/* True if all members serve in a ring that does not change. A suspected node counts as missing. */
static bool
ring_is_whole(const struct view *v, enum agreement_state settings)
{
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        bool has_place = n->in_ring || n->in_next;

        if (!view_is_member(v, (uint16_t)(n - v->node))) {
            continue;
        }
        if (n->state != MEMBER_ALIVE
                ? has_place || n->state == MEMBER_SUSPECT
                : n->info.phase != PHASE_UP || !n->serving || n->place != RING_UP) {
            return false;
        }
    }
    struct quorum_status quorum = quorum_status_of(v);

    return v->next_ring_id == v->ring_id && !quorum.is_pending && quorum.orphaned == 0 &&
           settings < AGREEMENT_WAITING;
}

/* True if the voters may have changed the ring without this node. Its view learns that later. */
static bool
lease_has_ended(const struct node *n, const struct view *v, usec_t now)
{
    return v->quorum.is_used && v->quorum.has_leases && now >= atomic_load(&n->lease_until);
}

/* True if only a dead node's return can verify the remaining records. That may never happen. */
static bool
only_dead_can_verify(const struct view *v, const struct membership_progress *work)
{
    const struct view_node *awaited = view_find_node(v, v->restored.awaited.id[0]);

    return work->all_hidden != 0 && v->restored.hidden_until == INT64_MAX && awaited != NULL &&
           awaited->state >= MEMBER_DEAD;
}

static void
records_judge(const struct node *n, const struct view *v, struct sync_verdict *s)
{
    struct membership_progress work;
    bool all;

    s->is_skewed = clock_skew_lacks_replicas(&n->skew); /* read before it becomes a resync */
    membership_progress_get(n, &work);
    all = v->copies != 0 && work.copied == v->copies && v->part != VIEW_PART_PRIORITY;
    s->copies = v->copies != 0 && !all;
    s->is_ready = view_is_serving(v) && !v->waits && work.gap == 0 && !v->past_lost && !s->copies &&
                  (all || v->node[v->self].info.ready == v->next_ring_id || !view_gains(v));
    if (!s->is_ready || s->is_skewed || view_has_past(v) || (v->copies_all && !all) ||
        (work.unverified != 0 && !only_dead_can_verify(v, &work)) ||
        (cluster_config_is_known(&v->config.values) && work.asked != v->asked) ||
        (work.device > CLUSTER_DEVICE_SLOW && v->replicas > 1 && v->count > 1)) {
        fault_add(s, SYNC_FAULT_BUSY, 0);
    }
}

/* -- links ------------------------------------------------------------------------------------- */

static enum sync_fault
link_judge(const struct link_stats_row *row, usec_t now)
{
    usec_t works_until = link_stats_get(row, PEER_ROW_WORKS_UNTIL);

    if (now > works_until) {
        return works_until == 0 ? SYNC_FAULT_DOWN : SYNC_FAULT_SILENT;
    }
    if (link_stats_get(row, PEER_ROW_STATE) != PEER_ROW_UP) {
        return SYNC_FAULT_BREAKER;
    }
    return link_stats_get(row, PEER_ROW_RELAY) != 0 ? SYNC_FAULT_RELAYED : SYNC_FAULT_NONE;
}

/* Returns true if the link's peer lacks writes. */
static bool
writes_judge(struct walk *k, const struct link_stats_row *row)
{
    struct sync_verdict *s = &k->verdict;
    usec_t unacked_at = link_stats_get(row, PEER_ROW_UNACKED_AT);
    int64_t gap = link_stats_get(row, PEER_ROW_GAP);
    bool lacks = (gap & GAP_MISSED) || (unacked_at != 0 && k->now - unacked_at >= LINK_PING_TRUST);

    if (unacked_at != 0 && unacked_at < s->replicated_at) {
        s->replicated_at = unacked_at;
        s->peer = s->fault == SYNC_FAULT_NONE ? row->node : s->peer;
    }
    if (lacks) {
        fault_add(s, SYNC_FAULT_WRITES, row->node);
    } else if (gap != 0 || k->now <= link_stats_get(row, PEER_ROW_GAP_UNTIL)) {
        fault_add(s, SYNC_FAULT_BUSY, 0);
    }
    return lacks;
}

/* Sets m->fault and m->peer from the report that a working link has brought. */
static void
report_judge(struct walk *k, const struct link_stats_row *row, struct sync_member *m)
{
    int64_t fault = link_stats_get(row, PEER_ROW_REPORT);
    usec_t acked_at = fault == SYNC_FAULT_NONE ? link_stats_get(row, PEER_ROW_REPORT_ACKED) : 0;

    k->acked_at = acked_at < k->acked_at ? acked_at : k->acked_at;
    m->fault = fault < SYNC_FAULTS ? (enum sync_fault)fault : SYNC_FAULT_BUSY;
    m->peer = (node_id)link_stats_get(row, PEER_ROW_REPORT_PEER);
    if (m->fault == SYNC_FAULT_NONE && k->now > link_stats_get(row, PEER_ROW_REPORT_UNTIL)) {
        m->fault = m->peer != 0 ? SYNC_FAULT_WRITES : SYNC_FAULT_BUSY;
    } else if (m->fault == SYNC_FAULT_NONE &&
               link_stats_get(row, PEER_ROW_REPORT_RING) != (uint32_t)k->view->ring_digest) {
        m->fault = SYNC_FAULT_BUSY;
    }
    m->peer = sync_fault_phrase(m->fault) ? m->peer : 0;
    k->has_skew |= link_stats_get(row, PEER_ROW_REPORT_SKEW) != 0;
    /* The pong of an earlier release has no report, and counts as good. */
    k->others_agree &=
        m->fault <= SYNC_FAULT_NONE && k->now <= link_stats_get(row, PEER_ROW_REPORT_UNTIL);
}

static void
row_judge(void *arg, const struct link_stats_row *row)
{
    struct walk *k = arg;
    uint16_t at = view_find(k->view, row->node);
    struct sync_member unused = { 0 }, *m;
    enum sync_fault link = link_judge(row, k->now);

    if (at == VIEW_NO_NODE || k->view->node[at].state >= MEMBER_DEAD ||
        (k->view->is_gateway && row->worker != k->reporter)) {
        return;
    }
    m = k->members ? &k->members[at] : &unused;
    k->links++;
    k->working += link < SYNC_FAULT_SILENT && k->view->node[at].serving;
    m->link = link > m->link ? link : m->link;
    m->relay = m->relay != 0 ? m->relay : (node_id)link_stats_get(row, PEER_ROW_RELAY);
    m->lacks_writes |= writes_judge(k, row);
    fault_add(&k->verdict, link, row->node);
    if (row->worker == k->reporter && link < SYNC_FAULT_SILENT) {
        report_judge(k, row, m);
    }
    if (row->worker == k->reporter) {
        m->round_trip = link_stats_get(row, PEER_ROW_ROUND_TRIP);
    }
}

/* -- the verdict ------------------------------------------------------------------------------- */

/* Judges the links of so many workers. */
static void
links_judge(struct walk *k, const struct node *n, unsigned workers)
{
    const struct view *v = k->view;
    size_t peers = 0;

    k->others_agree = true;
    k->acked_at = k->now;
    k->verdict = (struct sync_verdict){ .fault = SYNC_FAULT_NONE, .replicated_at = k->now };
    if (k->members) {
        memset(k->members, 0, v->count * sizeof *k->members);
    }
    for (uint16_t i = 0; i < v->count; i++) {
        peers += i != v->self && v->node[i].state < MEMBER_DEAD;
        k->has_dead |= v->node[i].state >= MEMBER_DEAD;
    }
    link_stats_each(n->peer_rows, row_judge, k);
    if (k->links < peers * workers) { /* a worker has not created its link yet */
        fault_add(&k->verdict, SYNC_FAULT_BUSY, 0);
    }
}

static struct sync_verdict
verdict_decide(struct walk *k, const struct node *n, enum agreement_state settings)
{
    const struct view *v = k->view;
    struct sync_verdict *s = &k->verdict;

    links_judge(k, n, v->is_gateway ? 1 : n->worker_count);
    s->is_isolated = isolation_holds(v);
    if (v->is_gateway) {
        s->is_ready =
            k->working > 0 && (!n->settings->has_tenant_key ||
                               tenant_state_of(n, SLICE(""), tenant_of_gateway(n)) == TENANT_NAMED);
        s->is_isolated |= reply_is_error(gateway_inbox_explain(&n->inbox, RPL_OK));
    } else {
        records_judge(n, v, s);
    }
    if (!s->is_ready || s->is_isolated || !ring_is_whole(v, settings) ||
        (!v->is_gateway && lease_has_ended(n, v, k->now))) {
        fault_add(s, SYNC_FAULT_BUSY, 0);
    }
    s->is_settled = s->fault == SYNC_FAULT_NONE && k->others_agree;
    s->is_in_sync =
        s->is_settled && view_dead_count(v) == 0 && !k->has_skew && atomic_load(&n->skew.peer) == 0;
    if (s->is_in_sync && !k->has_dead) {
        usec_t acked_at = s->replicated_at < k->acked_at ? s->replicated_at : k->acked_at;

        s->delivered_until = acked_at - WRITE_TIME - atomic_load(&n->skew.lag);
    }
    if (k->members && v->self != VIEW_NO_NODE) {
        k->members[v->self].fault = s->fault;
        k->members[v->self].peer = sync_fault_phrase(s->fault) ? s->peer : 0;
    }
    return *s;
}

struct sync_verdict
sync_verdict_of(const struct node *n, const struct view *v, usec_t now,
                struct sync_member *ret_members)
{
    struct walk k = {
        .view = v, .now = now, .reporter = LINK_PING_REPORTER, .members = ret_members
    };

    return verdict_decide(&k, n, agreement_of(v).state);
}

/* Polls the members once for each view. */
static enum agreement_state
settings_state(const struct worker *w)
{
    struct peers *p = w->peers;

    if (!p) {
        return agreement_of(w->view).state;
    }
    if (p->agreement_view != w->view->number) {
        p->agreement_view = w->view->number;
        p->agreement = agreement_of(w->view).state;
    }
    return p->agreement;
}

struct sync_verdict
sync_verdict_of_worker(const struct worker *w, struct sync_member *ret_members)
{
    struct walk k = { .view = w->view,
                      .now = w->now,
                      .reporter = w->view->is_gateway ? w->index : LINK_PING_REPORTER,
                      .members = ret_members };

    return verdict_decide(&k, w->node, settings_state(w));
}

void
sync_verdict_report(struct worker *w, struct peer_pong *pong)
{
    struct peers_report *r = w->view && w->peers ? &w->peers->report : NULL;
    usec_t lag_ms;

    if (!r) {
        pong->fault = SYNC_FAULT_BUSY;
        return;
    }
    if (r->view != w->view->number || w->now - r->made_at > REPORT_REUSE) {
        struct sync_verdict s = sync_verdict_of_worker(w, NULL);

        *r = (struct peers_report){ .view = w->view->number,
                                    .made_at = w->now,
                                    .fault = s.fault,
                                    .peer = s.peer,
                                    .replicated_at = s.replicated_at };
        if (s.delivered_until > 0) {
            atomic_store_explicit(&w->node->delivered_until, s.delivered_until,
                                  memory_order_relaxed);
        }
    }
    lag_ms = (w->now - r->replicated_at + USEC_PER_MSEC - 1) / USEC_PER_MSEC;
    pong->fault = (uint16_t)r->fault;
    pong->has_skew = atomic_load(&w->node->skew.peer) != 0;
    pong->concerns = r->peer;
    pong->ring = (uint32_t)w->view->ring_digest;
    pong->lag_ms = lag_ms < UINT32_MAX ? (uint32_t)lag_ms : UINT32_MAX;
}
