/*
 * convergence.c - checks that nodes reply in time, agree on the ring and converge after faults.
 */
#include "cluster/isolation.h"
#include "cluster/view_quorum.h"
#include "exemptions.h"
#include "history_check.h"
#include "membership/membership.h"
#include "node/core/node.h"
#include "partition_check.h"
#include "run_impl.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define LOOK_EVERY (50 * USEC_PER_MSEC)
#define SETTLE_MIN (2 * USEC_PER_SEC) /* after a partition, until the nodes have noticed */
/* Longest reply time of a healthy host. A multiget can wait for peer_timeout several times. */
#define ANSWER_MAX (4 * USEC_PER_SEC)
#define WALK_PATIENCE (16 * USEC_PER_SEC) /* a delete_prefix may wait for two failovers */
#define FLUSH_TRIPS 4 /* most rounds of a flush_all, each like a forwarded command */

/* -- the ring ---------------------------------------------------------------------------------- */

static bool
run_agrees(struct run *r)
{
    const struct host *first = NULL;

    for (unsigned i = 0; i < r->host_count; i++) {
        const struct host *h = &r->host[i];

        if (!h->running || !h->settings.cluster.join[0]) {
            continue;
        }
        if (first && first->ring_digest != h->ring_digest) {
            return false;
        }
        first = h;
    }
    return true;
}

/* Records when nodes start or stop disagreeing on the ring, or it changes. */
void
run_look_at_ring(struct run *r, bool changed)
{
    bool agrees = run_agrees(r);

    if (!r->talking) {
        return;
    }
    if (!agrees && r->disputed_at < 0) {
        r->disputed_at = r->world.now;
    } else if (agrees && r->disputed_at >= 0) {
        times_add(&r->history.moved, r->disputed_at, r->world.now);
        r->disputed_at = -1;
    } else if (agrees && changed) {
        times_add(&r->history.moved, r->world.now, r->world.now);
    }
}

/* Forgets the tombstones that a node had applied, because it has lost them. */
static void
forget_tombstones(struct run *r, unsigned host)
{
    memset(r->tombstones + host * r->plan.keys, 0, r->plan.keys * sizeof *r->tombstones);
}

/* A node that rejoins from scratch drops its records. That is a loss if it was serving. */
static void
look_at_view(struct run *r, const struct host *h)
{
    const struct view *v = atomic_load(&h->node->view);
    struct run_ring_state *p = &r->place[h->index];

    if (p->run != h->runs) {
        /* The others forget a node that is removed from the ring and stops. */
        for (unsigned i = 0; p->removed_at != 0 && i < r->host_count; i++) {
            if (i != h->index) {
                r->history.met_at[i][h->index] = HISTORY_NEVER;
            }
        }
        *p = (struct run_ring_state){ .run = h->runs };
        forget_tombstones(r, h->index);
    }
    if (p->removed_at == 0 && h->leaving && p->served &&
        (!v->node[v->self].in_ring || v->node[v->self].place == RING_REPLACED)) {
        p->removed_at = r->world.now;
        if (!h->has_disk && r->world.now - h->leaving_at >= plan_drain_timeout(&r->plan)) {
            run_on_removed(r, &r->host[h->index]);
        }
    }
    if (p->served && v->node[v->self].is_demoted && !v->node[v->self].in_next) {
        history_lose(&r->history, h->index); /* it was replaced, and puts off its join */
        p->served = false;
    }
    if (v->told_from != p->told_from) {
        forget_tombstones(r, h->index);
        if (p->served && !v->node[v->self].is_demoted) {
            history_lose(&r->history, h->index);
        }
        p->served = false;
    }
    if (v->held_number != p->held_number) {
        forget_tombstones(r, h->index); /* it dropped the tombstones of keys that it did not own */
    }
    for (unsigned i = 0; i < r->host_count; i++) {
        uint16_t at = view_find(v, host_id(i));

        if (at != VIEW_NO_NODE && r->history.met_at[h->index][i] == HISTORY_NEVER) {
            r->history.met_at[h->index][i] = r->world.now;
        }
        if (at == VIEW_NO_NODE || !v->node[at].in_ring) {
            p->in_ring_at[i] = 0;
        } else if (p->in_ring_at[i] == 0) {
            p->in_ring_at[i] = r->world.now;
        }
    }
    p->held_number = v->held_number;
    p->told_from = v->told_from;
    p->served = p->served || view_is_serving(v);
}

const struct view *
run_view(const struct run *r, unsigned host)
{
    return r->host[host].running ? atomic_load(&r->host[host].node->view) : NULL;
}

