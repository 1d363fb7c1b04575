#include "membership/knowledge/membership_stopped.h"
#include "base/num.h"
#include "membership/knowledge/membership_deadline.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "node/core/node.h"
#include "settings/write_level.h"
#include "store/store_admin.h"
#include "store/store_pools.h"

#include <math.h>
#include <string.h>

#define FILL_MAX     0.8                   /* of a limit: the nodes' shares are not equal */
#define SERIES_PAUSE (5 * USEC_PER_SEC)    /* then refused locks count more than a shutdown */
#define FRESH_GAP    (2 * USEC_PER_SEC)    /* nodes that first start within it are equally old */
#define SERIES_GAP   (3600 * USEC_PER_SEC) /* a stop this long ago is not of the same shutdown */

/* Returns by which factor the nodes that keep running would fill up with all keys. */
static double
growth_of(const struct membership *c, const struct view *v)
{
    double all = 0, room = 0;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        bool stops = n->info.id == c->self.id ? c->deadline->at != 0 : view_node_steps_down(n);

        all += n->in_ring ? n->info.weight : 0;
        room += n->in_next && n->state < MEMBER_DEAD && !stops ? FILL_MAX * n->info.weight : 0;
    }
    return room > 0 ? all / room : HUGE_VAL;
}

/* The same, if fewer nodes than replicas go on: none of them gets more than one copy of a key. */
static double
capped_growth_of(const struct membership *c, const struct view *v, unsigned going_on)
{
    unsigned placed = 0;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        placed += n->in_ring && n->info.weight > 0;
    }
    double growth = growth_of(c, v), copies = placed < v->replicas ? placed : v->replicas;

    return going_on > 0 && going_on < copies ? growth * going_on / copies : growth;
}

/* The same if they get only the keys without a serving owner. */
static double
orphans_growth_of(const struct view *v)
{
    size_t points = ring_points(v->ring), orphaned = 0;
    unsigned placed = 0, serving = 0;

    for (size_t i = 0; i < points; i++) {
        orphaned += !view_has_serving_owner(v, ring_position_at(v->ring, i));
    }
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        placed += n->in_ring && n->info.weight > 0;
        serving += n->serving && n->info.weight > 0;
    }
    double share = (double)points * v->replicas / placed;

    return serving > 0 ? (1 + (double)orphaned / serving / share) / FILL_MAX : HUGE_VAL;
}

/* In the following, this node's fill stands for that of the nodes that keep running. */
static bool
pool_outgrows_reserve(const struct store_pool_stats *p, double growth)
{
    return p->reserve_bytes > 0 &&
           (double)(p->memory_bytes + p->flash_bytes) * growth > (double)p->reserve_bytes;
}

/* True if their memory holds all keys, or those above level one. */
static bool
memory_suffices(const struct membership *c, double growth, bool all_levels)
{
    const struct pools *pools = settings_pools(c->settings);
    struct store_stats s = { .limit = 1 };
    uint64_t bytes = 0;

    if (c->node) {
        store_get_stats(c->node->store, &s);
    }
    for (unsigned id = 0; c->node && pools && id < pools->id_count; id++) {
        bytes += pools_is_at_one(pools, id) ? 0 : store_pool_stats(c->node->store, id).memory_bytes;
    }
    if (all_levels || SETTINGS_LIVE(c->settings->cluster.write_level) != WRITE_LEVEL_ONE) {
        bytes = s.pages_bytes + s.table_bytes;
    }
    return growth < HUGE_VAL && (double)bytes * growth <= (double)s.limit;
}

/* The same, with each pool within its reserve. */
static bool
keys_have_room(const struct membership *c, double growth, bool all_levels)
{
    const struct pools *pools = settings_pools(c->settings);

    for (unsigned id = 0; c->node && pools && id < pools->id_count; id++) {
        struct store_pool_stats p = store_pool_stats(c->node->store, id);

        if ((all_levels || !pools_is_at_one(pools, id)) && pool_outgrows_reserve(&p, growth)) {
            return false;
        }
    }
    return memory_suffices(c, growth, all_levels);
}

/* True if they can store all keys, and none of them has been full. */
static bool
others_have_room(const struct membership *c)
{
    for (const struct view_node *n = c->view->node; n < c->view->node + c->view->count; n++) {
        if (n->state < MEMBER_DEAD && (n->info.features & CLUSTER_PARTIAL) != 0) {
            return false;
        }
    }
    return (view_is_serving(c->view) || c->deadline->at != 0) && /* else it may lack its share */
           keys_have_room(c, growth_of(c, c->view), true);
}

/* The nodes of the current ring that own keys, and have not been replaced. */
struct census {
    unsigned placed;
    unsigned staying; /* they serve, and have announced no stop */
    unsigned fresh;   /* those of them that have just been added */
    unsigned down;
};

/* True if the node has been added lately, and after that member. */
static bool
is_fresh(const struct membership *c, const struct view_node *n, const struct member_info *than)
{
    return n->info.first_run > than->first_run + FRESH_GAP &&
           c->swim_now - n->live_since < SERIES_GAP;
}

