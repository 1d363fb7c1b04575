#include "node/replication/copies/copy_keep.h"
#include "node/core/worker.h"
#include "settings/write_level.h"
#include "store/store_pools.h"
#include "store/store_replication.h"

#include <math.h>
#include <stdlib.h>

#define QUESTIONS_MAX 16384u /* a further copy stays, and is asked about at its next turn */
#define OWN_SHARE_MIN 0.5f   /* of the even share of the memory, that is left for own keys */
#define OWN_SHARE_LOW 0.85f  /* likewise, below which the primaries have to make room */
#define NEW_WEIGHT    0.125f /* of one sample, which a few large items can distort */

struct copy_keep {
    struct spin lock;        /* a leaf */
    const struct view *view; /* under the lock */
    _Atomic unsigned count;
    _Atomic enum copy_keep_room room;
    _Atomic bool has_lost; /* a copy, while it did not serve, */
    uint64_t round;        /* ... since this resync began */
    bool has_repeated;     /* a resync for that reason, since it last served */
    uint64_t rings;        /* digest of those that gave the part of the pools */
    float whole;           /* this node's part of the keys before any member stopped */
    unsigned members;      /* of that time */
    bool awaits_stopped;   /* ... and fewer run now */
    float share;           /* average of copy_keep_set_share() */
    struct copy_keep_question question[QUESTIONS_MAX];
};

struct copy_keep *
copy_keep_new(void)
{
    return calloc(1, sizeof(struct copy_keep)); /* untouched pages take no memory */
}

static void
question_add_locked(struct copy_keep *q, uint16_t node, uint64_t hash, bool is_gone)
{
    const struct member_info *to = &q->view->node[node].info;
    unsigned count = atomic_load_explicit(&q->count, memory_order_relaxed);

    if (count < QUESTIONS_MAX && (!is_gone || member_can(to, CAN_EVICTIONS))) {
        q->question[count] = (struct copy_keep_question){ to->id, hash, is_gone };
        atomic_store_explicit(&q->count, count + 1, memory_order_relaxed);
    }
}

static bool
copy_stays_locked(struct copy_keep *q, struct slice key, uint64_t hash, bool is_evicted)
{
    const struct view *v = q->view;
    uint16_t primary = view_primary(v, key, hash), replica[VIEW_REPLICAS_MAX];

    if (primary == v->self) {
        for (unsigned n = is_evicted ? view_replicas(v, key, hash, replica) : 0; n-- > 0;) {
            if (replica[n] != v->self) {
                question_add_locked(q, replica[n], hash, true);
            }
        }
        return false;
    }
    if (primary == VIEW_NO_NODE || !member_can(&v->node[primary].info, CAN_COPIES) ||
        !view_holds(v, key, hash)) {
        return false;
    }
    bool stays = !is_evicted && view_is_serving(v) && copy_keep_room(q) != COPY_KEEP_NONE;

    /* A node without keys of its own would evict a copy for each one that it fetches again. */
    if (is_evicted && !view_is_serving(v)) {
        atomic_store(&q->has_lost, true);
    } else if (stays || is_evicted) {
        question_add_locked(q, primary, hash, false);
    }
    return stays;
}

static bool
copy_stays(void *arg, struct slice key, uint64_t hash, bool is_evicted)
{
    struct node *n = arg;

    if (write_level_of_key(n->settings, key) == WRITE_LEVEL_ONE) {
        return false;
    }
    spin_lock(&n->kept->lock);
    bool stays = n->kept->view && copy_stays_locked(n->kept, key, hash, is_evicted);

    spin_unlock(&n->kept->lock);
    return stays;
}

