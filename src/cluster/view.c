#include "cluster/view.h"

#include "base/hash.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* -- the nodes --------------------------------------------------------------------------------- */

int
view_order_nodes(const void *a, const void *b)
{
    const struct view_node *p = a, *q = b;

    return (p->info.id > q->info.id) - (p->info.id < q->info.id);
}

/* The index of a node among the first count, which are sorted, or VIEW_NO_NODE. */
static uint16_t
node_find(const struct view *v, uint16_t count, node_id id)
{
    uint16_t low = 0, high = count;

    while (low < high) {
        uint16_t middle = (uint16_t)(low + (high - low) / 2);

        if (v->node[middle].info.id < id) {
            low = (uint16_t)(middle + 1);
        } else {
            high = middle;
        }
    }
    return low < count && v->node[low].info.id == id ? low : (uint16_t)VIEW_NO_NODE;
}

/* Describes a node that is known only by its ring entry. */
static struct view_node
node_unknown(const struct ring_entry *op)
{
    struct view_node n = { .state = MEMBER_DEAD, .since = op->stamp };

    n.info.id = op->node;
    n.info.phase = PHASE_JOINING;
    n.info.client_port = op->client_port;
    n.info.weight = op->weight;
    memcpy(n.info.host, op->host, sizeof n.info.host);
    memcpy(n.info.zone, op->zone, sizeof n.info.zone);
    return n;
}

/* Appends the ring's nodes that are not among the members, which are sorted. */
static void
nodes_add_unknown(struct view *v, const struct ring_entries *ops)
{
    uint16_t known = v->count;

    for (const struct ring_entry *op = NULL; ring_entries_next(ops, &op);) {
        if (op->kind == RING_ENTRY_MEMBER && node_find(v, known, op->node) == VIEW_NO_NODE) {
            assert(v->count < VIEW_NO_NODE);
            v->node[v->count++] = node_unknown(op);
        }
    }
}

static usec_t
latest_stamp(const struct ring_entries *ops)
{
    usec_t latest = 0;

    for (const struct ring_entry *op = NULL; ring_entries_next(ops, &op);) {
        latest = op->stamp > latest ? op->stamp : latest;
    }
    return latest;
}

/* Sets each node's ring state, and whether it serves. */
static void
nodes_judge(struct view *v, const struct ring_entries *ops)
{
    v->fallback = v->replicas > 1;
    for (uint16_t i = 0; i < v->count; i++) {
        struct view_node        *n = &v->node[i];
        const struct ring_entry *op = ring_entries_find(ops, n->info.id);

        assert(i == 0 || v->node[i - 1].info.id < n->info.id);
        v->fallback &= n->state >= MEMBER_DEAD || member_can(&n->info, CAN_OFFERS);
        v->has_hider |= n->state < MEMBER_DEAD && cluster_member_hides(&n->info);
        n->is_demoted = n->state < MEMBER_DEAD && (n->info.features & CLUSTER_SLOW) != 0;
        if (!op || op->kind != RING_ENTRY_MEMBER) {
            continue;
        }
        n->place = (enum ring_state)op->state;
        n->entry_stamp = op->stamp;
        n->is_demoted = n->place == RING_REPLACED ? n->is_demoted : cluster_entry_is_demoted(op);
        n->in_ring = n->place != RING_JOINING;
        n->in_next = n->place != RING_LEAVING && n->place != RING_REPLACED &&
                     n->place != RING_REPLACED_DISPUTED;
        /*
         * This node does not serve by an entry of its earlier run. A dead node stays primary until
         * its entry changes, so that a key never has two. With replicas = 1 there is no successor,
         * and commands need not wait for it.
         */
        n->serving = (n->place == RING_UP || n->place == RING_LEAVING) &&
                     (i != v->self || op->run == n->info.nonce) &&
                     (v->replicas > 1 || n->state == MEMBER_ALIVE || n->state == MEMBER_SUSPECT);
    }
}

/* -- the rings --------------------------------------------------------------------------------- */

static struct ring_node
ring_node_of(const struct ring_entry *op, uint16_t index)
{
    return (struct ring_node){ .id = op->node, .host = op->host, .port = op->client_port,
                               .weight = op->weight, .zone = op->zone, .index = index };
}