static struct census
census_take(const struct membership *c)
{
    struct census sum = { 0 };

    for (const struct view_node *n = c->view->node; n < c->view->node + c->view->count; n++) {
        bool stops =
            n->info.id == c->self.id ? c->deadline->at != 0 : n->info.phase == PHASE_DRAINING;

        if (n->in_ring && n->in_next && n->info.weight > 0) {
            bool stays = n->serving && n->state < MEMBER_DEAD && !stops;

            sum.placed++;
            sum.staying += stays;
            sum.fresh += stays && is_fresh(c, n, &c->self);
            sum.down += n->state >= MEMBER_DEAD;
        }
    }
    return sum;
}

/* True if a shutdown in turn leaves too few nodes for any quorum key. A drain would leave them the
 * only copies and votes, whereas most replicas can return, whichever machine fails to boot. Nodes
 * that stop at once while others go on are a scale-down, and new machines may follow. */
static bool
quorum_needs_places(const struct membership *c)
{
    struct census n = census_take(c);

    return c->view->quorum.is_used && c->view->quorum.owners_max == 0 && c->view->replicas > 2 &&
           n.placed > 2 && n.down > 0 && 2 * n.staying <= c->view->replicas;
}

/* True if a new machine has taken the place of that member, so that its site has not shrunk. */
static bool
site_has_successor(const struct membership *c, const struct member_info *m)
{
    int surplus = 0; /* of its site */
    bool has_new = false;

    for (const struct view_node *n = c->view->node; n < c->view->node + c->view->count; n++) {
        bool is_there = strcmp(n->info.zone, m->zone) == 0;

        if (n->in_ring && n->info.weight > 0) {
            surplus += is_there ? 1 : -1;
            has_new |= is_there && n->info.first_run == n->info.nonce && is_fresh(c, n, m);
        }
    }
    return has_new && surplus >= 0;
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
        if (m.info->weight == 0 || cluster_member_restart_time(m.info) == 0) {
            continue;
        }
        if (membership_entry(c, m.info->id) || m.state < MEMBER_DEAD ||
            (m.since > began && !(has_sites && site_has_successor(c, m.info)))) {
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

    return series_goes_on(c) && (is_fallback || quorum_needs_places(c) || !others_have_room(c));
}

static bool
node_serves(const struct membership *c, const struct view_node *n)
{
    (void)c;
    return n->serving;
}

/* True if a node hides records, and no member is lost. It might hide them for days otherwise. */
static bool
verdicts_are_near(const struct membership *c)
{
    for (const struct view_node *n = c->view->node; n < c->view->node + c->view->count; n++) {
        if (n->state == MEMBER_DEAD && !n->is_superseded && !membership_ring_has_place(c, n)) {
            return false;
        }
    }
    return c->view->has_hider;
}

enum stopped_awaited
membership_stopped_awaited(const struct membership *c)
{
    const struct view *v = c->view;

    if (v->replicas < 2 || !write_level_may_exceed_one(c->settings) ||
        !membership_stopped_stays(c, c->self.id, true) ||
        !(verdicts_are_near(c) ||
          membership_ring_strands(c, membership_ring_has_place, node_serves))) {
        return AWAITED_BY_NONE;
    }
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        if (n->state >= MEMBER_DEAD && n->info.weight > 0 && membership_ring_has_place(c, n)) {
            return AWAITED_WITH_ABSENT;
        }
    }
    return AWAITED_BY_RUNNING;
}

bool
membership_stopped_most_go_on(const struct membership *c)
{
    struct census n = census_take(c);

    /* Half of a shutdown in turn looks the same, but for these two signs. */
    bool is_meant = n.down == 0 || n.fresh == n.staying;
    bool has_room = keys_have_room(c, growth_of(c, c->view), false);

    /* In such a shutdown each drain shrinks the ring, so that most nodes seem to go on again. */
    if (2 * n.staying > n.placed) {
        return has_room || !series_goes_on(c);
    }
    return 2 * n.staying == n.placed && is_meant && has_room;
}

/* True if two nodes go on. They serve all quorum keys in a ring of three, and in a ring of two. But
 * after a shutdown, a ring of two cannot resume without the one that breaks their tie. */
static bool
two_go_on(const struct membership *c, struct census n)
{
    return c->settings->disk.data_dir[0] != '\0' && c->view->quorum.is_used &&
           c->view->quorum.owners_max == 0 && c->view->replicas == 3 && n.staying == 2;
}

bool
membership_stopped_is_third(const struct membership *c, node_id id)
{
    struct census n = census_take(c);
    const struct view_node *last = NULL;

    for (const struct view_node *o = c->view->node; o < c->view->node + c->view->count; o++) {
        if (o->in_ring && o->in_next && o->info.weight > 0 && o->state == MEMBER_LEFT &&
            (last == NULL || o->since > last->since)) {
            last = o;
        }
    }
    return two_go_on(c, n) && n.down > 1 && last != NULL && last->info.id == id;
}