/* Returns this node's part of all keys on a ring, and in *ret_copies the owners of a key. */
static float
ring_part(const struct ring *r, uint16_t self, unsigned *ret_copies)
{
    uint32_t step = r && ring_placement(r) == RING_NATIVE ? 1 : UINT32_MAX / CLUSTER_PARTITIONS;
    uint16_t owner[CLUSTER_OWNERS_MAX];
    unsigned own = 0;

    for (uint32_t i = 0; i < CLUSTER_PARTITIONS && r && ring_points(r) > 0; i++) {
        for (unsigned n = *ret_copies = ring_owners_at(r, i * step, owner); n-- > 0;) {
            own += owner[n] == self;
        }
    }
    return (float)own / CLUSTER_PARTITIONS;
}

/* Returns the part of the keys that this node serves because none of their owners does. */
static float
fallback_part(const struct view *v)
{
    uint32_t step = v->placement == RING_NATIVE ? 1 : UINT32_MAX / CLUSTER_PARTITIONS;
    unsigned own = 0;

    for (uint32_t i = 0; i < CLUSTER_PARTITIONS && v->orphans; i++) {
        own += !view_has_serving_owner(v, i * step) && view_primary_at(v, i * step) == v->self;
    }
    return (float)own / CLUSTER_PARTITIONS;
}

/* As ring_part(), on a ring of all members, even dead ones. With `lost`: on the next ring without
 * that node, and without its zone if this node is in another. */
static float
members_part(const struct view *v, const struct member_info *lost, unsigned *ret_copies)
{
    struct ring_node *all = calloc(v->count, sizeof *all);
    bool is_zone = lost && strcmp(lost->zone, v->node[v->self].info.zone) != 0;
    size_t count = 0;

    for (uint16_t i = 0; all && i < v->count; i++) {
        const struct member_info *m = &v->node[i].info;

        if (lost ? v->node[i].in_next && m != lost && !(is_zone && !strcmp(m->zone, lost->zone))
                 : !v->node[i].is_superseded && v->node[i].state != MEMBER_LEFT) {
            all[count++] =
                (struct ring_node){ m->id, m->host, m->client_port, m->weight, m->zone, i };
        }
    }
    struct ring *r = ring_new(v->placement, v->replicas, all, count);
    float part = ring_part(r, v->self, ret_copies);

    ring_free(r);
    free(all);
    return part;
}

static bool
node_will_return(const struct view_node *n)
{
    return n->info.weight > 0 && (cluster_member_restart_time(&n->info) > 0 ||
                                  (n->state == MEMBER_LEFT && n->place == RING_SYNCING));
}

/* Returns this node's part of the keys if all members ran. A stopped member leaves the view with
 * its place, so the part from before its stop holds until as many nodes run again. */
static float
whole_part(struct copy_keep *q, const struct view *v, unsigned *ret_copies)
{
    float whole = members_part(v, NULL, ret_copies);
    unsigned members = 0;
    bool stops = false;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        members += n->info.weight > 0 && n->state != MEMBER_LEFT && !n->is_superseded;
        stops |= node_will_return(n);
    }
    q->awaits_stopped = q->whole > 0 && (stops || (q->awaits_stopped && members < q->members));
    if (!q->awaits_stopped) {
        q->whole = whole;
        q->members = members;
    }
    return fminf(whole, q->whole);
}

void
copy_keep_follow_pools(struct node *n, const struct view *v)
{
    const struct pools *pools = settings_pools(n->settings);
    const struct member_info *lost[2] = { NULL }; /* the largest in this zone, and in the others */
    uint64_t rings = v->ring_id + 3 * v->next_ring_id + v->count;
    unsigned copies = 1;

    for (const struct view_node *m = v->node; m < v->node + v->count; m++) {
        const struct member_info **at = &lost[!!strcmp(m->info.zone, v->node[v->self].info.zone)];

        rings += (m->is_superseded || m->state == MEMBER_LEFT) + 1024u * node_will_return(m);
        rings += v->orphans && m->serving ? m->info.id : 0;
        if (m->in_next && m != &v->node[v->self] && (!*at || m->info.weight > (*at)->weight)) {
            *at = &m->info;
        }
    }
    if (pools == NULL || !pools->has_sizes || n->kept->rings == rings) {
        return;
    }
    float now = fmaxf(ring_part(v->ring, v->self, &copies), ring_part(v->next, v->self, &copies));
    float worst = fmaxf(members_part(v, lost[0], &copies), members_part(v, lost[1], &copies));
    float whole = whole_part(n->kept, v, &copies);

    n->kept->rings = rings;
    if (now > 0 && whole > 0) { /* else it keeps its last part, for the records that it still has */
        store_set_pools_part(n->store, (uint32_t)((double)whole * POOLS_WHOLE) / copies,
                             fmaxf((now + fallback_part(v)) / whole, 1));
        n->pools.loss_growth = worst / now;
    }
}

