#include "node/replication/resync/restored.h"
#include "cluster/view.h"
#include "node/core/worker.h"
#include "node/replication/missed_writes.h"
#include "settings/write_level.h"
#include "store/store_replication.h"

#define CONFIRMED_SHARE 16U /* of the memory limit */

uint64_t
restored_as_of(const struct worker *w, struct slice key)
{
    uint64_t as_of = missed_writes_as_of(w);
    uint64_t had = store_version_of_time(w->node->had_all_until);
    bool is_whole = w->view->complete_ring != 0; /* no file is damaged */

    return had > as_of && is_whole && worker_level_of(w, key) == WRITE_LEVEL_ALL ? had : as_of;
}

/* The other owners of a key that served when this node's last run ended. */
struct successors {
    unsigned count;
    unsigned gone; /* for good, or without their files, or after a drain */
    bool has_run_on;
};

static struct successors
successors_of(const struct view *v, struct slice key, uint64_t hash)
{
    struct successors s = { .count = 0 };
    uint16_t owner[CLUSTER_OWNERS_MAX];
    unsigned count = v->saved ? ring_owners(v->saved->ring, key, hash, owner) : 0;

    for (unsigned i = 0; i < count; i++) {
        const struct view_node *was = &v->saved->node[owner[i]];
        const struct view_node *is = view_find_node(v, was->info.id);

        if (was->serving && is != &v->node[v->self]) {
            s.count++;
            s.gone += view_node_is_gone(was, is);
            s.has_run_on |= is && is->serving && is->info.nonce == was->info.nonce;
        }
    }
    return s;
}

static bool
most_owners_have_files(const struct view *v, struct slice key, uint64_t hash)
{
    uint16_t owner[CLUSTER_OWNERS_MAX];
    unsigned count = ring_owners(v->ring, key, hash, owner), have = 0;

    for (unsigned i = 0; i < count; i++) {
        const struct view_node *n = &v->node[owner[i]];

        have += n->state < MEMBER_DEAD && n->info.first_run < n->info.nonce &&
                (n->info.ring_ops & CLUSTER_EMPTY) == 0;
    }
    return 2 * have > v->replicas;
}

static enum start_worth
last_run_worth(const struct view *v, struct slice key, uint64_t hash, enum write_level level)
{
    const enum start_worth *of = v->restored.worth[START_LAST];
    struct successors s = successors_of(v, key, hash);

    if (s.has_run_on) {
        return START_TO_VERIFY;
    }
    /* Two replicas both have each write at quorum. Once the key has moved, drains may have left it
     * on a single node, so one that is missing casts the same doubt as at level all. */
    if (level == WRITE_LEVEL_QUORUM && v->saved->replicas == 2 && v->restored.has_lost_place) {
        level = WRITE_LEVEL_ALL;
    }
    if (level != WRITE_LEVEL_QUORUM) {
        bool is_handed_over =
            level == WRITE_LEVEL_ALL && v->restored.has_handed_over && s.count > 0;

        return of[level] == START_TO_VERIFY && is_handed_over ? START_IF_CONFIRMED : of[level];
    }
    /* Once the key has moved, its owners of today may not be those that took its last write. */
    if (of[level] == START_HIDDEN && (v->restored.has_lost_place || v->restored.may_lose_place ||
                                      !most_owners_have_files(v, key, hash))) {
        return START_HIDDEN;
    }
    /* Once the key has moved, any of the nodes that are gone may have been its replicas. */
    bool majority_may_be_gone = 2 * s.gone > v->saved->replicas || v->restored.has_lost_place;
    bool is_lost = of[level] == START_IF_CONFIRMED && majority_may_be_gone;
    /* Every majority has one of so many successors, and all those that return have offered. If none
     * returns, and they were too few to write alone, this record is the last of its version. */
    bool successors_decide =
        2 * s.count >= v->saved->replicas && (s.gone < s.count || majority_may_be_gone);
    bool is_handed_over =
        v->restored.has_handed_over && successors_decide && of[WRITE_LEVEL_ALL] != START_HIDDEN;

    return is_handed_over || is_lost ? START_IF_CONFIRMED : START_TO_VERIFY;
}

void
restored_note_confirmed(struct node *n, const struct view *v, const struct store_record *r)
{
    if (!v->restored.is_open || r->version > n->restored_until ||
        write_level_of_key(n->settings, r->key) == WRITE_LEVEL_ONE) {
        return;
    }
    spin_lock(&n->confirmed_lock);
    if (n->confirmed.bytes < SETTINGS_LIVE(n->settings->store.memory_limit) / CONFIRMED_SHARE) {
        (void)hash_set_add(&n->confirmed, store_hash(r->key));
    }
    spin_unlock(&n->confirmed_lock);
}

void
restored_tidy(struct node *n, const struct view *v)
{
    if (n->confirmed.bytes != 0 && !v->restored.is_open &&
        !view_restored_has_doubts(&v->restored) && workers_oldest_view(n) >= v->number) {
        spin_lock(&n->confirmed_lock);
        hash_set_fini(&n->confirmed);
        spin_unlock(&n->confirmed_lock);
    }
}

static bool
key_was_confirmed(struct node *n, uint64_t hash)
{
    spin_lock(&n->confirmed_lock);
    bool was = hash_set_has(&n->confirmed, hash);

    spin_unlock(&n->confirmed_lock);
    return was;
}

enum start_worth
restored_worth(struct node *n, const struct view *v, const struct store_record *r)
{
    if (v->restored.is_foreign && r->version <= n->restored_until &&
        store_is_lone(n->store, STORE_LONE_YIELDS)) {
        return START_IF_CONFIRMED; /* a key that the cluster lacks may be hidden or lost there */
    }
    if (r->tombstone || r->version > n->restored_until || v->saved == NULL ||
        (!v->restored.has_handed_over && !view_restored_has_doubts(&v->restored))) {
        return START_TO_VERIFY;
    }
    enum write_level level = write_level_of_key(n->settings, r->key);
    uint64_t hash = store_hash(r->key);

    if (level != WRITE_LEVEL_ONE && key_was_confirmed(n, hash)) {
        return START_TO_VERIFY;
    }
    enum start_worth last = last_run_worth(v, r->key, hash, level);
    enum start_worth earlier = v->restored.worth[START_EARLIER][level];
    bool owners_decide = level == WRITE_LEVEL_QUORUM && most_owners_have_files(v, r->key, hash) &&
                         !(earlier == START_HIDDEN && v->restored.may_lose_place);

    if (r->version > v->restored.earlier_until || owners_decide) {
        return last;
    }
    return last == START_HIDDEN || earlier == START_TO_VERIFY ? last : earlier;
}

bool
restored_has_owner(const struct worker *w, node_id id, struct slice key, uint64_t hash)
{
    const struct view *saved = w->view->saved;
    uint16_t owner[CLUSTER_OWNERS_MAX];
    unsigned count = saved ? ring_owners(saved->ring, key, hash, owner) : 0;

    while (count > 0 && saved->node[owner[count - 1]].info.id != id) {
        count--;
    }
    return count > 0 && saved->node[owner[count - 1]].serving;
}