bool
membership_stopped_self_is_third(const struct membership *c)
{
    struct census n = census_take(c);
    bool follows_stop = false;

    for (const struct view_node *o = c->view->node; o < c->view->node + c->view->count; o++) {
        if (o->in_ring && o->info.weight > 0 && o->state == MEMBER_DEAD) {
            return false;
        }
        follows_stop |= o->in_ring && o->info.weight > 0 && o->state == MEMBER_LEFT;
    }
    return two_go_on(c, n) && follows_stop && n.placed == n.down + n.staying + 1;
}

bool
membership_stopped_locks_have_room(const struct membership *c)
{
    return keys_have_room(c, capped_growth_of(c, c->view, census_take(c).staying), false);
}

/* Returns when the other stops count as over, or INT64_MAX while the cluster starts. */
static usec_t
series_pauses_at(const struct membership *c)
{
    usec_t last_stop = 0;

    for (const struct view_node *n = c->view->node; n < c->view->node + c->view->count; n++) {
        if (n->in_ring && n->state >= MEMBER_DEAD && n->info.nonce == 0) {
            return INT64_MAX;
        }
    }
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (m.info->weight > 0 &&
            (m.state >= MEMBER_DEAD || cluster_member_restart_time(m.info) > 0)) {
            usec_t at = m.state >= MEMBER_DEAD ? m.since : c->swim_now;

            last_stop = at > last_stop ? at : last_stop;
        }
    }
    return last_stop + SERIES_PAUSE;
}

/* Returns when stopped nodes lose their places for the sake of quorum keys, or INT64_MAX. */
static usec_t
locks_prevail_at(const struct membership *c, bool without_self)
{
    return membership_ring_lacks_quorum(c, without_self) && membership_stopped_locks_have_room(c)
               ? series_pauses_at(c)
               : INT64_MAX;
}

bool
membership_stopped_yields_to_locks(const struct membership *c)
{
    return locks_prevail_at(c, true) <= c->swim_now;
}

/* True if at least half of the nodes go on. */
static bool
stopped_may_be_replaced(const struct membership *c)
{
    struct census n = census_take(c);

    return 2 * n.staying >= n.placed;
}

usec_t
membership_stopped_replaced_at(const struct membership *c, usec_t regular)
{
    return stopped_may_be_replaced(c) ? num_min_i64(locks_prevail_at(c, false), regular)
                                      : INT64_MAX;
}

/* True if their memory holds that pool beside all smaller ones above level one. */
static bool
pool_is_small(const struct membership *c, const struct pools *pools, uint64_t size, double growth)
{
    struct store_stats s;
    uint64_t bytes = 0;

    for (unsigned id = 0; id < pools->id_count; id++) {
        uint64_t other = store_pool_stats(c->node->store, id).memory_bytes;

        bytes += !pools_is_at_one(pools, id) && other <= size ? other : 0;
    }
    store_get_stats(c->node->store, &s);
    return (double)bytes * growth <= (double)s.limit;
}

static void
parting_add(struct view_parting *parting, unsigned pool, bool fits)
{
    parting->pools[pool / 64] |= (uint64_t)fits << pool % 64;
    parting->is_due |= fits;
    parting->lacks_room |= !fits;
}

void
membership_stopped_instruct(const struct membership *c, struct view *v)
{
    const struct pools *pools = c->node ? settings_pools(c->settings) : NULL;

    v->keeps_keys = !v->drains && membership_stopped_stays(c, c->self.id, false);
    v->parting = (struct view_parting){ .is_due = false };
    if (!v->keeps_keys || c->life->stage != STOP_KEEPING || view_is_serving(v) || !v->orphans ||
        !v->fallback || !write_level_may_exceed_one(c->settings)) {
        return;
    }
    bool is_replaced_later = stopped_may_be_replaced(c);
    double growth = orphans_growth_of(v);
    bool all_fit = memory_suffices(c, growth, false);

    if (!pools) {
        parting_add(&v->parting, POOLS_DEFAULT, all_fit);
    }
    for (unsigned id = 0; pools && id < pools->id_count; id++) {
        struct store_pool_stats p = store_pool_stats(c->node->store, id);
        bool fits = !pool_outgrows_reserve(&p, growth) && (all_fit || p.reserve_bytes > 0);

        /* Nodes that are enough to replace this one get these keys anyway. */
        if (!pools_is_at_one(pools, id)) {
            parting_add(&v->parting, id,
                        fits || p.items == 0 ||
                            (is_replaced_later && pool_is_small(c, pools, p.memory_bytes, growth)));
        }
    }
}

uint64_t
membership_stopped_restart_bits(const struct membership *c)
{
    uint64_t least = cluster_restart_bits(USEC_PER_SEC);

    return c->settings->disk.data_dir[0] && least > c->work.restart ? least : c->work.restart;
}
