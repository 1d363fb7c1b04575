#include "membership/knowledge/membership_stopped.h"
#include "membership/knowledge/membership_deadline.h"
#include "membership/knowledge/membership_ring.h"
#include "node/core/node.h"
#include "settings/write_level.h"
#include "store/store_admin.h"
#include "store/store_pools.h"

#include <string.h>

#define FILL_MAX     0.8                   /* of a limit: the nodes' shares are not equal */
#define FULL_RESTART (600 * USEC_PER_SEC)  /* the least time to announce without room */
#define SERIES_GAP   (3600 * USEC_PER_SEC) /* a stop this long ago is not of the same shutdown */

/* True if the nodes that keep running can store all keys. This node's fill stands for theirs. */
static bool
others_have_room(const struct membership *c)
{
    const struct pools *pools = settings_pools(c->settings);
    struct store_stats s = { .limit = 1 };
    double all = 0, room = 0;

    for (const struct view_node *n = c->view->node; n < c->view->node + c->view->count; n++) {
        bool stops = n->info.id == c->self.id ? c->deadline->at != 0 : view_node_steps_down(n);

        if (n->state < MEMBER_DEAD && (n->info.features & CLUSTER_PARTIAL) != 0) {
            return false;
        }
        all += n->in_ring ? n->info.weight : 0;
        room += n->in_next && n->state < MEMBER_DEAD && !stops ? FILL_MAX * n->info.weight : 0;
    }
    for (unsigned id = 0; c->node && pools && id < pools->id_count; id++) {
        struct store_pool_stats p = store_pool_stats(c->node->store, id);

        if (p.reserve_bytes > 0 &&
            (double)(p.memory_bytes + p.flash_bytes) * all > (double)p.reserve_bytes * room) {
            return false;
        }
    }
    if (c->node) {
        store_get_stats(c->node->store, &s);
    }
    return (view_is_serving(c->view) || c->deadline->at != 0) && /* else it may lack its share */
           (double)(s.pages_bytes + s.table_bytes) * all <= (double)s.limit * room;
}

/* True if several nodes are stopped, or one has been absent since all were. A node that has lost
 * its place counts until any node starts. One that drains for good announces no restart time.
 * Beside a witness, each site has to serve the quorum keys alone, so a site counts as one node. */
static bool
series_goes_on(const struct membership *c)
{
    bool has_sites = c->view->quorum.is_used && c->view->quorum.owners_max != 0;
    usec_t began = c->swim_now - SERIES_GAP;
    const char *site = NULL;
    unsigned stopped = 0;

    for (const struct view_node *n = c->view->node; n < c->view->node + c->view->count; n++) {
        if (n->in_ring && n->info.nonce == 0) {
            stopped += c->swim_now - n->since < SERIES_GAP ? 2 : 1;
        }
        began = n->state < MEMBER_DEAD && n->live_since > began ? n->live_since : began;
    }
    for (struct swim_member m = SWIM_ALL; swim_member_next(c->swim, &m);) {
        if (m.info->weight > 0 && cluster_member_restart_time(m.info) > 0 &&
            (membership_entry(c, m.info->id) || m.state < MEMBER_DEAD || m.since > began)) {
            stopped += !site || strcmp(site, m.info->zone) != 0;
            site = has_sites && m.info->zone[0] != '\0' ? m.info->zone : NULL;
        }
    }
    return stopped > 1;
}

bool
membership_stopped_stays(const struct membership *c, node_id id, bool has_orphans)
{
    struct swim_member m;

    if (c->settings->disk.data_dir[0] == '\0' ||
        (swim_member_find(c->swim, id, &m) && m.state != MEMBER_LEFT &&
         cluster_member_restart_time(m.info) == 0)) {
        return false;
    }
    /* Its keys would get owners that lack them, or that have stopped earlier with older values. */
    if (has_orphans && write_level_may_exceed_one(c->settings)) {
        return true;
    }
    /* Earlier nodes could not tell a fallback that has drained from one that has lost its files. */
    bool is_fallback =
        id == c->self.id && c->view->orphans && write_level_may_exceed_one(c->settings);

    return series_goes_on(c) && (is_fallback || !others_have_room(c));
}

uint64_t
membership_stopped_restart_bits(const struct membership *c)
{
    uint64_t least = cluster_restart_bits(others_have_room(c) ? USEC_PER_SEC : FULL_RESTART);

    return c->settings->disk.data_dir[0] && least > c->work.restart ? least : c->work.restart;
}