/* Returns a digest of all inputs of a ring over these nodes, the same on all machines. */
static uint64_t
owners_digest(enum ring_placement placement, unsigned replicas, const struct ring_node *nodes,
              size_t count, bool has_addresses)
{
    uint64_t sum = (uint64_t)placement << 8 | replicas;

    for (size_t i = 0; i < count; i++) {
        const struct ring_node *n = &nodes[i];
        uint64_t part[4] = { n->id, (has_addresses ? (uint64_t)n->port << 16 : 0) | n->weight,
                             has_addresses ? hash_bytes(n->host, strlen(n->host)) : 0,
                             hash_bytes(n->zone, strlen(n->zone)) };

        sum += hash_bytes(part, sizeof part);
    }
    return sum;
}

/* True if the nodes of two views have the same indices. */
static bool
nodes_are_same(const struct view *a, const struct view *b)
{
    if (a->count != b->count) {
        return false;
    }
    for (uint16_t i = 0; i < a->count; i++) {
        if (a->node[i].info.id != b->node[i].info.id) {
            return false;
        }
    }
    return true;
}

/* The same ring from the view before, or NULL. */
static struct ring *
ring_known(const struct view *before, const struct view *v, uint64_t places)
{
    if (!before || !nodes_are_same(before, v)) {
        return NULL;
    }
    return before->ring_id == places   ? ring_hold(before->ring)
           : before->next_ring_id == places ? ring_hold(before->next)
                                           : NULL;
}

/* The two rings differ in their nodes or in their terms, never in both. Otherwise the end of one
 * change would give a ring that no node has copied. So a failure, join or drain comes first. */
static bool
terms_apply(const struct view *v)
{
    bool apply = v->terms.next_placement != v->placement || v->terms.next_replicas != v->replicas;

    for (const struct view_node *n = v->node; apply && n < v->node + v->count; n++) {
        apply = (!n->in_ring && !n->in_next) || n->place == RING_UP || view_node_is_idle(n);
    }
    return apply && !v->terms.is_suspended;
}

/* Builds the current and the next ring. Returns false if out of memory. */
static bool
rings_make(struct view *v, const struct view *before, const struct ring_entries *ops)
{
    struct ring_node *nodes = malloc((v->count + (size_t)1) * sizeof *nodes);

    for (int next = 0; nodes && next <= 1 && (next == 0 || v->ring); next++) {
        uint64_t     *places = next ? &v->next_ring_id : &v->ring_id;
        struct ring **ring = next ? &v->next : &v->ring;
        size_t        count = 0;
        bool          is_new = next && v->is_reshaping;
        unsigned      replicas = is_new ? v->terms.next_replicas : v->replicas;
        enum ring_placement placement = is_new ? v->terms.next_placement : v->placement;

        for (uint16_t i = 0; i < v->count; i++) {
            if (next ? v->node[i].in_next : v->node[i].in_ring) {
                nodes[count++] = ring_node_of(ring_entries_find(ops, v->node[i].info.id), i);
            }
        }
        *places = owners_digest(placement, replicas, nodes, count, true);
        if (!next) {
            v->owners_id =
                owners_digest(placement, replicas, nodes, count, placement != RING_NATIVE);
        }
        *ring = next && *places == v->ring_id ? ring_hold(v->ring)
                                                  : ring_known(before, v, *places);
        if (!*ring) {
            *ring = ring_new(placement, replicas, nodes, count);
        }
    }
    free(nodes);
    return v->ring && v->next;
}