bool
run_sees_host(const struct view *v, unsigned host)
{
    unsigned at = view_find(v, host_id(host));

    return at != VIEW_NO_NODE && v->node[at].state < MEMBER_DEAD;
}

void
run_on_ring(void *arg, struct host *h)
{
    struct run *r = arg;

    look_at_view(r, h);
    run_check_demoted(r, h);
    run_look_at_ring(r, true);
    run_look_for_splits(r);
}

/* -- periodic checks --------------------------------------------------------------------------- */

/* Returns the current limit for reply times. */
static usec_t
run_patience(const struct run *r)
{
    usec_t most = ANSWER_MAX, slow = 0;

    for (unsigned i = 0; i < r->host_count; i++) {
        slow = r->host[i].slowness > slow ? r->host[i].slowness : slow;
    }
    return most + 40 * slow;
}

/* True if some node considers a running node dead or does not know it. */
static bool
run_is_apart(const struct run *r)
{
    for (unsigned i = 0; i < r->host_count; i++) {
        const struct view *v = run_view(r, i);

        for (unsigned j = 0; v && j < r->host_count; j++) {
            if (r->host[j].running && !run_sees_host(v, j)) {
                return true;
            }
        }
    }
    return false;
}

/* True if every node that ever ran has all its replicas. */
static bool
run_is_whole(struct run *r)
{
    for (unsigned i = 0; i < r->host_count; i++) {
        const struct view *v = r->host[i].running ? atomic_load(&r->host[i].node->view) : NULL;

        if (r->host[i].runs > 0 &&
            (!v || !view_is_serving(v) || v->copies || v->next_ring_id != v->ring_id)) {
            return false;
        }
    }
    return run_agrees(r);
}

/* True if this node serves and has all its replicas. */
static bool
host_is_whole(const struct host *h, const struct view *v)
{
    struct membership_progress work;

    membership_progress_get(h->node, &work);
    return view_is_serving(v) && !v->waits && !work.gap && !view_has_past(v) &&
           (v->copies == 0 || work.copied == v->copies) && v->next_ring_id == v->ring_id &&
           store_unverified(h->node->store) == 0 && (!v->quorum.is_used || v->quorum.is_agreed);
}

/* True if all running nodes serve, have their replicas and agree on the ring. */
static bool
run_has_settled(struct run *r)
{
    for (unsigned i = 0; i < r->host_count; i++) {
        const struct view *v = run_view(r, i);

        if (v && !host_is_whole(&r->host[i], v)) {
            return false;
        }
    }
    return run_agrees(r);
}

static void
look_at_sides(struct run *r)
{
    struct partition_log *s = &r->history.sides;

    if (partition_log_are_apart(s) && !partition_log_are_cut(s) &&
        r->world.now - r->cut_at >= SETTLE_MIN && run_has_settled(r)) {
        partition_log_settle(s, r->world.now);
        run_take_inventory(r, "settled");
    }
}

/* A node's time to stop begins anew when it has been suspended. */
static void
look_at_stop(struct run *r, const struct host *h)
{
    usec_t since = h->able_at > h->leaving_at ? h->able_at : h->leaving_at;

    if (h->leaving && host_is_able(h) && r->world.now - since > plan_stop_max(&r->plan)) {
        sim_fail(&r->world, "node %u has not ended %.1f s after it was told to stop", h->index,
                 (double)(r->world.now - since) / 1e6);
    }
}

static bool
user_awaits_delete(const struct run *r, const struct user *u)
{
    for (unsigned i = 0; i < u->count; i++) {
        if (r->history.op[u->ask[(u->first + i) % USER_ASKS_MAX].first].kind == REQ_DELETE) {
            return true;
        }
    }
    return false;
}

/* A delete has no timeout while its link is congested (node/forward/overload.h), and neither have
 * the commands that travel in its frame. No command has one for up to 14 s while its node hears no
 * other one (node/peer/network_pause.h).
 * So their time counts from the end of that. */
static void
look_at_user(struct run *r, struct user *u, usec_t patience)
{
    usec_t now = r->world.now, since = user_waits_since(u);

    if (since == 0) {
        return;
    }
    uint32_t number = u->ask[u->first].first;

    if ((host_is_in_pause(u->via) && now - since < 15 * USEC_PER_SEC) ||
        (user_awaits_delete(r, u) && host_has_congested_link(u->via))) {
        u->kept_at = now;
    }
    if (now - since > patience && !exempts(EXEMPT_DELETE_KEPT, now - u->kept_at <= patience)) {
        sim_fail(&r->world, "client %u: node %u has not replied to operation %u for %.3f s",
                 u->index, u->at, number, (double)(now - since) / 1e6);
    }
}

