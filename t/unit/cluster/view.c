#include "cluster/view.h"
#include "base/hash.h"
#include "cluster/view_quorum.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <string.h>

static struct view_node
node(node_id id, enum member_phase phase, enum member_state state)
{
    struct view_node n = { .info = { .id = id, .phase = (uint8_t)phase, .weight = 1 },
                           .state = state, .since = 5 };

    snprintf(n.info.host, sizeof n.info.host, "n%u", (unsigned)id);
    return n;
}

static struct ring_entries *
facts(const node_id *id, size_t n)
{
    struct ring_entries *o = ring_entries_new();

    for (size_t i = 0; i < n; i++) {
        struct ring_entry op = { .kind = RING_ENTRY_MEMBER,
                                 .node = id[i],
                                 .stamp = 7,
                                 .proposer = id[i],
                                 .client_port = 11211,
                                 .weight = 1 };

        snprintf(op.host, sizeof op.host, "n%u", (unsigned)id[i]);
        snprintf(op.zone, sizeof op.zone, "z");
        cr_assert(ring_entries_merge(o, &op));
    }
    return o;
}

static struct view *
view_of(const struct view_node *member, size_t n, const struct ring_entries *o)
{
    struct view *v = view_new(3, 1, member, n, o);

    cr_assert(v != NULL);
    return v;
}

static uint16_t
acting(const struct view *v, unsigned i)
{
    char key[16];
    int  len = snprintf(key, sizeof key, "key%u", i);

    return view_primary(v, slice_of(key, (size_t)len), hash_bytes(key, (size_t)len));
}

/* The ring entries decide the primary. With one replica, a dead node is skipped at once. */
Test(view, ring_state_and_health_decide_the_primary)
{
    static const struct {
        enum ring_state   place;
        enum member_state state;
        bool              in_ring, serving, acts_alone; /* with two copies, with one */
    } row[] = {
        { RING_UP, MEMBER_ALIVE, true, true, true },
        { RING_UP, MEMBER_SUSPECT, true, true, true },
        { RING_UP, MEMBER_DEAD, true, true, false },
        { RING_LEAVING, MEMBER_ALIVE, true, true, true },
        { RING_JOINING, MEMBER_ALIVE, false, false, false },
        { RING_SYNCING, MEMBER_ALIVE, true, false, false },
        { RING_SYNCING_DISPUTED, MEMBER_ALIVE, true, false, false },
        { RING_REPLACED, MEMBER_DEAD, true, false, false },
        { RING_REPLACED_DISPUTED, MEMBER_DEAD, true, false, false },
    };
    const node_id in = 2;

    for (size_t i = 0; i < 2 * sizeof row / sizeof *row; i++) {
        unsigned replicas = 1 + i % 2;
        struct view_node     member = node(in, PHASE_UP, row[i / 2].state);
        struct ring_entries *o = facts(&in, 1);
        struct ring_entry    op = *ring_entries_at(o, 0);
        bool                 serving = replicas > 1 ? row[i / 2].serving : row[i / 2].acts_alone;
        struct view         *v;

        op.stamp++;
        op.state = (uint8_t)row[i / 2].place;
        cr_assert(ring_entries_merge(o, &op));
        op = (struct ring_entry){ .kind = RING_ENTRY_PLACEMENT, .replicas = (uint8_t)replicas };
        cr_assert(ring_entries_merge(o, &op));
        v = view_of(&member, 1, o);
        cr_expect(eq(int, v->node[0].in_ring, row[i / 2].in_ring), "row %zu", i / 2);
        cr_expect(eq(int, v->node[0].serving, serving), "row %zu", i / 2);
        cr_expect(eq(u16, acting(v, 1), serving ? 0 : VIEW_NO_NODE), "row %zu", i / 2);
        view_free(v);
        ring_entries_free(o);
    }
}

