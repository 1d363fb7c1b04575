#include "node/replication/copies/copy_keep.h"
#include "settings/write_level.h"
#include "store/store_replication.h"

#include <stdlib.h>

#define QUESTIONS_MAX 4096u  /* a further copy stays, and is asked about at its next turn */
#define OWN_SHARE_MIN 0.5f   /* of the even share of the memory, that is left for own keys */
#define NEW_WEIGHT    0.125f /* of one sample, which a few large items can distort */

struct copy_keep {
    struct spin lock; /* a leaf */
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
question_add(struct copy_keep *q, node_id primary, uint64_t hash)
{
    spin_lock(&q->lock);
    unsigned count = atomic_load_explicit(&q->count, memory_order_relaxed);

    if (count < QUESTIONS_MAX) {
        q->question[count] = (struct copy_keep_question){ primary, hash };
        atomic_store_explicit(&q->count, count + 1, memory_order_relaxed);
    }
    spin_unlock(&q->lock);
}

static bool
copy_stays(void *arg, struct slice key, uint64_t hash)
{
    const struct copy_keeper *k = arg;
    const struct view *v = k->view;
    uint16_t primary;

    if (write_level_of_key(k->node->settings, key) == WRITE_LEVEL_ONE ||
        atomic_load_explicit(&k->node->kept->is_crowded, memory_order_relaxed)) {
        return false;
    }
    primary = view_primary(v, key, hash);
    if (primary == v->self || primary == VIEW_NO_NODE ||
        !(v->node[primary].info.features & CLUSTER_COPIES) || !view_holds(v, key, hash)) {
        return false;
    }
    question_add(k->node->kept, v->node[primary].info.id, hash);
    return true;
}

void
copy_keep_attach(struct copy_keeper *k, struct node *n, const struct view *v, struct store_ctx *ctx)
{
    const struct settings_cluster *set = &n->settings->cluster;
    bool applies =
        v && v->self != VIEW_NO_NODE && v->replicas > 1 &&
        (set->write_levels[0] != '\0' || SETTINGS_LIVE(set->write_level) != WRITE_LEVEL_ONE);

    *k = (struct copy_keeper){ .node = n, .view = v };
    store_set_keeper(ctx, applies ? copy_stays : NULL, k);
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