void
run_on_look(void *arg)
{
    struct run *r = arg;
    usec_t now = r->world.now, patience = run_patience(r);

    timer_set(&r->world, &r->look, now + LOOK_EVERY);
    mutant_look(r);
    look_at_sides(r);
    run_check_sync(r);
    run_check_links(r);
    if (r->world.trace && r->plan.watch >= 0) {
        run_trace_key(r);
    }
    if (run_is_whole(r)) {
        history_whole(&r->history);
        if (run_has_settled(r)) {
            partition_check_all_back(&r->history);
        }
    }
    if (run_is_apart(r)) {
        times_add(&r->history.apart, now - LOOK_EVERY, now + LOOK_EVERY);
    }
    run_look_for_splits(r);
    for (unsigned i = 0; i < r->host_count; i++) {
        const char *wrong = r->host[i].running ? host_bounds(&r->host[i]) : NULL;

        if (wrong) {
            sim_fail(&r->world, "node %u: %s", i, wrong);
        }
        look_at_stop(r, &r->host[i]);
    }
    patience *= r->plan.flushes ? FLUSH_TRIPS : 1;
    patience += r->plan.prefixes ? WALK_PATIENCE : 0;
    for (unsigned i = 0; r->talking && i < r->plan.users; i++) {
        look_at_user(r, &r->user[i], patience);
    }
}

bool
run_is_cut(const struct run *r, unsigned a, unsigned b)
{
    return path_is_blocked(&r->paths, a, b) || path_is_blocked(&r->paths, b, a);
}

/* True if nodes that reach each other agree on the ring. */
static bool
run_sides_agree(const struct run *r)
{
    for (unsigned i = 0; i < r->host_count; i++) {
        for (unsigned j = 0; j < i; j++) {
            if (run_view(r, i) && run_view(r, j) && !run_is_cut(r, i, j) &&
                r->host[i].ring_digest != r->host[j].ring_digest) {
                return false;
            }
        }
    }
    return true;
}

/* Describes why the cluster has not settled after a partition. */
static const char *
run_incomplete(struct run *r)
{
    for (unsigned i = 0; i < r->host_count; i++) {
        const struct view *v = run_view(r, i);
        struct membership_progress work;

        if (v && !host_is_whole(&r->host[i], v)) {
            membership_progress_get(r->host[i].node, &work);
            sim_trace(&r->world,
                      "node %u: serving %d, waits %d, missed updates %d, past %d, resync %" PRIu64
                      " of %" PRIu64 ", unverified %" PRId64,
                      i, view_is_serving(v), v->waits, work.gap != 0, view_has_past(v), work.copied,
                      v->copies, store_unverified(r->host[i].node->store));
            return store_unverified(r->host[i].node->store) ? "a node has unverified records"
                                                            : "a node lacks replicas";
        }
    }
    return "nodes have not settled";
}

/* True if this node is to join a ring of which at least half the hosts are down. */
static bool
join_awaits_hosts(const struct run *r, const struct view *v)
{
    unsigned all = 0, down = 0;

    for (unsigned i = 0; i < r->host_count; i++) {
        uint16_t at = view_find(v, host_id(i));

        if (at != VIEW_NO_NODE && v->node[at].in_ring) {
            all++;
            down += !r->host[i].running;
        }
    }
    return v->minority && v->node[v->self].place == RING_JOINING && 2 * down >= all;
}

/* True if quorum keys, a join or a search wait for a node that is down. The ring stays. */
static bool
run_awaits_host(const struct run *r)
{
    bool is_down = false, awaits = false;

    for (unsigned i = 0; i < r->host_count; i++) {
        const struct view *v = run_view(r, i);

        is_down |= !v && r->host[i].runs > 0;
        awaits |= v && view_is_serving(v) && v->quorum.is_used &&
                  (view_quorum_orphaned_count(v) > 0 || v->quorum.lacks_lease);
        awaits |= v && (join_awaits_hosts(r, v) || isolation_lacks_seeds(v));
    }
    return is_down && awaits;
}

