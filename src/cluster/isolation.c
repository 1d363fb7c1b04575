#include "cluster/isolation.h"

#include <string.h>

/* A name may stand for many nodes. Two nodes do not outvote one that fails, but three do. */
#define UNRESOLVED_WEIGHT 2

void
isolation_note(struct isolation *s, const struct addr *called, node_id id)
{
    for (unsigned i = 0; i < ISOLATION_PEERS; i++) {
        if (memcmp(&s->answer[i].addr, called, sizeof *called) == 0) {
            s->answer[i].id = id;
            return;
        }
    }
    for (size_t i = 0; id != 0 && i < s->seed_count; i++) {
        if (memcmp(&s->seed[i], called, sizeof *called) == 0) {
            s->answer[s->answer_count++ % ISOLATION_PEERS] = (struct isolation_peer){ *called, id };
        }
    }
}

/* Returns the member at an address, or VIEW_NO_NODE. One that restarts still counts. */
static uint16_t
member_at(const struct isolation *s, const struct view *v, const struct addr *addr, bool needs_live)
{
    node_id id = 0;

    for (unsigned i = 0; i < ISOLATION_PEERS; i++) {
        id = memcmp(&s->answer[i].addr, addr, sizeof *addr) == 0 ? s->answer[i].id : id;
    }
    for (uint16_t i = 0; i < v->count; i++) {
        const struct view_node *n = &v->node[i];

        if ((n->info.id == id || memcmp(&n->info.addr, addr, sizeof *addr) == 0) &&
            view_is_member(v, i) && (n->state < MEMBER_DEAD || (!needs_live && n->in_ring))) {
            return i;
        }
    }
    return VIEW_NO_NODE;
}

/* True if this node and the members among its seeds outnumber the other seeds. */
static bool
seeds_suffice(const struct isolation *s, const struct view *v, bool needs_live)
{
    uint16_t at[sizeof s->seed / sizeof *s->seed];
    unsigned reached = 1;
    unsigned missing[2] = { 0 }; /* by address family: a name often has one that no node uses */
    bool is_used[2] = { false };

    for (size_t i = 0; i < s->seed_count; i++) {
        size_t first = 0;

        at[i] = member_at(s, v, &s->seed[i], needs_live);
        while (at[first] != at[i]) {
            first++;
        }
        reached += at[i] != VIEW_NO_NODE && at[i] != v->self && first == i;
        missing[addr_is_v4(&s->seed[i])] += at[i] == VIEW_NO_NODE;
        is_used[addr_is_v4(&s->seed[i])] |= at[i] != VIEW_NO_NODE;
    }
    return (is_used[0] || is_used[1]) && reached > is_used[0] * missing[0] +
                                                       is_used[1] * missing[1] +
                                                       UNRESOLVED_WEIGHT * s->unresolved;
}

/* Until the rings have merged, this node would be ready in the one that it has started. */
static bool
ends_isolation(const struct view *v, const struct view_node *n)
{
    return n->info.search == SEARCH_DONE && (n->serving || n->in_ring || !view_is_serving(v));
}

enum member_search
isolation_next(const struct isolation *s, const struct view *v)
{
    bool all_suffice = true;
    unsigned back = 0;

    for (uint16_t i = 0; i < v->count; i++) {
        const struct view_node *n = &v->node[i];

        for (unsigned k = 0; n->state < MEMBER_DEAD && k < s->former_count; k++) {
            back += s->former[k].id == n->info.id;
        }
        if (i == v->self || n->state >= MEMBER_DEAD) {
            continue;
        }
        if (ends_isolation(v, n)) {
            return SEARCH_DONE;
        }
        /* A node that has just started may bring the saved ring of the real cluster. */
        all_suffice &= n->info.search == SEARCH_MAJORITY &&
                       (n->info.phase != PHASE_JOINING || n->in_ring || !view_is_serving(v));
    }
    if (2 * back <= s->former_count && !seeds_suffice(s, v, true)) {
        return SEARCH_MINORITY;
    }
    return all_suffice ? SEARCH_DONE : SEARCH_MAJORITY;
}

enum member_search
isolation_next_of_first(const struct view *v, bool may_be_called)
{
    bool waits = may_be_called;

    for (uint16_t i = 0; i < v->count; i++) {
        const struct view_node *n = &v->node[i];

        if (i != v->self && n->state < MEMBER_DEAD) {
            if (ends_isolation(v, n)) {
                return SEARCH_DONE;
            }
            waits |= n->info.search == SEARCH_DONE && n->info.phase == PHASE_UP;
        }
    }
    return waits ? SEARCH_MAJORITY : SEARCH_DONE;
}

