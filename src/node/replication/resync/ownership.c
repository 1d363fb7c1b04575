#include "node/replication/resync/ownership.h"
#include "node/replication/copies/copy_keep.h"
#include "node/replication/copies/copy_role.h"
#include "node/replication/missed_writes.h"
#include "node/replication/resync/restored.h"
#include "settings/write_level.h"
#include "store/store.h"
#include "store/store_replication.h"

#include <assert.h>

#define STRAYS_SHARE 32u /* of the memory limit, for their hashes */

_Static_assert(STORE_GROUP_SHIFT >= RING_PARTITION_SHIFT, "a partition is in one group");

struct sweep {
    struct node       *node;
    const struct view *view;
    struct store_ctx  *ctx;
    unsigned           spares; /* records that have become that */
    unsigned           postponed; /* groups */
    bool               marks, reviews;
    bool               resumes; /* it marks only the doubtful records of the files */
    bool               has_marked; /* as in the cursor */
    bool               has_same_owners;
    uint64_t           recent_from; /* a version */
};

/*
 * Drops a copy for a next ring that was given up. It gets no updates any more, and would be served
 * if its owners left before the offer. But an owner may have failed unnoticed, and may return with
 * an older value. So a tombstone stays, and a recent value leaves one for its older versions.
 * At level quorum the value may be of a failed write, which must not delete the acknowledged one.
 */
static void
copy_give_up(const struct sweep *s, const struct store_record *r)
{
    if (r->tombstone) {
        return;
    }
    (void)store_drop_record(s->ctx, r, STORE_DROP_HANDED_OFF);
    if (r->version >= s->recent_from &&
        write_level_of_key(s->node->settings, r->key) != WRITE_LEVEL_QUORUM) {
        store_offer_tombstone(s->ctx, store_tombstone_for(s->ctx, r, STORE_EARLIER_VERSIONS));
    }
}

/* A walk of the handoff finds what this list lacks. */
static void
stray_list(struct node *n, uint64_t hash)
{
    spin_lock(&n->strays_lock);
    if (n->strays.len < SETTINGS_LIVE(n->settings->store.memory_limit) / STRAYS_SHARE) {
        (void)!buf_add(&n->strays, &hash, sizeof hash);
    }
    spin_unlock(&n->strays_lock);
}

static void
stray_mark(const struct sweep *s, const struct store_record *r)
{
    const struct view *v = s->view;
    uint64_t hash = store_hash(r->key);
    bool is_current = view_primary(v, r->key, hash) == v->self ||
                      (view_holds(v, r->key, hash) && view_has_held(v, r->key, hash));

    assert(v->self != VIEW_NO_NODE);
    if (!is_current && store_mark_unverified(s->ctx, r->key, hash, UINT64_MAX)) {
        metric_add(&s->node->maintenance, M_STRAYS, 1);
        if (s->has_marked) {
            restored_note_confirmed(s->node, v, r);
        }
        if (s->has_same_owners && !view_holds(v, r->key, hash)) {
            copy_give_up(s, r);
        } else if (!v->past_lost && !v->lacks) {
            stray_list(s->node, hash);
        }
    }
}

/* Returns the version since which a member may have missed writes. */
static uint64_t
recent_from(const struct store *store, const struct view *v, const struct store_ctx *ctx)
{
    if (v->degraded_at != 0) {
        return store_version_at(store, v->degraded_at - MISSED_WRITES_NOTICE);
    }
    return store_version_of_time(store_time_of(store_settled_version(ctx)) - MISSED_WRITES_NOTICE);
}

static void
sweep_record(void *arg, const struct store_record *r)
{
    struct sweep *s = arg;

    if (s->marks && (!s->resumes || restored_worth(s->node, s->view, r) != START_TO_VERIFY)) {
        stray_mark(s, r);
    }
    if (s->reviews) {
        enum copy_review review = copy_role_review(s->node, s->view, s->ctx, r);

        assert(review != COPY_REVIEW_POSTPONED || copy_role_is_unsettled(s->view));
        s->spares += review == COPY_REVIEW_SPARE;
        s->postponed |= review == COPY_REVIEW_POSTPONED ? store_group_of(store_hash(r->key)) : 0;
    }
}

static bool
ring_has_owner(const struct ring *ring, uint32_t partition, uint16_t index)
{
    uint16_t owner[CLUSTER_OWNERS_MAX];
    unsigned count = ring_owners_at(ring, partition, owner);

    while (count > 0 && owner[count - 1] != index) {
        count--;
    }
    return count > 0;
}

static bool
rings_are_native(const struct ring *ring, const struct ring *next)
{
    return ring_placement(ring) == RING_NATIVE && ring_placement(next) == RING_NATIVE;
}

/* Returns the groups that may have strays: none if this node has only gained keys since its last
 * walk, and has missed no writes. */