/* Members come in any order; those that only the ring knows are dead. */
Test(view, members_and_ring_are_joined)
{
    const node_id        in[] = { 40, 10, 30 };
    struct view_node member[] = { node(30, PHASE_UP, MEMBER_ALIVE), node(1, PHASE_UP, MEMBER_ALIVE),
                                  node(10, PHASE_UP, MEMBER_SUSPECT) };
    struct ring_entries *o = facts(in, 3);
    struct view         *v = view_of(member, 3, o);
    static const node_id want[] = { 1, 10, 30, 40 };

    member[0].info.id = 99; /* it is a copy */
    cr_assert(eq(u16, v->count, 4));
    cr_expect(eq(u64, v->number, 3));
    cr_expect(eq(u16, v->self, 0));
    cr_expect(eq(u32, v->ring_ops, 3));
    cr_expect(eq(u64, v->ring_digest, ring_entries_digest(o)));
    cr_expect(eq(i64, v->ring_stamp, 7));
    for (uint16_t i = 0; i < 4; i++) {
        cr_expect(eq(u64, v->node[i].info.id, want[i]));
        cr_expect(eq(u16, view_find(v, want[i]), i));
        cr_expect(eq(int, v->node[i].in_ring, i > 0));
    }
    cr_expect(eq(u16, view_find(v, 2), VIEW_NO_NODE));
    cr_expect(eq(u16, view_find(v, 99), VIEW_NO_NODE));
    cr_expect(eq(int, v->node[3].state, MEMBER_DEAD));
    cr_expect(eq(str, v->node[3].info.host, "n40"));
    cr_expect(eq(u16, v->node[3].info.client_port, 11211));
    cr_expect(eq(i64, v->node[3].since, 7));
    cr_expect(eq(i64, v->node[2].since, 5));
    cr_expect(not(v->node[3].serving));
    cr_expect(eq(dbl, ring_share(v->ring, 0), 0), "not in the ring");
    cr_expect(ring_share(v->ring, 3) > 0.2, "a dead node stays in the ring");
    view_free(v);
    ring_entries_free(o);
    view_free(NULL);
}

/* With one owner a dead node's keys have no primary. With two the next takes over; other keys
 * stay. */
Test(view, next_owner_becomes_primary)
{
    const node_id    in[] = { 10, 20, 30 };
    struct view_node member[] = { node(10, PHASE_UP, MEMBER_ALIVE),
                                  node(20, PHASE_UP, MEMBER_ALIVE),
                                  node(30, PHASE_UP, MEMBER_ALIVE) };

    for (uint8_t replicas = 1; replicas <= 2; replicas++) {
        for (uint8_t placement = RING_NATIVE; placement <= RING_KETAMA_OAT; placement++) {
            struct ring_entries *o = facts(in, 3);
            struct ring_entry op = { .kind = RING_ENTRY_PLACEMENT, .placement = placement,
                                     .replicas = replicas };
            struct view *all, *fewer;
            size_t       moved = 0;

            cr_assert(ring_entries_merge(o, &op));
            all = view_of(member, 3, o);
            op = *ring_entries_find(o, 20);
            op.stamp++;
            op.state = RING_SYNCING;
            cr_assert(ring_entries_merge(o, &op));
            fewer = view_of(member, 3, o);
            cr_expect(eq(int, all->placement, placement));
            cr_expect(eq(u64, all->ring_id, fewer->ring_id), "nothing moves");
            for (unsigned i = 0; i < 1000; i++) {
                uint16_t before = acting(all, i), after = acting(fewer, i);

                cr_assert(before < 3);
                if (before != 1) {
                    cr_expect(eq(u16, after, before));
                } else {
                    moved++;
                    cr_expect(replicas == 1 ? after == VIEW_NO_NODE : after == 0 || after == 2);
                }
            }
            cr_expect(moved > 200 && moved < 500, "%zu of 1000", moved);
            view_free(all);
            view_free(fewer);
            ring_entries_free(o);
        }
    }
}

