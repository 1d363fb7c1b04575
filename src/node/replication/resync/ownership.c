#include "node/replication/resync/ownership.h"
#include "node/replication/copies/copy_role.h"
#include "node/replication/missed_writes.h"
#include "settings/write_level.h"
#include "store/store.h"
#include "store/store_replication.h"

#include <assert.h>

struct sweep {
    struct node       *node;
    const struct view *view;
    struct store_ctx  *ctx;
    unsigned           spares; /* records that have become that */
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
copy_give_up(const struct sweep *s, const struct store_record *r, uint64_t hash)
{
    if (r->tombstone) {
        return;
    }
    store_drop_unverified(s->ctx, r->key, hash, r->version);
    if (r->version >= s->recent_from && r->version > 2 &&
        write_level_of_key(s->node->settings, r->key) != WRITE_LEVEL_QUORUM) {
        store_offer_tombstone(s->ctx, r->key, hash, r->version - 2);
    }
}

static void
sweep_record(void *arg, const struct store_record *r, uint8_t class_id)
{
    struct sweep *s = arg;
    const struct view *v = s->view;
    uint64_t hash = store_hash(r->key);

    (void)class_id;
    if (view_primary(v, r->key, hash) != v->self &&
        !(view_holds(v, r->key, hash) && view_has_held(v, r->key, hash)) &&
        store_mark_unverified(s->ctx, r->key, hash, UINT64_MAX)) {
        metric_add(&s->node->maintenance, M_STRAYS, 1);
        if (s->has_same_owners && !view_holds(v, r->key, hash)) {
            copy_give_up(s, r, hash);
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

/* True if no worker uses an older ring. */
static bool
ring_is_adopted(const struct node *n, const struct view *v)
{
    for (unsigned i = 0; i < n->worker_count; i++) {
        if (atomic_load_explicit(&n->workers[i]->view_seen, memory_order_acquire) <
            v->held_number) {
            return false;
        }
    }
    return true;
}

static void
role_review(void *arg, const struct store_record *r, uint8_t class_id)
{
    struct sweep *s = arg;

    (void)class_id;
    s->spares += copy_role_review(s->node, s->view, s->ctx, r);
}

/* Returns true if there is more to do. */
static bool
roles_walk(struct sweep *s, struct ownership_cursor *walk, unsigned budget)
{
    const struct view *v = s->view;

    /* A node outside the ring does not know yet which keys will be its own. */
    if (v->self == VIEW_NO_NODE || !v->node[v->self].in_ring ||
        v->node[v->self].info.phase == PHASE_JOINING) {
        return false;
    }
    if (walk->roles_ring != v->ring_number) {
        walk->roles_ring = v->ring_number;
        walk->roles_cursor = 0;
        walk->roles_are_due = true;
    }
    walk->roles_are_due = walk->roles_are_due &&
                          !store_scan_kinds(s->ctx, &walk->roles_cursor, budget,
                                            STORE_ANY | STORE_NO_VALUES, role_review, s);
    if (s->spares > 0) {
        store_note_spares(s->node->store);
    }
    return walk->roles_are_due;
}

bool
ownership_cleanup(struct node *n, const struct view *v, struct store_ctx *ctx,
                  struct ownership_cursor *walk, unsigned budget)
{
    struct sweep s = { .node = n, .view = v, .ctx = ctx };
    bool more = store_keep_deletions(ctx, v->keeps_deletions, budget);

    if (!view_has_past(v) || v->node[v->self].info.phase == PHASE_JOINING ||
        atomic_load_explicit(&n->swept, memory_order_relaxed) >= v->held_number) {
        return roles_walk(&s, walk, budget) || more;
    }
    if (!ring_is_adopted(n, v)) {
        return true; /* the workers have been woken */
    }
    assert(walk->held_number <= v->held_number); /* a walk never returns to an older view */
    if (walk->held_number != v->held_number) {
        walk->held_number = v->held_number;
        walk->cursor = 0;
    }
    s.has_same_owners = view_has_same_owners(v);
    s.recent_from = recent_from(n->store, v, ctx);
    if (!store_scan_kinds(ctx, &walk->cursor, budget, STORE_VERIFIED | STORE_NO_VALUES,
                          sweep_record, &s)) {
        return true;
    }
    atomic_store_explicit(&n->swept, v->held_number, memory_order_release);
    return roles_walk(&s, walk, budget) || more;
}