static unsigned
strays_find(const struct view *v)
{
    unsigned groups = 0;

    if (v->past_lost || !rings_are_native(v->ring, v->next) || !view_is_serving(v)) {
        return STORE_GROUPS_ALL;
    }
    for (uint32_t at = 0; at < CLUSTER_PARTITIONS; at++) {
        bool holds = ring_has_owner(v->ring, at, v->self) || ring_has_owner(v->next, at, v->self);

        for (const struct view_past *p = v->past + v->past_count; p-- != v->past;) {
            bool held =
                ring_has_owner(p->ring, at, p->self) || ring_has_owner(p->next, at, p->self);

            if (p->has_orphans || ring_points(p->ring) == 0 ||
                !rings_are_native(p->ring, p->next)) {
                return STORE_GROUPS_ALL;
            }
            groups |= held && !holds ? store_group_of((uint64_t)at << RING_PARTITION_SHIFT) : 0;
            holds = held;
        }
    }
    return groups;
}

/* A node without a place does not know yet which keys will be its own when it returns. */
static bool
roles_are_known(const struct view *v)
{
    return v->node[v->self].in_ring && v->node[v->self].place != RING_REPLACED;
}

/* Notes this node's role for each partition. Returns the groups with a new role of stored keys. */
static unsigned
roles_change(struct ownership_cursor *walk, const struct view *v)
{
    bool is_native = rings_are_native(v->ring, v->next);
    unsigned groups = walk->roles_ring == 0 || !is_native ? STORE_GROUPS_ALL : 0;

    if (walk->roles_ring == v->ring_number || !roles_are_known(v)) {
        return 0;
    }
    walk->roles_ring = v->ring_number;
    for (uint64_t at = 0; is_native && at < CLUSTER_PARTITIONS; at++) {
        enum copy_role role = copy_role_of(v, SLICE(""), at << RING_PARTITION_SHIFT);

        if (walk->role[at] != COPY_ROLE_NONE && walk->role[at] != role) {
            groups |= store_group_of(at << RING_PARTITION_SHIFT);
        }
        walk->role[at] = (uint8_t)role;
    }
    return groups;
}

/* Returns the postponed groups once their review is due, and forgets them. */
static unsigned
postponed_take(struct ownership_cursor *walk, const struct view *v)
{
    unsigned due = copy_role_is_unsettled(v) ? 0 : walk->postponed;

    walk->postponed &= ~due;
    return due;
}

/* Starts the walk again with these groups too. Returns false, and does nothing, without any. */
static bool
walk_widen(struct ownership_cursor *walk, unsigned groups)
{
    walk->cursor = groups != 0 ? 0 : walk->cursor;
    walk->groups |= groups;
    return groups != 0;
}

bool
ownership_cleanup(struct node *n, const struct view *v, struct store_ctx *ctx,
                  struct ownership_cursor *walk, unsigned budget)
{
    struct sweep s = { .node = n, .view = v, .ctx = ctx, .has_marked = walk->has_marked };
    bool more = store_keep_deletions(ctx, v->keeps_deletions, budget);

    if (view_is_serving(v) && !walk->has_served) {
        store_date_resynced(ctx);
    }
    walk->has_served = view_is_serving(v);
    s.resumes = v->self != VIEW_NO_NODE && v->node[v->self].info.phase == PHASE_JOINING;
    bool waits_for_ring = s.resumes && !(v->past_lost && v->restored.marks);

    if (v->self == VIEW_NO_NODE || waits_for_ring) {
        return more;
    }
    copy_keep_follow_pools(n, v);
    restored_tidy(n, v);
    s.marks =
        view_has_past(v) && atomic_load_explicit(&n->swept, memory_order_relaxed) < v->held_number;
    if ((s.marks && workers_oldest_view(n) < v->held_number) ||
        store_step_lone_life(ctx, !view_has_past(v), budget)) {
        return true; /* the workers have been woken */
    }
    if (s.marks && walk->held_number != v->held_number) {
        assert(walk->held_number < v->held_number); /* a walk never returns to an older view */
        walk->held_number = v->held_number;
        if (!walk_widen(walk, strays_find(v))) {
            store_note_lone_marked(n->store);
            atomic_store_explicit(&n->swept, v->held_number, memory_order_release);
            s.marks = false;
        }
    }
    /* A resync waits for the marks, so a change of roles does not start them again. */
    if (!s.marks || walk->cursor == 0) {
        (void)walk_widen(walk, roles_change(walk, v) | postponed_take(walk, v));
    }
    s.reviews = walk->groups != 0 && roles_are_known(v);
    if (!s.marks && !s.reviews) {
        return more;
    }
    s.has_same_owners = view_has_same_owners(v);
    s.recent_from = recent_from(n->store, v, ctx);
    unsigned kinds = STORE_ANY | STORE_NO_VALUES | STORE_ONLY_GROUPS(walk->groups);
    bool has_ended = store_scan_kinds(ctx, &walk->cursor, budget, kinds, sweep_record, &s);

    walk->postponed |= s.postponed;
    if (s.spares > 0) {
        store_note_spares(n->store);
    }
    if (has_ended) {
        walk->has_marked |= s.marks;
        walk->cursor = 0;
        walk->groups =
            roles_change(walk, v) | postponed_take(walk, v) | (s.reviews ? 0 : STORE_GROUPS_ALL);
        store_note_lone_marked(n->store);
        atomic_store_explicit(&n->swept, walk->held_number, memory_order_release);
    }
    return !has_ended || (walk->groups != 0 && s.reviews) || more;
}
