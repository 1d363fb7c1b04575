/*
 * convergence.c - checks that nodes reply in time, agree on the ring and converge after faults.
 */
#include "cluster/view.h"
#include "history_check.h"
#include "membership/membership.h"
#include "membership/membership_progress.h"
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
#define ANSWER_MAX (2 * USEC_PER_SEC) /* to answer anything, on a machine that can */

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

/* A dispute about the ring begins or ends, or it changed. */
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

/* What the node had is gone, and the memory of what was deleted. */
static void
forget_buried(struct run *r, unsigned host)
{
    memset(r->buried + host * r->plan.keys, 0, r->plan.keys * sizeof *r->buried);
}

/* A node that starts over throws away what it has: if it acted, that was something. */
static void
look_at_place(struct run *r, const struct host *h)
{
    const struct view *v = atomic_load(&h->node->view);
    struct run_place *p = &r->place[h->index];

    if (p->run != h->runs) {
        *p = (struct run_place){ .run = h->runs };
        forget_buried(r, h->index);
    }
    if (v->told_from != p->told_from) {
        forget_buried(r, h->index);
        if (p->acted) {
            history_lose(&r->history, h->index);
        }
        p->acted = false;
    }
    if (v->held_number != p->held_number) {
        forget_buried(r, h->index); /* with what it did not hold for a while, tombstones went too */
    }
    p->held_number = v->held_number;
    p->told_from = v->told_from;
    p->acted = p->acted || view_is_serving(v);
}

/* NULL: it does not run. */
static const struct view *
run_view(const struct run *r, unsigned host)
{
    return r->host[host].running ? atomic_load(&r->host[host].node->view) : NULL;
}

static bool
host_is_there(const struct view *v, unsigned host)
{
    unsigned at = view_find(v, host_id(host));

    return at != VIEW_NO_NODE && v->node[at].state < MEMBER_DEAD;
}

/* Notes nodes that act without knowing of each other: a node that starts while all others are down
 * begins a cluster of its own.  Nor has a cluster settled while all owners of a key are down. */
static void
look_for_two_clusters(struct run *r)
{
    for (unsigned i = 0; r->talking && i < r->host_count; i++) {
        const struct view *v = run_view(r, i);

        if (v && view_is_serving(v) && v->orphans && v->replicas > 1) {
            partition_log_unsettle(&r->history.sides, r->world.now);
        }
        for (unsigned j = 0; v && view_is_serving(v) && j < r->host_count; j++) {
            const struct view *other = run_view(r, j);

            if (other && view_is_serving(other) && !host_is_there(v, j) &&
                !host_is_there(other, i)) {
                partition_log_part(&r->history.sides, r->world.now, i, j);
            }
        }
    }
}

void
run_on_ring(void *arg, struct host *h)
{
    struct run *r = arg;

    look_at_place(r, h);
    run_look_at_ring(r, true);
    look_for_two_clusters(r);
}

/* -- from time to time ------------------------------------------------------------------------- */

/* How late an answer may be now. */
static usec_t
run_patience(const struct run *r)
{
    usec_t most = ANSWER_MAX, slow = 0;

    for (unsigned i = 0; i < r->host_count; i++) {
        slow = r->host[i].slowness > slow ? r->host[i].slowness : slow;
    }
    return most + 40 * slow;
}

/* True if one that runs is held for dead, or is not known. */
static bool
run_is_apart(const struct run *r)
{
    for (unsigned i = 0; i < r->host_count; i++) {
        const struct view *v = run_view(r, i);

        for (unsigned j = 0; v && j < r->host_count; j++) {
            if (r->host[j].running && !host_is_there(v, j)) {
                return true;
            }
        }
    }
    return false;
}

/* True if every node that there ever was has all copies that it is to hold. */
static bool
run_is_whole(struct run *r)
{
    for (unsigned i = 0; i < r->host_count; i++) {
        const struct view *v = r->host[i].running ? atomic_load(&r->host[i].node->view) : NULL;

        if (r->host[i].runs > 0 &&
            (!v || !view_is_serving(v) || v->copies || v->next_places != v->ring_places)) {
            return false;
        }
    }
    return run_agrees(r);
}

/* True if this node acts, and has all copies that it is to hold. */
static bool
host_is_whole(const struct host *h, const struct view *v)
{
    struct membership_progress work;

    membership_progress_get(h->node, &work);
    return view_is_serving(v) && !v->waits && !work.gap && !view_has_past(v) &&
           (v->copies == 0 || work.copied == v->copies) && v->next_places == v->ring_places &&
           store_unverified(h->node->store) == 0;
}

/* True if all nodes that run act, have their copies, and have the same ring. */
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
        run_take_inventory(r, "all have settled");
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
    look_for_two_clusters(r);
    if (r->paths.squeeze > 0 || patience > ANSWER_MAX) {
        r->lenient_until = now + 10 * USEC_PER_SEC;
    }
    for (unsigned i = 0; i < r->host_count; i++) {
        const char *wrong = r->host[i].running ? host_bounds(&r->host[i]) : NULL;

        if (wrong) {
            sim_fail(&r->world, "node %u: %s", i, wrong);
        }
    }
    for (unsigned i = 0; r->talking && i < r->plan.users; i++) {
        usec_t since = user_waits_since(&r->user[i]);

        if (since > 0 && now - since > patience && now > r->lenient_until) {
            const struct user *u = &r->user[i];

            sim_fail(&r->world, "user %u waits for node %u to answer operation %u for %.3f s", i,
                     u->at, u->ask[u->first].first, (double)(now - since) / 1e6);
        }
    }
}

