#include "cluster/isolation.h"

#include <stdio.h>
#include <string.h>

/* A name may stand for many nodes. Two nodes do not outvote one that fails, but three do. */
#define UNRESOLVED_WEIGHT 2

/* Returns NULL if the address is no seed. */
static struct isolation_seed *
seed_find(struct isolation *s, const struct addr *addr)
{
    for (size_t i = 0; i < s->seed_count; i++) {
        if (memcmp(&s->seed[i], addr, sizeof *addr) == 0) {
            return &s->known[i];
        }
    }
    return NULL;
}

void
isolation_set_seeds(struct isolation *s, const struct addr *addr, size_t count)
{
    struct isolation_seed known[ISOLATION_SEEDS];

    count = count < ISOLATION_SEEDS ? count : ISOLATION_SEEDS;
    for (size_t i = 0; i < count; i++) {
        const struct isolation_seed *old = seed_find(s, &addr[i]);

        known[i] = old != NULL ? *old : (struct isolation_seed){ 0 };
    }
    for (size_t i = 0; i < count; i++) {
        s->seed[i] = addr[i];
        s->known[i] = known[i];
    }
    s->seed_count = count;
}

void
isolation_note_refusal(struct isolation *s, const struct addr *called)
{
    struct isolation_seed *seed = seed_find(s, called);

    if (seed != NULL) {
        seed->refuses = true;
    }
}

void
isolation_note_gateway(struct isolation *s, const struct addr *addr)
{
    struct isolation_seed *seed = seed_find(s, addr);

    if (seed != NULL) {
        seed->is_gateway = true;
    }
}