/* Describes what has not yet converged after the last fault, or returns NULL. */
static const char *
run_unsettled(struct run *r)
{
    if (exempts(EXEMPT_AWAITS_HOST, run_awaits_host(r))) {
        return NULL;
    }
    if (!run_sides_agree(r)) {
        return "nodes disagree on the ring";
    }
    if (run_keys_differ(r)) {
        return "nodes have different keyrings";
    }
    for (unsigned i = 0; i < r->host_count; i++) {
        struct host *h = &r->host[i];
        const struct view *v = h->running ? atomic_load(&h->node->view) : NULL;

        if (!v) {
            continue;
        }
        for (unsigned j = 0; j < r->host_count; j++) {
            unsigned at = view_find(v, host_id(j));

            if (r->host[j].running && !run_is_cut(r, i, j) &&
                (at == VIEW_NO_NODE || !v->node[at].serving || v->node[at].state != MEMBER_ALIVE)) {
                const struct view_node *n = at == VIEW_NO_NODE ? NULL : &v->node[at];

                sim_trace(&r->world,
                          "node %u sees node %u: state %d, phase %d, in ring %d, incarnation %lld "
                          "(started at %lld)",
                          i, j, n ? (int)n->state : -1, n ? n->info.phase : -1, n ? n->in_ring : -1,
                          n ? (long long)n->info.incarnation : -1,
                          (long long)(HOST_START + r->host[j].started_at) / USEC_PER_SEC);
                return "a node does not see another as alive and serving";
            }
        }
        if (v->quorum.is_used && !v->quorum.is_agreed &&
            !partition_log_are_cut(&r->history.sides)) {
            return "a node has no agreed ring";
        }
        if (isolation_holds(v) && !partition_log_are_cut(&r->history.sides)) {
            return "a node is isolated";
        }
        if (host_bad_links(h) > 0) {
            return "a link to a live node is not in use";
        }
    }
    return r->calm && (partition_log_are_apart(&r->history.sides) || !run_has_settled(r))
               ? run_incomplete(r)
               : NULL;
}

/* Sends a get through each node, because only traffic closes a half-open circuit breaker. */
static void
run_warm(struct run *r)
{
    for (unsigned a = 0; a < r->host_count; a++) {
        if (r->host[a].running && r->host[a].stopped == 0 && r->host[a].stalled == 0) {
            unsigned key = r->plan.keys + RUN_PROBES + (unsigned)rng_below(&r->rng, RUN_WARMERS);

            (void)user_ask_now(&r->prober, a, REQ_GET, key);
            for (usec_t until = r->world.now + 2 * USEC_PER_MSEC;
                 sim_clock_step(&r->world, until);) {
            }
        }
    }
}

void
run_settle(struct run *r, usec_t most, const char *when)
{
    usec_t due = r->world.now + most;
    const char *wrong = "nothing happened";

    while ((wrong = run_unsettled(r)) != NULL) {
        if (r->world.now > due) {
            sim_fail(&r->world, "%s, %.0f s %s", wrong, (double)most / 1e6, when);
        }
        run_warm(r);
        for (usec_t until = r->world.now + 10 * USEC_PER_MSEC; sim_clock_step(&r->world, until);) {
        }
    }
}

/* -- replicas ---------------------------------------------------------------------------------- */

/* Returns a node's version of a key; 0: absent, 1: the node is no replica of it. */
static uint64_t
copy_version(struct host *h, struct slice key)
{
    const struct view *v = atomic_load(&h->node->view);
    uint64_t hash = store_hash(key);
    struct store_hit hit;

    if (!v || !view_holds(v, key, hash)) {
        return 1;
    }
    return store_get(h->upkeep_ctx, key, hash, STORE_PEEK | STORE_NO_VALUE, &hit) == STORE_HIT
               ? hit.version
               : 0;
}

/* Returns the newest version on any replica, or 0 if none has the key. */
static uint64_t
copy_newest(struct run *r, struct slice name)
{
    uint64_t newest = 0;

    for (unsigned i = 0; i < r->host_count; i++) {
        uint64_t version = r->host[i].running ? copy_version(&r->host[i], name) : 1;

        newest = version > 1 && version > newest ? version : newest;
    }
    return newest;
}

void
run_compare(struct run *r)
{
    for (unsigned key = 0; key < r->plan.keys; key++) {
        char text[16];
        struct slice name = slice_of(text, (size_t)sprintf(text, "k%u", key));
        const struct key_log *log = &r->history.key[key].log;
        uint64_t newest = copy_newest(r, name), version;

        for (unsigned i = 0; i < r->host_count; i++) {
            version = r->host[i].running ? copy_version(&r->host[i], name) : 1;
            if (version != 1 && version != newest &&
                (version != 0 || !exempts(EXEMPT_REPLICAS_EVICTED,
                                          key_log_was_evicted(log, newest, 0, r->world.now)))) {
                history_check_print(&r->history, key);
                sim_fail(&r->world,
                         "key %u: replicas differ after convergence: node %u has version %" PRIx64
                         ", another %" PRIx64,
                         key, i, version, newest);
            }
        }
    }
}