/* Inherits the past of the previous view, and adds that view's rings if they have changed. */
static void
past_extend(struct view *v, const struct view *before)
{
    bool same = before->ring_digest == v->ring_digest && before->ring_ops == v->ring_ops;

    v->ring_number = same ? before->ring_number : v->number;
    v->held_number = before->held_number;
    v->past_lost = before->past_lost;
    for (; v->past_count < before->past_count; v->past_count++) {
        v->past[v->past_count] = before->past[v->past_count];
        ring_hold(v->past[v->past_count].ring);
        ring_hold(v->past[v->past_count].next);
    }
    if (before->ring_id == v->ring_id && before->next_ring_id == v->next_ring_id &&
        (same || !before->orphans)) { /* else the fallback of some keys may have changed */
        return;
    }
    v->held_number = v->number;
    if (v->past_count == VIEW_PAST_MAX) {
        v->past_lost = true;
        return;
    }
    v->past[v->past_count++] = (struct view_past){ .ring = ring_hold(before->ring),
                                                   .next = ring_hold(before->next),
                                                   .ring_id = before->ring_id,
                                                   .has_orphans = before->orphans,
                                                   .self = before->self };
}

/* -- the view ---------------------------------------------------------------------------------- */

struct view *
view_next(const struct view *before, uint64_t number, node_id self,
          const struct view_node *members, size_t count, const struct ring_entries *ops)
{
    const struct ring_entry *placement = ring_entries_find(ops, 0);
    size_t room = count + ring_entries_count(ops);
    struct view *v;

    assert(count <= CLUSTER_MEMBERS_MAX && room < VIEW_NO_NODE);
    v = calloc(1, sizeof *v + room * sizeof *v->node);
    if (!v) {
        return NULL;
    }
    v->number = number;
    v->ring_ops = ring_entries_count(ops);
    v->ring_digest = ring_entries_digest(ops);
    v->ring_stamp = latest_stamp(ops);
    v->placement = placement ? (enum ring_placement)placement->placement : RING_NATIVE;
    v->replicas = placement ? placement->replicas : 1;
    for (size_t i = 0; i < count; i++) {
        uint16_t at = before ? view_find(before, members[i].info.id) : VIEW_NO_NODE;
        bool was_live = at != VIEW_NO_NODE && before->node[at].state < MEMBER_DEAD;

        v->node[i] = members[i];
        v->node[i].live_since = was_live ? before->node[at].live_since : members[i].since;
    }
    v->count = (uint16_t)count;
    qsort(v->node, v->count, sizeof *v->node, view_order_nodes);
    nodes_add_unknown(v, ops);
    if (v->count > count) {
        qsort(v->node, v->count, sizeof *v->node, view_order_nodes);
    }
    v->self = view_find(v, self);
    nodes_judge(v, ops);
    v->terms = ring_entry_terms(placement);
    v->is_reshaping = terms_apply(v);
    if (!rings_make(v, before, ops)) {
        view_free(v);
        return NULL;
    }
    v->ring_number = number;
    v->held_number = number;
    if (before) {
        past_extend(v, before);
    }
    return v;
}

struct view *
view_copy(const struct view *before, uint64_t number)
{
    size_t size = sizeof *before + before->count * sizeof before->node[0];
    struct view *v = malloc(size);

    if (v) {
        memcpy(v, before, size);
        v->number = number;
        v->before = NULL;
        ring_entries_hold(v->entries);
        ring_hold(v->ring);
        ring_hold(v->next);
        for (uint16_t i = 0; i < v->past_count; i++) {
            ring_hold(v->past[i].ring);
            ring_hold(v->past[i].next);
        }
    }
    return v;
}

void
view_forget_past(struct view *v)
{
    for (uint16_t i = 0; i < v->past_count; i++) {
        ring_free(v->past[i].ring);
        ring_free(v->past[i].next);
    }
    v->past_count = 0;
    v->past_lost = false;
}

void
view_lose_past(struct view *v)
{
    v->past_lost = true;
    v->held_number = v->number;
}

struct view *
view_new(uint64_t number, node_id self, const struct view_node *members, size_t count,
         const struct ring_entries *ops)
{
    return view_next(NULL, number, self, members, count, ops);
}

void
view_free(struct view *v)
{
    while (v) {
        struct view *before = v->before;

        view_forget_past(v);
        ring_entries_free(v->entries);
        ring_free(v->ring);
        ring_free(v->next);
        free(v);
        v = before;
    }
}

unsigned
view_dead_count(const struct view *v)
{
    unsigned count = 0;

    for (uint16_t i = 0; i < v->count; i++) {
        count += v->node[i].state == MEMBER_DEAD && !v->node[i].is_superseded;
    }
    return count;
}