void
isolation_note(struct isolation *s, const struct addr *called, node_id id)
{
    struct isolation_seed *seed = seed_find(s, called);

    if (seed != NULL) {
        seed->has_failed |= id == 0;
        seed->refuses = false;
    }
    for (unsigned i = 0; i < ISOLATION_PEERS; i++) {
        if (memcmp(&s->answer[i].addr, called, sizeof *called) == 0) {
            s->answer[i].id = id;
            return;
        }
    }
    if (seed != NULL && id != 0) {
        s->answer[s->answer_count++ % ISOLATION_PEERS] = (struct isolation_peer){ *called, id };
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

/* A name often has an address of a family that no node uses. */
static bool
seed_has_own_family(const struct isolation *s, const struct view *v, size_t i)
{
    return addr_is_v4(&s->seed[i]) == addr_is_v4(&v->node[v->self].info.addr);
}

bool
isolation_note_members(struct isolation *s, const struct view *v)
{
    bool lacks_one = false;

    for (size_t i = 0; i < s->seed_count; i++) {
        struct isolation_seed *seed = &s->known[i];

        seed->has_answered =
            seed->has_answered || member_at(s, v, &s->seed[i], false) != VIEW_NO_NODE;
        lacks_one |= !seed->has_answered && seed_has_own_family(s, v, i);
    }
    return lacks_one;
}

void
isolation_print_missing(const struct isolation *s, const struct view *v, char *out, size_t size)
{
    static const char more[] = ",...";
    size_t len = 0;

    out[0] = '\0';
    for (size_t i = 0; i < s->seed_count; i++) {
        char text[ADDR_TEXT_MAX];

        if (!s->known[i].has_failed || s->known[i].has_answered || !seed_has_own_family(s, v, i)) {
            continue;
        }
        if (s->known[i].is_gateway && s->known[i].refuses) {
            continue; /* no node is missing there */
        }
        if (len + 1 + strlen(addr_print(&s->seed[i], text)) + sizeof more > size) {
            (void)snprintf(out + len, size - len, "%s", more);
            return;
        }
        len += (size_t)snprintf(out + len, size - len, "%s%s", len > 0 ? "," : "", text);
    }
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

/* True if a gateway runs in the place of a seed. A refusal alone proves nothing, because a firewall
 * can send it. A node beside that gateway gets as long to start as the nodes take to found. */
static bool
seed_is_gateway(const struct isolation *s, const struct view *v, size_t i)
{
    const struct view_node *n;

    return s->known[i].is_gateway && s->known[i].refuses && !s->known[i].has_answered &&
           cluster_member_has_founded(&v->node[v->self].info) && live_find(v, &n) > 1;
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
        missing[addr_is_v4(&s->seed[i])] += at[i] == VIEW_NO_NODE && !seed_is_gateway(s, v, i);
        is_used[addr_is_v4(&s->seed[i])] |= at[i] != VIEW_NO_NODE;
    }
    return (is_used[0] || is_used[1]) && reached > is_used[0] * missing[0] +
                                                       is_used[1] * missing[1] +
                                                       UNRESOLVED_WEIGHT * s->unresolved;
}

/* Until the rings have merged, this node would be ready in the one that it has started. */
static bool
has_merged(const struct view *v, const struct view_node *n)
{
    return n->serving || n->in_ring || !view_is_serving(v);
}

static bool
ends_isolation(const struct view *v, const struct view_node *n)
{
    return n->info.search == SEARCH_DONE && has_merged(v, n);
}

static bool
is_former(const struct isolation *s, node_id id)
{
    for (unsigned i = 0; i < s->former_count; i++) {
        if (s->former[i].id == id) {
            return true;
        }
    }
    return false;
}

enum member_search
isolation_next(const struct isolation *s, const struct view *v)
{
    bool all_suffice = true, may_get_ring = false;
    unsigned back = 0, sufficing = 0; /* of the former members */

    for (uint16_t i = 0; i < v->count; i++) {
        const struct view_node *n = &v->node[i];
        bool suffices = i == v->self || n->info.search == SEARCH_MAJORITY;

        if (n->state >= MEMBER_DEAD) {
            continue;
        }
        if (i != v->self && ends_isolation(v, n)) {
            return SEARCH_DONE;
        }
        back += is_former(s, n->info.id);
        sufficing += suffices && is_former(s, n->info.id);
        all_suffice &= suffices;
        /* A node that has just started may bring the saved ring of the real cluster. */
        may_get_ring |=
            i != v->self && n->info.phase == PHASE_JOINING && !n->in_ring && view_is_serving(v);
    }
    if (2 * back <= s->former_count && !seeds_suffice(s, v, true)) {
        return SEARCH_MINORITY;
    }
    /* Most former members would go on by themselves, so no further node holds them up. */
    return (all_suffice || 2 * sufficing > s->former_count) && !may_get_ring ? SEARCH_DONE
                                                                             : SEARCH_MAJORITY;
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
isolation_has_live_seed(const struct isolation *s, const struct view *v)
{
    for (size_t i = 0; i < s->seed_count; i++) {
        if (member_at(s, v, &s->seed[i], true) != VIEW_NO_NODE) {
            return true;
        }
    }
    return false;
}

static bool
first_seed_is_alone(const struct isolation *s, const struct view *v)
{
    if (s->unresolved > 0 || s->seed_count == 0 || member_at(s, v, &s->seed[0], true) != v->self) {
        return false;
    }
    for (size_t i = 1; i < s->seed_count; i++) {
        if (!s->known[i].refuses && addr_is_v4(&s->seed[i]) == addr_is_v4(&s->seed[0]) &&
            member_at(s, v, &s->seed[i], true) != v->self) {
            return false;
        }
    }
    return true;
}

enum isolation_ground
isolation_find_ground(const struct isolation *s, const struct view *v)
{
    bool has_peer = false, has_founder = false;

    for (uint16_t i = 0; i < v->count; i++) {
        const struct view_node *n = &v->node[i];

        if (i == v->self || n->state >= MEMBER_DEAD) {
            continue;
        }
        if (n->info.search == SEARCH_DONE) {
            return GROUND_NONE; /* it is about to join that node's cluster */
        }
        has_peer = true;
        has_founder |= cluster_member_has_founded(&n->info) && has_merged(v, n);
    }
    if (!has_peer) {
        return first_seed_is_alone(s, v) ? GROUND_FIRST_SEED : GROUND_NONE;
    }
    return has_founder ? GROUND_FOUNDED : isolation_has_live_seed(s, v) ? GROUND_MET : GROUND_NONE;
}

bool
isolation_has_other_seed(const struct isolation *s, const struct view *v)
{
    for (size_t i = 0; i < s->seed_count; i++) {
        if (seed_has_own_family(s, v, i) && member_at(s, v, &s->seed[i], false) != v->self) {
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
            !cluster_member_is_isolated(&v->node[i].info)) {
            return false;
        }
    }
    return v->is_gateway ||
           (v->self != VIEW_NO_NODE && cluster_member_is_isolated(&v->node[v->self].info));
}

bool
isolation_searches(const struct view *v)
{
    return !v->is_gateway && v->self != VIEW_NO_NODE && v->node[v->self].info.search != SEARCH_DONE;
}

bool
isolation_awaits_calls(const struct view *v)
{
    const struct view_node *sole;

    return !v->is_gateway && isolation_holds(v) && live_find(v, &sole) == 1 &&
           sole->info.search == SEARCH_MAJORITY;
}

bool
isolation_lacks_seeds(const struct view *v)
{
    for (uint16_t i = 0; isolation_searches(v) && i < v->count; i++) {
        if (v->node[i].state < MEMBER_DEAD && v->node[i].info.search == SEARCH_MINORITY) {
            return true;
        }
    }
    return false;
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
