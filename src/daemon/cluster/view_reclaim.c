#include "daemon/cluster/view_reclaim.h"
#include "cluster/view.h"
#include "node/core/node.h"
#include "node/core/node_pools_table.h"
#include "node/core/regions.h"
#include "node/core/worker.h"

#include <stdlib.h>

/* A view that a worker may still have. */
struct old_view {
    struct view     *view;
    struct old_view *next;
};

void
view_reclaim_sweep(struct view_reclaim *all)
{
    const struct node *n = all->node;

    if (all->newest == NULL || all->newest->next == NULL) {
        return;
    }
    uint64_t seen = workers_oldest_view(n);

    if (atomic_load_explicit(&n->maintenance_seen, memory_order_acquire) < seen) {
        seen = atomic_load_explicit(&n->maintenance_seen, memory_order_acquire);
    }
    uint64_t of_agent = atomic_load(&n->regions->view_seen);

    seen = of_agent != 0 && of_agent < seen ? of_agent : seen;
    for (struct old_view **at = &all->newest->next; *at != NULL;) {
        struct old_view *old = *at;

        if (old->view->number < seen) {
            *at = old->next;
            view_free(old->view);
            free(old);
        } else {
            at = &old->next;
        }
    }
}

void
view_reclaim_publish(struct view_reclaim *all, struct view *v)
{
    struct old_view *o = malloc(sizeof *o);

    if (o == NULL) {
        /* Membership already uses this view.  Leaking it is better than not publishing it. */
        metric_add(&all->node->shared, M_MALLOC_FAILS, 1);
    } else {
        *o = (struct old_view){ .view = v, .next = all->newest };
        all->newest = o;
    }
    if (cluster_config_is_known(&v->config.values)) {
        /* If this fails, the workers try again. */
        (void)node_pools_table_get(&all->node->pools.tables, all->node->settings, &v->config);
    }
    node_rights_prepare(all->node, v);
    atomic_store_explicit(&all->node->view, v, memory_order_release);
    view_reclaim_sweep(all);
}

void
view_reclaim_free(struct view_reclaim *all)
{
    while (all->newest != NULL) {
        struct old_view *o = all->newest;

        all->newest = o->next;
        view_free(o->view);
        free(o);
    }
}