uint16_t
view_find(const struct view *v, node_id id)
{
    return node_find(v, v->count, id);
}

const struct view_node *
view_find_node(const struct view *v, node_id id)
{
    uint16_t at = v ? view_find(v, id) : VIEW_NO_NODE;

    return at != VIEW_NO_NODE ? &v->node[at] : NULL;
}

/* -- keys -------------------------------------------------------------------------------------- */

/* Returns a position's first serving owner, or VIEW_NO_NODE. */
static uint16_t
ring_primary(const struct view *v, const struct ring *ring, uint32_t position)
{
    uint16_t owner[CLUSTER_OWNERS_MAX];
    unsigned n = ring_owners_at(ring, position, owner);

    for (unsigned i = 0; i < n; i++) {
        if (v->node[owner[i]].serving) {
            return owner[i];
        }
    }
    return VIEW_NO_NODE;
}

/* Picks a serving node by rendezvous hashing. */
static uint16_t
fallback_at(const struct view *v, uint32_t position)
{
    uint16_t best = VIEW_NO_NODE;
    uint64_t best_score = 0;

    for (uint16_t i = 0; i < v->count; i++) {
        uint64_t part[2] = { v->node[i].info.id, position }, score = hash_bytes(part, sizeof part);

        if (v->node[i].serving && v->node[i].info.weight > 0 && score >= best_score) {
            best = i;
            best_score = score;
        }
    }
    return best;
}

/* True if a position's only owner is primary by its ring entry. It may be running although it is
 * declared dead, so no other node may take its keys. */
static bool
only_owner_keeps(const struct view *v, uint32_t position)
{
    uint16_t owner[CLUSTER_OWNERS_MAX];

    return v->replicas == 1 && ring_owners_at(v->ring, position, owner) > 0 &&
           (v->node[owner[0]].place == RING_UP || v->node[owner[0]].place == RING_LEAVING);
}

uint16_t
view_primary_at(const struct view *v, uint32_t position)
{
    uint16_t i = ring_primary(v, v->ring, position);

    if (only_owner_keeps(v, position)) {
        return i;
    }
    if (i == VIEW_NO_NODE && v->next != v->ring && !v->is_reshaping) {
        i = ring_primary(v, v->next, position);
    }
    return i == VIEW_NO_NODE && v->fallback ? fallback_at(v, position) : i;
}

const char *
view_name(const struct view *v, node_id id, char out[CLUSTER_NAME_MAX])
{
    const struct view_node *n = view_find_node(v, id);

    return cluster_member_name(n ? &n->info : &(struct member_info){ .id = id }, out);
}

uint16_t
view_primary_other(const struct view *v, struct slice key, uint64_t hash)
{
    return view_primary_at(v, ring_position(v->ring, key, hash));
}

unsigned
view_replicas(const struct view *v, struct slice key, uint64_t hash,
              uint16_t ret[VIEW_REPLICAS_MAX])
{
    unsigned count = ring_owners(v->ring, key, hash, ret), all = count;
    uint16_t next[CLUSTER_OWNERS_MAX];

    if (__builtin_expect(v->next == v->ring, 1)) {
        return count;
    }
    for (unsigned i = 0, n = ring_owners(v->next, key, hash, next); i < n; i++) {
        unsigned at = 0;

        while (at < count && ret[at] != next[i]) {
            at++;
        }
        if (at == count) {
            ret[all++] = next[i];
        }
    }
    return all;
}

/* True if the node of that index is one of a position's owners. */
static bool
ring_names_at(const struct ring *ring, uint16_t index, uint32_t position)
{
    uint16_t owner[CLUSTER_OWNERS_MAX];
    unsigned n = index == VIEW_NO_NODE ? 0 : ring_owners_at(ring, position, owner);

    for (unsigned i = 0; i < n; i++) {
        if (owner[i] == index) {
            return true;
        }
    }
    return false;
}

/* The same for a key. */
static bool
ring_names(const struct ring *ring, uint16_t index, struct slice key, uint64_t hash)
{
    return ring_names_at(ring, index, ring_position(ring, key, hash));
}

