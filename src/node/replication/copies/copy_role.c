#include "node/replication/copies/copy_role.h"
#include "node/replication/copies/key_heat.h"
#include "node/replication/missed_writes.h"
#include "settings/write_level.h"
#include "store/store.h"
#include "store/store_pools.h"
#include "store/touch_rank.h"

#define OMITTED_MIN 64u /* bytes; a shorter value is always sent: a retry may need its number */
#define ITEM_HEAD   16u /* bytes, about */

/* True if the node joins, and the key's primary serves until then. A drain waits for joins. */
static bool
joiner_is_next(const struct view *v, const struct view_node *n, struct slice key, uint64_t hash)
{
    uint16_t primary =
        n->in_ring || view_node_is_out(n) ? VIEW_NO_NODE : view_primary(v, key, hash);

    return primary != VIEW_NO_NODE &&
           (!view_node_steps_down(&v->node[primary]) || v->node[primary].place == RING_LEAVING);
}

bool
copy_role_leads(const struct view *v, uint16_t index, struct slice key, uint64_t hash)
{
    uint16_t owner[CLUSTER_OWNERS_MAX];
    unsigned count = ring_owners(v->next, key, hash, owner);

    for (unsigned i = 0; i < count; i++) {
        const struct view_node *n = &v->node[owner[i]];

        if (owner[i] == index) {
            return true;
        }
        if ((n->serving || joiner_is_next(v, n, key, hash)) && !view_node_steps_down(n)) {
            if (v->next == v->ring) {
                return false;
            }
            break;
        }
    }
    return view_primary(v, key, hash) == index;
}

/* True if the key's primary is of an older release. No copy that is dropped could be fetched. */
static bool
primary_is_older(const struct view *v, struct slice key, uint64_t hash)
{
    uint16_t primary = view_primary(v, key, hash);

    return primary != VIEW_NO_NODE && !member_can(&v->node[primary].info, CAN_COPIES);
}

enum copy_role
copy_role_as_owner(const struct view *v, struct slice key, uint64_t hash)
{
    return copy_role_leads(v, v->self, key, hash) ? COPY_ROLE_LEADS
           : primary_is_older(v, key, hash)       ? COPY_ROLE_COPY_OF_OLDER
                                                  : COPY_ROLE_COPY;
}

enum copy_role
copy_role_of(const struct view *v, struct slice key, uint64_t hash)
{
    return view_holds(v, key, hash) ? copy_role_as_owner(v, key, hash) : COPY_ROLE_NONE;
}

void
copy_role_adapt_write(const struct node *n, const struct view *v, uint16_t index, struct record *r,
                      struct copy_role_replica to)
{
    uint64_t hash = store_hash(r->key);
    uint32_t bytes = (uint32_t)(ITEM_HEAD + r->key.len + r->value.len);
    bool lacks_room = to.is_full || (v->node[index].info.features & CLUSTER_PARTIAL) != 0;

    if (copy_role_leads(v, index, r->key, hash)) {
        return;
    }
    /* A hot key that has expired or was deleted is written as new. */
    if (lacks_room &&
        key_heat_of(n->heat, hash, bytes) >= (to.is_next ? 1 : COPY_ROLE_FURTHER_HEAT)) {
        r->heat = RECORD_HEAT_MAX;
    } else if (r->heat == RECORD_HEAT_MAX) {
        r->heat--; /* the replica may have a copy, and keeps it */
    } else if (to.is_full && r->value.len > OMITTED_MIN &&
               !store_pool_is_reserved(n->store, r->key)) {
        r->value.ptr = NULL;
        r->known = true;
    }
}

bool
copy_role_is_hot(const struct node *n, const struct store_record *r, uint64_t hash)
{
    /* The sketch knows nothing of a hot copy that this node has just taken over. */
    return r->frequency > 0 && ((r->frequency == RECORD_HEAT_MAX && !r->fetched) ||
                                key_heat_of(n->heat, hash, r->size) >= 1);
}

/* True for a record that has changed since that time, until this node has compared. Files do not
 * tell which copies were spare, so no record of an earlier run counts. */
static bool
awaits_comparison(const struct node *n, const struct view *v, const struct store_record *r,
                  usec_t time)
{
    usec_t start = store_start_time(n->store);

    return copy_role_is_unsettled(v) &&
           touch_latest(r->version, r->touches) >=
               store_time_of(store_version_at(n->store, time > start ? time : start));
}

bool
copy_role_may_be_sole(const struct node *n, const struct view *v, const struct store_record *r)
{
    /* After a split, a spare copy can reach the primary before the record that it is a copy of.
     * Spare copies are evicted first, so that record is probably new. */
    bool is_new = r->is_new || (r->standing == STORE_SPARE && v->was_away);

    return is_new && awaits_comparison(n, v, r, missed_writes_began(n, v->degraded_at));
}

enum copy_review
copy_role_review(const struct node *n, const struct view *v, struct store_ctx *ctx,
                 const struct store_record *r)
{
    uint64_t hash = store_hash(r->key);
    bool is_spare = r->standing == STORE_SPARE;

    if (r->tombstone) {
        return COPY_REVIEW_KEPT;
    }
    if (copy_role_leads(v, v->self, r->key, hash)) {
        if (is_spare) {
            store_set_standing(ctx, hash, UINT64_MAX, STORE_MOVED, 0);
        }
        return COPY_REVIEW_KEPT;
    }
    /* Reads without a fetch are the primary's hints. */
    if (is_spare || (r->frequency > 0 && !r->fetched) || copy_role_is_hot(n, r, hash) ||
        write_level_of_key(n->settings, r->key) != WRITE_LEVEL_ONE ||
        primary_is_older(v, r->key, hash)) {
        return COPY_REVIEW_KEPT;
    }
    /* Also one from before the absence: a full replica has declined its copy. */
    if (r->is_new && awaits_comparison(n, v, r, 0)) {
        return COPY_REVIEW_POSTPONED;
    }
    store_set_standing(ctx, hash, UINT64_MAX, STORE_SPARE, 0);
    return COPY_REVIEW_SPARE;
}
