/*
 * replicate_deletes.c - queues a delete in a pool with regions=deletes on each replica of its key.
 *
 * Nothing in the store tells of such a delete once the key is filled again, so a comparison cannot
 * repair its loss without dropping other keys. Each replica therefore sends it to the other
 * regions, and each repeats one that has arrived. One crash then loses none.
 *
 * Tested in t/sim/regions.c.
 */
#include "node/peer/peers.h"
#include "node/replication/replicate.h"
#include "node/wal/wal_buffer.h"
#include "types/record.h"

#define STEP_SHIFT 16 /* in client_flags, above the options */

static void
delete_queue(struct worker *w, struct region_entry e, struct slice key)
{
    const struct pool *pool = regions_pool_of(settings_pools(w->node->settings), key);
    bool is_own = e.step == REGION_STEP_DELETE || e.step == REGION_STEP_PREFIX;
    bool repeats = !is_own || (pool != NULL && pool->repeats_at_home);
    uint8_t regions = (uint8_t)((is_own ? REGION_WAITING_OTHERS : 0) | repeats);
    struct region_waiting waiting = { regions, e.options & REGION_ENTRY_SOLE ? regions : 0 };

    regions_queue(w, e, key);
    if (region_facts_add(&w->node->regions->facts, w, waiting) && w->node->wal != NULL) {
        struct removal_note note = store_raise_region_fact(w->node->store, STORE_REGION_WAITING, 0);

        wal_buffer_put_removal(w->node->wal, w->index, &note);
    }
}

/* Returns true if a replica is likely to get the entry. */
static bool
replicas_tell(struct worker *w, const struct region_entry *e, struct slice key, struct slice home)
{
    /* A record needs a key and a version. */
    struct store_record r = { .key = key.len > 0 ? key : home,
                              .version = e->stamp != 0 ? e->stamp : 1,
                              .cas = key.len == 0,
                              .client_flags = (uint32_t)e->step << STEP_SHIFT | e->options,
                              .touches = e->origin,
                              .tombstone = true,
                              .only_over = true,
                              .win_sent = true,
                              .stale = true };
    uint16_t target[VIEW_REPLICAS_MAX];
    bool is_told = false;

    for (unsigned n = view_replicas(w->view, home, store_hash(home), target); n-- > 0;) {
        const struct view_node *replica = &w->view->node[target[n]];
        struct link *l = peers_at(w->peers, target[n]);

        if (l != NULL && !view_node_is_out(replica) && replica->info.phase != PHASE_DRAINING &&
            member_can(&replica->info, CAN_QUEUE_DELETES) && replicate_to_link(l, &r)) {
            is_told |= l->state == LINK_UP && replica->state == MEMBER_ALIVE;
        }
    }
    return is_told;
}

void
replicate_delete_for_regions(struct worker *w, struct region_entry e, struct slice key,
                             struct slice home)
{
    if (w->view == NULL || !replicas_tell(w, &e, key, home)) {
        e.options |= REGION_ENTRY_SOLE;
    }
    delete_queue(w, e, key);
}

void
replicate_take_region_delete(struct worker *w, const struct record *r)
{
    uint32_t options =
        r->client_flags & (REGION_OPTION_FLUSH | REGION_OPTION_HANDED | REGION_OPTION_RELAYED);
    struct region_entry e = { .step = (uint8_t)(r->client_flags >> STEP_SHIFT),
                              .stamp = r->version > 1 ? r->version : 0,
                              .options = options | REGION_ENTRY_COPY,
                              .origin = r->touches };

    if (e.step == REGION_STEP_WALK || e.step == REGION_STEP_PREFIX) {
        delete_queue(w, e, r->cas != 0 ? SLICE("") : r->key);
    } else if (e.step == REGION_STEP_DELETE || e.step == REGION_STEP_AGAIN) {
        delete_queue(w, e, r->key);
    }
}
