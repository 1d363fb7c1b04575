#include "node/replication/copies/copy_keep.h"
#include "node/core/worker.h"
#include "settings/write_level.h"
#include "store/store_replication.h"

#include <stdlib.h>

#define QUESTIONS_MAX 16384u /* a further copy stays, and is asked about at its next turn */
#define OWN_SHARE_MIN 0.5f   /* of the even share of the memory, that is left for own keys */
#define NEW_WEIGHT    0.125f /* of one sample, which a few large items can distort */

struct copy_keep {
    struct spin lock;        /* a leaf */
    const struct view *view; /* under the lock */
    _Atomic unsigned count;
    _Atomic bool is_crowded;
    float share; /* average of copy_keep_set_share() */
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

    if (count < QUESTIONS_MAX && (!is_gone || (to->features & CLUSTER_EVICTIONS) != 0)) {
        q->question[count] = (struct copy_keep_question){ to->id, hash, is_gone };
        atomic_store_explicit(&q->count, count + 1, memory_order_relaxed);
    }
}

static bool
copy_stays_locked(struct copy_keep *q, struct slice key, uint64_t hash)
{
    const struct view *v = q->view;
    uint16_t primary = view_primary(v, key, hash), replica[VIEW_REPLICAS_MAX];

    if (primary == v->self) {
        for (unsigned n = view_replicas(v, key, hash, replica); n-- > 0;) {
            if (replica[n] != v->self) {
                question_add_locked(q, replica[n], hash, true);
            }
        }
        return false;
    }
    if (primary == VIEW_NO_NODE || !(v->node[primary].info.features & CLUSTER_COPIES) ||
        atomic_load_explicit(&q->is_crowded, memory_order_relaxed) || !view_holds(v, key, hash)) {
        return false;
    }
    question_add_locked(q, primary, hash, false);
    return true;
}

static bool
copy_stays(void *arg, struct slice key, uint64_t hash)
{
    struct node *n = arg;

    if (write_level_of_key(n->settings, key) == WRITE_LEVEL_ONE) {
        return false;
    }
    spin_lock(&n->kept->lock);
    bool stays = n->kept->view && copy_stays_locked(n->kept, key, hash);

    spin_unlock(&n->kept->lock);
    return stays;
}

void
copy_keep_attach(const struct worker *w, const struct view *v)
{
    struct node *n = w->node;
    bool applies = v && v->self != VIEW_NO_NODE && !v->is_gateway && v->replicas > 1 &&
                   write_level_may_exceed_one(n->settings);

    if (w->index != 0 || n->kept->view == (applies ? v : NULL)) {
        return;
    }
    spin_lock(&n->kept->lock);
    n->kept->view = applies ? v : NULL;
    spin_unlock(&n->kept->lock);
    store_set_keeper(n->store, applies ? copy_stays : NULL, n);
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
    atomic_store_explicit(&q->is_crowded, q->share > 1 - OWN_SHARE_MIN / (float)replicas,
                          memory_order_relaxed);
}