void
copy_keep_attach(const struct worker *w, const struct view *v)
{
    struct node *n = w->node;
    bool applies = v && v->self != VIEW_NO_NODE && !v->is_gateway && v->replicas > 1 &&
                   write_level_may_exceed_one(n->settings);

    if (w->index != 0) {
        return;
    }
    spin_lock(&n->kept->lock);
    n->kept->view = v;
    spin_unlock(&n->kept->lock);
    store_set_keeper(n->store, applies ? copy_stays : NULL, n);
}

bool
copy_keep_is_primary(void *node, struct slice key)
{
    struct copy_keep *q = ((struct node *)node)->kept;
    uint64_t hash = store_hash(key);

    spin_lock(&q->lock);
    bool is_primary = q->view == NULL || view_primary(q->view, key, hash) == q->view->self;

    spin_unlock(&q->lock);
    return is_primary;
}

void
copy_keep_review(const struct worker *w, bool is_copied)
{
    struct copy_keep *q = w->node->kept;
    const struct view *v = w->view;
    bool serves = view_is_serving(v);
    /* Its quorum keys would wait for a comparison that begins during the takeover. */
    bool is_time =
        serves ? !v->waits && !(v->quorum.is_used && v->quorum.has_leases && !v->quorum.is_agreed)
               : is_copied && !q->has_repeated &&
                     atomic_load(&w->node->slow.device) == CLUSTER_DEVICE_OK;

    if (!serves && v->copies != 0 && v->copies != q->round) {
        q->round = v->copies;
        atomic_store(&q->has_lost, false);
    }
    q->has_repeated = q->has_repeated && !serves;
    if (is_time && atomic_exchange(&q->has_lost, false)) {
        q->has_repeated = !serves;
        atomic_fetch_or(&w->node->gap, GAP_EVICTED);
    }
}

unsigned
copy_keep_take(struct copy_keep *q, struct copy_keep_question *ret, unsigned max)
{
    unsigned count, taken;

    if (atomic_load_explicit(&q->count, memory_order_relaxed) == 0) {
        return 0;
    }
    spin_lock(&q->lock);
    count = atomic_load_explicit(&q->count, memory_order_relaxed);
    taken = count < max ? count : max;
    memcpy(ret, &q->question[count - taken], taken * sizeof ret[0]);
    atomic_store_explicit(&q->count, count - taken, memory_order_relaxed);
    spin_unlock(&q->lock);
    return taken;
}

void
copy_keep_set_share(struct copy_keep *q, float share, unsigned replicas)
{
    q->share += NEW_WEIGHT * (share - q->share);
    float own = (1 - q->share) * (float)replicas;

    atomic_store_explicit(&q->room,
                          own < OWN_SHARE_MIN   ? COPY_KEEP_NONE
                          : own < OWN_SHARE_LOW ? COPY_KEEP_LITTLE
                                                : COPY_KEEP_ENOUGH,
                          memory_order_relaxed);
}

enum copy_keep_room
copy_keep_room(const struct copy_keep *q)
{
    return atomic_load_explicit(&q->room, memory_order_relaxed);
}