bool
view_holds(const struct view *v, struct slice key, uint64_t hash)
{
    return ring_names(v->ring, v->self, key, hash) ||
           (v->next != v->ring && ring_names(v->next, v->self, key, hash)) ||
           (v->orphans && view_primary(v, key, hash) == v->self);
}

bool
view_lacks_at(const struct view *v, uint16_t place, uint32_t position, bool all)
{
    bool has = !all && (v->node[place].place == RING_UP || v->node[place].place == RING_LEAVING);

    if (ring_names_at(v->ring, place, position)) {
        return !has;
    }
    return v->next != v->ring && ring_names_at(view_next_alike(v), place, position);
}

bool
view_lacks(const struct view *v, uint16_t place, struct slice key, uint64_t hash, bool all)
{
    uint32_t position = ring_position(v->ring, key, hash);

    if (view_next_alike(v) != v->next && !ring_names_at(v->ring, place, position)) {
        return ring_names(v->next, place, key, hash);
    }
    return view_lacks_at(v, place, position, all);
}

bool
view_has_held(const struct view *v, struct slice key, uint64_t hash)
{
    for (uint16_t i = 0; !v->past_lost && i < v->past_count; i++) {
        const struct view_past *past = &v->past[i];

        if (!ring_names(past->ring, past->self, key, hash) &&
            (past->next == past->ring || !ring_names(past->next, past->self, key, hash))) {
            return false;
        }
    }
    return !v->past_lost;
}

bool
view_has_same_owners(const struct view *v)
{
    bool is_same = !v->past_lost;

    for (uint16_t i = 0; i < v->past_count; i++) {
        is_same &= v->past[i].ring_id == v->ring_id && !v->past[i].has_orphans;
    }
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        is_same &= !n->in_ring || (n->serving && n->state == MEMBER_ALIVE);
    }
    return is_same;
}

/* -- all keys ---------------------------------------------------------------------------------- */

bool
view_inherits_at(const struct view *v, uint16_t place, uint32_t position, uint32_t next_position)
{
    uint16_t owner[CLUSTER_OWNERS_MAX];

    if (v->next == v->ring || !(v->node[place].info.features & CLUSTER_PARTIAL)) {
        return false;
    }
    for (unsigned i = 0, count = ring_owners_at(v->next, next_position, owner); i < count; i++) {
        if (owner[i] == place) {
            return view_primary_at(v, position) != place;
        }
        if (!view_node_is_out(&v->node[owner[i]])) {
            break;
        }
    }
    return false;
}

bool
view_inherits(const struct view *v)
{
    for (size_t i = 0; view_next_alike(v) != v->ring && i < ring_points(v->ring); i++) {
        uint32_t at = ring_position_at(v->ring, i);

        if (view_inherits_at(v, v->self, at, at)) {
            return true;
        }
    }
    return false;
}

bool
view_gains(const struct view *v)
{
    const struct ring *of[] = { v->ring, v->next };

    if (v->next == v->ring || v->self == VIEW_NO_NODE) {
        return false;
    }
    if (view_next_alike(v) != v->next) {
        return v->node[v->self].in_next && v->node[v->self].info.weight > 0;
    }
    for (unsigned k = 0; k < 2; k++) {
        for (size_t i = 0; i < ring_points(of[k]); i++) {
            uint32_t position = ring_position_at(of[k], i);

            if (ring_names_at(v->next, v->self, position) &&
                !ring_names_at(v->ring, v->self, position)) {
                return true;
            }
        }
    }
    return false;
}

bool
view_is_promoted(const struct view *v)
{
    for (size_t i = 0; view_next_alike(v) != v->ring && i < ring_points(v->next); i++) {
        uint16_t now[CLUSTER_OWNERS_MAX], next[CLUSTER_OWNERS_MAX];
        uint32_t at = ring_position_at(v->next, i);

        if (ring_owners_at(v->next, at, next) > 0 && next[0] == v->self &&
            ring_owners_at(v->ring, at, now) > 0 && now[0] != v->self) {
            return true;
        }
    }
    return false;
}