/* The draining node may only be frozen. No ring entry tells it that another node has its keys. */
Test(view, only_owner_that_dies_in_a_drain_has_no_successor_until_its_entry_changes)
{
    const node_id    in[] = { 10, 20 };
    struct view_node member[] = { node(10, PHASE_UP, MEMBER_ALIVE),
                                  node(20, PHASE_DRAINING, MEMBER_DEAD) };
    struct ring_entries *o = facts(in, 2);
    struct ring_entry    op = *ring_entries_find(o, 20);

    for (int is_replaced = 0; is_replaced <= 1; is_replaced++) {
        unsigned     served = 0;
        struct view *v;

        op.stamp++;
        op.state = is_replaced ? RING_REPLACED : RING_LEAVING;
        cr_assert(ring_entries_merge(o, &op));
        v = view_of(member, 2, o);
        for (unsigned i = 0; i < 1000; i++) {
            served += acting(v, i) != VIEW_NO_NODE;
        }
        cr_expect(is_replaced ? served == 1000 : served > 400 && served < 600, "%u", served);
        view_free(v);
    }
    ring_entries_free(o);
}

/* A node removed from the ring owns nothing, though it still replies. */
Test(view, removed_nodes_own_nothing)
{
    const node_id        in[] = { 10, 20 };
    struct view_node     member[] = { node(10, PHASE_UP, MEMBER_ALIVE),
                                      node(20, PHASE_UP, MEMBER_ALIVE) };
    struct ring_entries *o = facts(in, 2);
    struct ring_entry    op = { .kind = RING_ENTRY_REMOVED, .node = 20, .stamp = 8 };
    struct view         *v;

    cr_assert(ring_entries_merge(o, &op));
    op.node = 50; /* an unknown node */
    cr_assert(ring_entries_merge(o, &op));
    v = view_of(member, 2, o);
    cr_expect(eq(u16, v->count, 2));
    cr_expect(eq(u16, v->self, VIEW_NO_NODE));
    cr_expect(not(v->node[1].in_ring));
    for (unsigned i = 0; i < 100; i++) {
        cr_expect(eq(u16, acting(v, i), 0));
    }
    view_free(v);
    ring_entries_free(o);
}

/* A member update keeps the ring. A new member or a new ring entry builds a new one. */
Test(view, ring_is_reused_if_only_health_changes)
{
    const node_id        in[] = { 10, 20 };
    struct view_node     member[] = { node(10, PHASE_UP, MEMBER_ALIVE),
                                      node(20, PHASE_UP, MEMBER_ALIVE),
                                      node(15, PHASE_UP, MEMBER_ALIVE) };
    struct ring_entries *o = facts(in, 2);
    struct ring_entry    op = { .kind = RING_ENTRY_PLACEMENT, .stamp = 8, .replicas = 2 };
    struct view         *v[5];

    v[0] = view_next(NULL, 1, 10, member, 2, o);
    member[0].state = MEMBER_DEAD;
    v[1] = view_next(v[0], 2, 10, member, 2, o);
    v[2] = view_next(v[1], 3, 10, member, 3, o); /* 20 has another index now */
    cr_assert(ring_entries_merge(o, &op));
    v[3] = view_next(v[2], 4, 10, member, 3, o);
    v[4] = view_next(v[3], 5, 10, member, 3, o);
    for (size_t i = 0; i < 5; i++) {
        cr_assert(v[i] != NULL);
        cr_expect(eq(u64, v[i]->number, i + 1));
        cr_expect(eq(int, i > 0 && v[i]->ring == v[i - 1]->ring, i == 1 || i == 4), "view %zu", i);
    }
    view_free(v[0]);
    cr_expect(not(v[1]->node[0].serving), "the states are its own");
    for (unsigned i = 0; i < 100; i++) {
        uint16_t first = acting(v[1], i), second = acting(v[4], i);

        cr_expect(first == VIEW_NO_NODE || first == 1);
        cr_expect(second == 0 || second == 2,
                  "with two replicas the ring entries decide the primary");
    }
    for (size_t i = 1; i < 5; i++) {
        view_free(v[i]);
    }
    ring_entries_free(o);
}

/* Returns the entries of count nodes with ids from 1 and several weights; the last one is
 * joining. */
static struct ring_entries *
facts_of_join(enum ring_placement placement, node_id count)
{
    struct ring_entry placed = { .kind = RING_ENTRY_PLACEMENT, .placement = (uint8_t)placement,
                                 .replicas = 1 };
    struct ring_entries *o = ring_entries_new();

    cr_assert(ring_entries_merge(o, &placed));
    for (node_id id = 1; id <= count; id++) {
        struct ring_entry op = { .kind = RING_ENTRY_MEMBER, .node = id, .stamp = 7, .proposer = id,
                                 .client_port = 11211, .weight = (uint16_t)(id % 7 + 1),
                                 .state = id == count ? RING_JOINING : RING_UP };

        snprintf(op.host, sizeof op.host, "n%u", (unsigned)id);
        cr_assert(ring_entries_merge(o, &op));
    }
    return o;
}