bool
run_is_cut(const struct run *r, unsigned a, unsigned b)
{
    return path_is_blocked(&r->paths, a, b) || path_is_blocked(&r->paths, b, a);
}

/* True if those that can reach each other agree on the ring. */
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

/* What a node lacks after a partition. */
static const char *
run_incomplete(struct run *r)
{
    for (unsigned i = 0; i < r->host_count; i++) {
        const struct view *v = run_view(r, i);
        struct membership_progress work;

        if (v && !host_is_whole(&r->host[i], v)) {
            membership_progress_get(r->host[i].node, &work);
            sim_trace(&r->world,
                      "node %u: acts %d, waits %d, gap %d, past %d, copies %" PRIu64 " of %" PRIu64
                      ", in doubt %" PRId64,
                      i, view_is_serving(v), v->waits, work.gap != 0, view_has_past(v), work.copied,
                      v->copies, store_unverified(r->host[i].node->store));
            return store_unverified(r->host[i].node->store) ? "a node has records in doubt"
                                                            : "a node has not all copies";
        }
    }
    return "nodes have not settled";
}

/* What is not yet as it should be when nothing goes wrong any more, or NULL. */
static const char *
run_unsettled(struct run *r)
{
    if (!run_sides_agree(r)) {
        return "nodes disagree on the ring";
    }
    if (run_keys_differ(r)) {
        return "nodes have other keys than others";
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

                sim_trace(
                    &r->world,
                    "node %u holds node %u: state %d, phase %d, in ring %d, incarnation %lld "
                    "(it began at %lld)",
                    i, j, n ? (int)n->state : -1, n ? n->info.phase : -1, n ? n->in_ring : -1,
                    n ? (long long)n->info.incarnation : -1,
                    (long long)(HOST_START + r->host[j].started_at) / USEC_PER_SEC);
                return "a node does not hold another for alive and acting";
            }
        }
        if (host_bad_links(h) > 0) {
            return "a link to a node that is alive is not in use";
        }
    }
    return r->calm && (partition_log_are_apart(&r->history.sides) || !run_has_settled(r))
               ? run_incomplete(r)
               : NULL;
}

/* A get through each node: breakers that are half open close by traffic alone. */
static void
run_warm(struct run *r)
{
    for (unsigned a = 0; a < r->host_count; a++) {
        if (r->host[a].running && r->host[a].stopped == 0 && r->host[a].stalled == 0) {
            unsigned key = r->plan.keys + RUN_PROBES + (unsigned)rng_below(&r->rng, RUN_WARMERS);

            (void)user_ask_now(&r->prober, a, ACT_GET, key);
            for (usec_t until = r->world.now + 2 * USEC_PER_MSEC;
                 sim_clock_step(&r->world, until);) {
            }
        }
    }
}

void
run_settle(struct run *r, usec_t most, const char *when)
{
    usec_t began = r->world.now;
    const char *wrong = "nothing happened";

    while ((wrong = run_unsettled(r)) != NULL) {
        if (r->world.now - began > most) {
            sim_fail(&r->world, "%s, %.0f s %s", wrong, (double)most / 1e6, when);
        }
        run_warm(r);
        for (usec_t until = r->world.now + 10 * USEC_PER_MSEC; sim_clock_step(&r->world, until);) {
        }
    }
}

/* -- copies ------------------------------------------------------------------------------------ */

/* The version of what a node holds under a key; 0: nothing, 1: it is not to hold it. */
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

/* The version that one of the nodes holds and none has a newer one; 0: all hold nothing. */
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

/* True if the node refuses that version of the key by a flush_all, as others need not: each goes by
 * the fastest clock that it knows, or was not reached, of which the user was told. */
static bool
copy_is_flushed(const struct run *r, unsigned host, unsigned key, uint64_t version)
{
    uint64_t floor, later;
    uint32_t at;

    store_flush_state(r->host[host].node->store, &floor, &at, &later);
    return version <= floor && history_check_may_be_flushed(&r->history, key);
}

void
run_compare(struct run *r)
{
    if (r->plan.small_memory) {
        return;
    }
    for (unsigned key = 0; key < r->plan.keys; key++) {
        char text[16];
        struct slice name = slice_of(text, (size_t)sprintf(text, "k%u", key));
        uint64_t newest = copy_newest(r, name), version;

        for (unsigned i = 0; i < r->host_count; i++) {
            version = r->host[i].running ? copy_version(&r->host[i], name) : 1;
            if (version != 1 && version != newest &&
                (version != 0 || !copy_is_flushed(r, i, key, newest))) {
                history_check_print(&r->history, key);
                sim_fail(&r->world,
                         "key %u: node %u holds version %" PRIx64 ", another %" PRIx64
                         ", although all is well",
                         key, i, version, newest);
            }
        }
    }
}
