#include "node/replication/resync/stand_in.h"
#include "cluster/view.h"
#include "node/core/worker.h"
#include "node/replication/missed_writes.h"
#include "node/replication/resync/key_filter.h"
#include "store/store_raise.h"
#include "store/store_replication.h"

static bool
key_is_of_absent_node(const struct view *v, struct slice key, uint64_t hash)
{
    uint16_t first = v->stand_in.absent != 0 ? ring_owner(v->ring, key, hash) : VIEW_NO_NODE;

    return first != VIEW_NO_NODE && v->node[first].info.id == v->stand_in.absent;
}

void
stand_in_note_write(struct worker *w, struct slice key, uint64_t hash)
{
    usec_t since = w->view->stand_in.since;

    if (key_is_of_absent_node(w->view, key, hash)) {
        /* The worker may have read its clock before the view was built. */
        key_filter_add(w->node->stand_in_keys, hash, since, w->now > since ? w->now : since);
    }
}

static bool
knowledge_has_ended(const struct worker *w)
{
    return atomic_load_explicit(&w->node->stand_in_ended, memory_order_relaxed) >=
           (uint64_t)w->view->stand_in.since;
}

uint32_t
stand_in_origin(const struct worker *w, uint16_t receiver)
{
    const struct view *v = w->view;
    bool adds_nothing =
        v->stand_in.absent != 0 && !knowledge_has_ended(w) &&
        missed_writes_until(w, receiver) < store_version_at(w->node->store, v->stand_in.since);

    return (uint32_t)(adds_nothing ? v->stand_in.absent : v->node[v->self].info.id);
}

void
stand_in_note_removals(struct worker *w, uint32_t sender)
{
    const struct view_stand_in *s = &w->view->stand_in;

    if (s->absent != 0 && (sender == 0 || sender != (uint32_t)s->absent)) {
        store_raise(&w->node->stand_in_ended, (uint64_t)s->since);
    }
}

bool
stand_in_saw_no_write(const struct worker *w, node_id sender, uint32_t ring, struct slice key,
                      uint64_t hash)
{
    const struct view_stand_in *s = &w->view->stand_in;

    return s->absent == sender && s->ring == ring && key_is_of_absent_node(w->view, key, hash) &&
           !knowledge_has_ended(w) && !key_filter_has(w->node->stand_in_keys, hash, s->since);
}