/* A node that gains few keys has to copy them too, be it a single arc of ketama's ring. */
Test(view, node_that_gains_any_key_knows_it)
{
    enum { NODES = 63, KEYS = 200000 }; /* the last one has the least weight: others gain, too */

    for (enum ring_placement p = RING_NATIVE; p <= RING_KETAMA_OAT; p++) {
        struct ring_entries *o = facts_of_join(p, NODES);
        struct view         *v = view_of(NULL, 0, o);
        bool                 gains[NODES] = { false };

        for (unsigned i = 0; i < KEYS; i++) {
            char         text[16];
            struct slice key = slice_of(text, (size_t)snprintf(text, sizeof text, "key%u", i));
            uint64_t     hash = hash_bytes(key.ptr, key.len);
            uint16_t     to = ring_owner(v->next, key, hash);

            gains[to] = gains[to] || ring_owner(v->ring, key, hash) != to;
        }
        cr_expect(gains[NODES - 1], "the joining node gains keys");
        for (v->self = 0; v->self < NODES; v->self++) {
            cr_expect(view_gains(v) || !gains[v->self], "placement %d, node %u", (int)p,
                      (unsigned)v->self + 1);
        }
        view_free(v);
        ring_entries_free(o);
    }
}

static void
entry_change(struct ring_entries *o, node_id id, enum ring_state state)
{
    struct ring_entry op = *ring_entries_find(o, id);

    op.stamp++;
    op.state = (uint8_t)state;
    cr_assert(ring_entries_merge(o, &op));
}

/* The first node has copied only its keys of the ring with both. With ketama, the keys that it gets
 * in addition lie between points that only that ring has. */
Test(view, node_that_takes_over_before_another_joining_one_knows_that_it_lacks_keys)
{
    enum { FIRST = 1, SECOND = 4 };
    struct view_node member[SECOND];

    for (node_id id = 1; id <= SECOND; id++) {
        member[id - 1] = node(id, PHASE_UP, MEMBER_ALIVE);
    }
    for (enum ring_placement p = RING_NATIVE; p <= RING_KETAMA_OAT; p++) {
        struct ring_entries *o = facts_of_join(p, SECOND);
        struct view         *before, *alone, *both;
        unsigned             lacking = 0;

        entry_change(o, FIRST, RING_JOINING);
        before = view_of(member, SECOND, o);
        entry_change(o, FIRST, RING_UP);
        alone = view_of(member, SECOND, o);
        entry_change(o, SECOND, RING_UP);
        both = view_of(member, SECOND, o);
        for (unsigned i = 0; i < 1000; i++) {
            lacking += acting(alone, i) == alone->self && acting(both, i) != both->self;
        }
        cr_assert(lacking > 0, "placement %d", (int)p);
        cr_expect(eq(int, view_under_replicated(alone, before, true), VIEW_UNCOPIED_PRIMARY),
                  "placement %d", (int)p);
        cr_expect(eq(int, view_under_replicated(both, before, true), VIEW_UNCOPIED_NONE),
                  "placement %d: both take over at once", (int)p);
        view_free(before);
        view_free(alone);
        view_free(both);
        ring_entries_free(o);
    }
}