bool
isolation_has_other_seed(const struct isolation *s, const struct view *v)
{
    for (size_t i = 0; i < s->seed_count; i++) {
        if (addr_is_v4(&s->seed[i]) == addr_is_v4(&v->node[v->self].info.addr) &&
            member_at(s, v, &s->seed[i], false) != v->self) {
            return true;
        }
    }
    return s->unresolved > 0;
}

/* True if this node is alone, or another member has the same seeds. */
static bool
seeds_are_shared(const struct view *v)
{
    uint64_t own = cluster_member_seeds(&v->node[v->self].info);
    bool is_alone = true;

    for (uint16_t i = 0; i < v->count; i++) {
        if (i != v->self && v->node[i].state < MEMBER_DEAD) {
            uint64_t theirs = cluster_member_seeds(&v->node[i].info);

            if (theirs == own || theirs == CLUSTER_SEEDS_UNKNOWN) {
                return true;
            }
            is_alone = false;
        }
    }
    return is_alone;
}

enum cluster_join
isolation_judge_seeds(const struct isolation *s, const struct view *v)
{
    bool names_other = false;

    if (s->unresolved > 0) {
        return JOIN_UNRESOLVED;
    }
    for (size_t i = 0; i < s->seed_count; i++) {
        uint16_t at = member_at(s, v, &s->seed[i], false);

        names_other |= at != VIEW_NO_NODE && at != v->self;
    }
    if (v->is_gateway) {
        return names_other ? JOIN_OK : JOIN_STALE;
    }
    /* A node that is its only seed depends on the calls of others. */
    return seeds_suffice(s, v, false) && (names_other || seeds_are_shared(v)) ? JOIN_OK
                                                                              : JOIN_STALE;
}

const struct addr *
isolation_find_stopped_seed(const struct isolation *s, const struct view *v)
{
    for (size_t i = 0; i < s->seed_count; i++) {
        uint16_t at = member_at(s, v, &s->seed[i], false);

        if (at != VIEW_NO_NODE && v->node[at].state >= MEMBER_DEAD &&
            (s->seed_count == 1 || cluster_member_seeds(&v->node[at].info) == CLUSTER_SEEDS_NONE)) {
            return &s->seed[i];
        }
    }
    return NULL;
}

bool
isolation_holds(const struct view *v)
{
    for (uint16_t i = 0; v->is_gateway && i < v->count; i++) {
        if (i != v->self && v->node[i].state < MEMBER_DEAD &&
            v->node[i].info.search == SEARCH_DONE) {
            return false;
        }
    }
    return v->is_gateway ||
           (v->self != VIEW_NO_NODE && v->node[v->self].info.search != SEARCH_DONE);
}

bool
isolation_lacks_seeds(const struct view *v)
{
    for (uint16_t i = 0; !v->is_gateway && isolation_holds(v) && i < v->count; i++) {
        if (v->node[i].state < MEMBER_DEAD && v->node[i].info.search == SEARCH_MINORITY) {
            return true;
        }
    }
    return false;
}

/* Counts the live nodes, up to two, and gets one of them. A gateway is no node. */
static unsigned
live_find(const struct view *v, const struct view_node **ret)
{
    unsigned count = 0;

    for (uint16_t i = 0; i < v->count && count < 2; i++) {
        if (i == v->self ? !v->is_gateway : v->node[i].state < MEMBER_DEAD) {
            *ret = &v->node[i];
            count++;
        }
    }
    return count;
}

bool
isolation_is_known(const struct view *v)
{
    const struct view_node *n;

    return isolation_holds(v) && live_find(v, &n) > 0;
}

enum isolation_removal
isolation_judge_removal(const struct view *v, bool was_isolated)
{
    const struct view_node *sole;

    if (!was_isolated && !isolation_is_known(v)) {
        return REMOVAL_RUNS;
    }
    if (live_find(v, &sole) != 1 || sole->info.search == SEARCH_MINORITY) {
        return REMOVAL_IS_REFUSED;
    }
    return sole->info.search == SEARCH_DONE ? REMOVAL_RUNS : REMOVAL_WAITS;
}
