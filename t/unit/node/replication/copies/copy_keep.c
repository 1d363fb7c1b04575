/*
 * copy_keep.c - the limits of a pool follow the keys that a node has in place of lost members.
 */
#include "node/replication/copies/copy_keep.h"
#include "drive.h"
#include "node/core/node_config.h"
#include "settings/pools_file.h"
#include "store/store_pools.h"
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

static struct drive_node self;
static unsigned id_step = 1; /* between the ids of the members */

/* zones has a letter for each node, and this node is the first. Those in upper case are gone.
 * An s is a node of zone a that has announced its restart. */
static void
follow(const char *zones, unsigned replicas, enum member_state gone, bool is_superseded)
{
    struct view_node member[8] = { 0 };
    struct ring_entries *ops = ring_entries_new();

    ring_entries_merge(ops, &(struct ring_entry){ .kind = RING_ENTRY_PLACEMENT,
                                                  .stamp = 1,
                                                  .placement = RING_NATIVE,
                                                  .replicas = (uint8_t)replicas });
    for (unsigned i = 0; zones[i] != '\0'; i++) {
        struct ring_entry op = { .kind = RING_ENTRY_MEMBER,
                                 .node = i * id_step + 1,
                                 .state = RING_UP,
                                 .stamp = 1,
                                 .weight = 1 };

        member[i].info = (struct member_info){ .id = op.node, .weight = 1 };
        member[i].info.zone[0] = op.zone[0] = (char)(zones[i] == 's' ? 'a' : zones[i] | 0x20);
        member[i].state = zones[i] >= 'a' ? MEMBER_ALIVE : gone;
        member[i].info.features = zones[i] == 's' ? cluster_restart_bits(USEC_PER_SEC) : 0;
        if (zones[i] >= 'a') {
            ring_entries_merge(ops, &op);
        }
    }
    struct view *v = view_new(1, 1, member, strlen(zones), ops);

    for (uint16_t i = 0; i < v->count; i++) {
        v->node[i].is_superseded = is_superseded && v->node[i].state == MEMBER_DEAD;
    }
    copy_keep_follow_pools(self.node, v);
    view_free(v);
    ring_entries_free(ops);
}

static void
setup(void)
{
    drive_node_init(&self, (const char *const[]){ "memory_limit=16m", NULL });
    struct settings *draft = node_config_begin(self.node);

    cr_assert(!settings_set_pools(draft, "a prefix=a reserve=20%\nb prefix=b reserve=3m\n", NULL));
    cr_assert(!node_config_commit(self.node, NULL, NULL));
    node_config_end(self.node);
}

static void
teardown(void)
{
    drive_node_fini(&self);
}

TestSuite(copy_keep, .init = setup, .fini = teardown);

static double
reserve_of(const char *key)
{
    unsigned id = pools_id_of(settings_pools(self.node->settings), slice_of(key, 1));

    return (double)store_pool_stats(self.node->store, id).reserve_bytes;
}

Test(copy_keep, reserve_grows_with_the_keys_of_lost_members)
{
    static const struct {
        const char *before, *after;
        unsigned replicas;
        double growth, worst;
        const char *why;
    } rows[] = {
        { "aaa", "aaA", 2, 1.5, 1.5, "one of three" },
        { "aaaaa", "aaaAA", 2, 5. / 3, 1.25, "two of five" },
        { "aaa", "aaA", 3, 1, 1, "it had all keys before" },
        { "aabbcc", "aAbbcc", 3, 2, 2, "the other node of its zone" },
        { "aabbcc", "aabbCC", 3, 1.5, 2, "a zone" },
        { "aaabbb", "aaaBBB", 2, 2, 2, "a site" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        follow(rows[i].before, rows[i].replicas, MEMBER_DEAD, false);
        double share = reserve_of("a");
        double size = reserve_of("b");

        cr_expect_float_eq(share, 0.2 * (16 << 20), 10, "%s", rows[i].why);
        cr_expect_float_eq(self.node->pools.loss_growth, rows[i].worst, 0.1, "%s", rows[i].why);
        follow(rows[i].after, rows[i].replicas, MEMBER_DEAD, false);
        cr_expect_float_eq(reserve_of("a") / share, rows[i].growth, 0.1, "%s", rows[i].why);
        cr_expect_float_eq(reserve_of("b") / size, rows[i].growth, 0.1, "%s", rows[i].why);
    }
}

/* Release 0.4.0 rounds this node's part down, and an upgrade must not change a limit. */
Test(copy_keep, part_of_a_size_is_rounded_down)
{
    const uint64_t size = 3 << 20, all = 2 * (uint64_t)CLUSTER_PARTITIONS;

    for (id_step = 1; id_step < 300; id_step++) {
        follow("aaa", 2, MEMBER_DEAD, false);
        uint64_t own = ((uint64_t)reserve_of("b") * all + size / 2) / size;

        cr_expect_eq((uint64_t)reserve_of("b"),
                     (size - 1) * (own * POOLS_WHOLE / all) / POOLS_WHOLE + 1, "%u", id_step);
    }
}

Test(copy_keep, share_does_not_grow_for_a_drained_or_replaced_member)
{
    follow("aaA", 2, MEMBER_LEFT, false);
    cr_expect_float_eq(reserve_of("a"), 0.2 * (16 << 20), 10);
    cr_expect_float_eq(reserve_of("b"), 1.5 * (1 << 20), 10);
    follow("aaAa", 2, MEMBER_DEAD, true);
    cr_expect_float_eq(reserve_of("a"), 0.2 * (16 << 20), 10);
}

Test(copy_keep, share_grows_for_a_stopped_member_until_as_many_run_again)
{
    static const struct {
        const char *zones;
        double growth;
    } steps[] = { { "aaaa", 1 }, { "aaas", 1 }, { "aaa", 4. / 3 }, { "aas", 4. / 3 },
                  { "aa", 2 },   { "aaaa", 1 }, { "aaa", 1 } };

    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        follow(steps[i].zones, 2, MEMBER_LEFT, false);
        cr_expect_float_eq(reserve_of("a") / (0.2 * (16 << 20)), steps[i].growth, 0.1, "%zu", i);
    }
}
