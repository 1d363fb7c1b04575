#include "node/replication/resync/last_stop.h"
#include "cluster/view.h"
#include "node/core/worker.h"
#include "node/replication/missed_writes.h"
#include "store/store_replication.h"

uint64_t
last_stop_as_of(const struct worker *w, struct slice key)
{
    uint64_t as_of = missed_writes_as_of(w);
    uint64_t had = store_version_of_time(w->node->had_all_until);
    bool is_whole = w->view->complete_ring != 0; /* no file is damaged */

    return had > as_of && is_whole && worker_level_of(w, key) == WRITE_LEVEL_ALL ? had : as_of;
}

bool
last_stop_outdates(const struct worker *w, const struct store_record *r)
{
    const struct view *v = w->view;
    uint16_t owner[CLUSTER_OWNERS_MAX];
    bool has_successor = false;

    if ((!v->has_handed_over && !v->lacks_later_writes) || r->tombstone ||
        r->version > w->node->restored_until) {
        return false;
    }
    enum write_level level = worker_level_of(w, r->key);

    if (level == WRITE_LEVEL_ONE) {
        return false;
    }
    unsigned count = ring_owners(v->saved->ring, r->key, store_hash(r->key), owner);

    for (unsigned i = 0; i < count; i++) {
        const struct view_node *was = &v->saved->node[owner[i]];
        uint16_t at = was->serving ? view_find(v, was->info.id) : VIEW_NO_NODE;

        if (at != VIEW_NO_NODE && v->node[at].serving &&
            v->node[at].info.nonce == was->info.nonce) {
            return false;
        }
        has_successor |= was->serving;
    }
    return (has_successor && v->has_handed_over) ||
           (level == WRITE_LEVEL_ALL && v->lacks_later_writes);
}

bool
last_stop_has_owner(const struct worker *w, node_id id, struct slice key, uint64_t hash)
{
    const struct view *saved = w->view->saved;
    uint16_t owner[CLUSTER_OWNERS_MAX];
    unsigned count = saved ? ring_owners(saved->ring, key, hash, owner) : 0;

    while (count > 0 && saved->node[owner[count - 1]].info.id != id) {
        count--;
    }
    return count > 0 && saved->node[owner[count - 1]].serving;
}