bool
view_has_serving_owner(const struct view *v, uint32_t position)
{
    return ring_primary(v, v->ring, position) != VIEW_NO_NODE;
}

bool
view_has_orphans(const struct view *v)
{
    bool all_act = true;

    for (uint16_t i = 0; i < v->count; i++) {
        all_act = all_act && (!v->node[i].in_ring || v->node[i].serving);
    }
    for (size_t i = 0; !all_act && i < ring_points(v->ring); i++) {
        if (!view_has_serving_owner(v, ring_position_at(v->ring, i))) {
            return true;
        }
    }
    return false;
}

/* Gets the i-th position at which owners may change, in the ring of a view or in either ring of the
 * view before. Returns false past the end. */
static bool
position_of_either(const struct view *v, const struct view *before, size_t i, uint32_t *ret)
{
    const struct ring *of[] = { v->ring, before->ring, view_next_alike(before) };
    size_t rings = v->placement == RING_NATIVE ? 1 : sizeof of / sizeof of[0];

    for (size_t k = 0; k < rings; i -= ring_points(of[k++])) {
        if (i < ring_points(of[k])) {
            *ret = ring_position_at(of[k], i);
            return true;
        }
    }
    return false;
}

/* True if this node has become the primary of keys without a serving owner, and their last primary
 * stays a replica. That node would keep its records to itself. */
static bool
takes_orphans(const struct view *v, const struct view *before)
{
    uint32_t at;

    if (!v->orphans || !before->orphans || v->next_ring_id == before->next_ring_id) {
        return false;
    }
    for (size_t i = 0; position_of_either(v, before, i, &at); i++) {
        if (view_has_serving_owner(v, at) || view_primary_at(v, at) != v->self) {
            continue;
        }
        uint16_t was = view_primary_at(before, at);
        uint16_t is = was != VIEW_NO_NODE ? view_find(v, before->node[was].info.id) : was;

        if (is != VIEW_NO_NODE && is != v->self && v->node[is].serving &&
            ring_names_at(v->next, is, at)) {
            return true;
        }
    }
    return false;
}

enum view_under_replicated
view_under_replicated(const struct view *v, const struct view *before, bool copied)
{
    enum view_under_replicated worst = VIEW_UNCOPIED_NONE;
    bool acted = view_is_serving(before);
    uint32_t at;

    if (takes_orphans(v, before)) {
        return VIEW_UNCOPIED_PRIMARY;
    }
    if (v->ring_id == before->ring_id ? copied || (acted && !before->copies_all)
                                              : copied && v->ring_id == before->next_ring_id) {
        return VIEW_UNCOPIED_NONE;
    }
    if (v->placement != before->placement) {
        return VIEW_UNCOPIED_PRIMARY;
    }
    for (size_t i = 0; position_of_either(v, before, i, &at); i++) {
        if (!ring_names_at(v->ring, v->self, at)) {
            continue;
        }
        bool owned = ring_names_at(before->ring, before->self, at);
        if (copied ? owned || ring_names_at(view_next_alike(before), before->self, at)
                   : (acted && owned && !before->copies_all) ||
                         view_primary_at(before, at) == before->self) {
            continue;
        }
        if (ring_primary(v, v->ring, at) == v->self) {
            return VIEW_UNCOPIED_PRIMARY;
        }
        worst = owned && acted ? worst : VIEW_UNCOPIED_REPLICA; /* or it is comparing already */
    }
    return worst;
}

void
view_take_over(struct view *v, const struct view *before)
{
    uint32_t at;

    assert(!v->before);
    v->before = view_copy(before, before->number);
    if (v->placement != before->placement) {
        for (uint16_t i = 0; i < v->count; i++) {
            v->node[i].hands_over = i != v->self && v->node[i].in_ring;
        }
        return;
    }
    for (size_t i = 0; position_of_either(v, before, i, &at); i++) {
        uint16_t was =
            view_primary_at(v, at) == v->self ? view_primary_at(before, at) : before->self;

        if (was != VIEW_NO_NODE && was != before->self &&
            (was = view_find(v, before->node[was].info.id)) != VIEW_NO_NODE) {
            v->node[was].hands_over = true;
        }
    }
}