/* Both owners of some keys have stopped, and are replaced one after the other. */
Test(view, next_primary_of_keys_without_an_owner_knows_that_it_lacks_them)
{
    enum { NODES = 5, STAY = 3 };
    static const node_id id[NODES] = { 1, 2, 3, 4, 5 };
    struct ring_entry placement = { .kind = RING_ENTRY_PLACEMENT, .replicas = 2, .stamp = 7 };
    struct ring_entries *o = facts(id, NODES);
    struct view_node member[NODES];
    unsigned moved = 0;

    cr_assert(ring_entries_merge(o, &placement));
    for (unsigned i = 0; i < NODES; i++) {
        struct ring_entry op = *ring_entries_find(o, id[i]);

        member[i] = node(id[i], PHASE_UP, i < STAY ? MEMBER_ALIVE : MEMBER_LEFT);
        member_level_set(&member[i].info, MEMBER_LEVEL);
        op.stamp++;
        op.zone[0] = "abcac"[i];
        op.state = i < STAY ? RING_UP : i == STAY ? RING_REPLACED : RING_SYNCING;
        cr_assert(ring_entries_merge(o, &op));
    }
    struct view *before = view_of(member, NODES, o);

    entry_change(o, NODES, RING_REPLACED);
    struct view *after = view_of(member, NODES, o);

    before->orphans = after->orphans = view_has_orphans(after);
    for (uint16_t self = 0; self < STAY; self++) {
        bool gets_keys = false;

        before->self = after->self = self;
        for (unsigned i = 0; i < 1000; i++) {
            gets_keys |= acting(after, i) == self && acting(before, i) != self &&
                         acting(before, i) != VIEW_NO_NODE;
        }
        moved += gets_keys && view_under_replicated(after, before, true) == VIEW_UNCOPIED_PRIMARY;
    }
    cr_expect(moved > 0);
    view_free(before);
    view_free(after);
    ring_entries_free(o);
}

/* Before any member is known. */
Test(view, empty_view_has_no_primary)
{
    struct ring_entries *o = ring_entries_new();
    struct view         *v = view_of(NULL, 0, o);

    cr_expect(zero(u16, v->count));
    cr_expect(eq(int, v->placement, RING_NATIVE));
    cr_expect(eq(u16, acting(v, 1), VIEW_NO_NODE));
    view_free(v);
    ring_entries_free(o);
}

/* Follows the views of a node: one letter for the entry of each of three owners. "u": up; "U": up
 * again, with a later stamp; "s": syncing; "!": all comparisons end. True if keys are orphaned. */
static bool
ends_orphaned(const char *steps)
{
    const node_id        in[] = { 10, 20, 30 };
    struct view_node     member = node(1, PHASE_UP, MEMBER_ALIVE);
    struct ring_entries *o = facts(in, 3);
    struct ring_entry    op = { .kind = RING_ENTRY_PLACEMENT, .replicas = 3 };
    struct view         *before, *v;
    bool                 is_orphaned;

    cr_assert(ring_entries_merge(o, &op));
    v = view_of(&member, 1, o);
    for (; *steps != '\0'; steps += strspn(steps, " ")) {
        if (*steps == '!') {
            memset(v->quorum.moved, 0, sizeof v->quorum.moved);
            steps++;
            continue;
        }
        for (unsigned i = 0; i < 3; i++, steps++) {
            op = *ring_entries_find(o, in[i]);
            op.state = *steps == 's' ? RING_SYNCING : RING_UP;
            op.stamp = *steps == 'u' ? 7 : *steps == 's' ? 8 : 9;
            (void)ring_entries_merge(o, &op);
        }
        before = v;
        v = view_of(&member, 1, o);
        v->quorum = before->quorum;
        (void)view_quorum_follow(v, before);
        view_free(before);
    }
    is_orphaned = view_quorum_orphaned_count(v) > 0;
    view_free(v);
    ring_entries_free(o);
    return is_orphaned;
}

/* A node that was paused or cut off gets the entries in any order, and only the last of each. */
Test(view, quorum_keys_are_orphaned_if_the_last_owner_may_have_returned_after_the_others_failed)
{
    static const struct {
        const char *steps, *why;
        bool        is_orphaned;
    } row[] = {
        { "uus sss ssU", "the true order", true },
        { "uus uuU ssU", "the return is seen first", true },
        { "uus ssU", "both are seen at once", true },
        { "uuU ssU", "the resync is missed", true },
        { "ssu ssU", "likewise, and the return is seen last", true },
        { "uus uuU ! ssU", "it has compared with the others", false },
        { "ssu", "it has served all the time", false },
        { "uus uuU suU", "most owners serve", false },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        cr_expect(eq(int, ends_orphaned(row[i].steps), row[i].is_orphaned), "%s", row[i].why);
    }
}
