/* Tests the search for the cluster, the saving of the ring, and the exit of a node. */
#include "cluster/isolation.h"
#include "membership_net.h"

static void
begin(void)
{
    setup();
    for (int i = 0; i < NODES; i++) {
        world.node[i].searches = true;
        set(i, "replicas", "2");
    }
}

TestSuite(membership_search, .init = begin, .fini = teardown);

static bool
is_isolated(int i)
{
    return isolation_holds(world.node[i].view);
}

static void
start_with_seeds(int i, int from, int to)
{
    start(i);
    seeds(i, from, to);
}

static void
cluster_with_files(int count)
{
    for (int i = 0; i < count; i++) {
        set(i, "data_dir", "somewhere");
        world.node[i].has_disk = true;
        start_with_seeds(i, 0, 1);
    }
    pass(10 * SEC);
}

Test(membership_search, nodes_stay_isolated_until_most_of_their_seeds_run)
{
    start_with_seeds(0, 0, 5);
    start_with_seeds(1, 0, 5);
    pass(60 * SEC);
    cr_expect(is_isolated(0) && is_isolated(1));
    start_with_seeds(2, 0, 5);
    pass(3 * SEC);
    cr_expect(not(is_isolated(0) || is_isolated(1) || is_isolated(2)));
}

Test(membership_search, node_without_join_waits_three_seconds_for_calls)
{
    set(0, "join", "");
    set(0, "cluster", "yes");
    start(0);
    pass(3 * SEC);
    cr_expect(is_isolated(0));
    pass(SEC);
    cr_expect(not(is_isolated(0)));
}

Test(membership_search, members_call_their_sole_seed_before_it_takes_itself_for_a_cluster)
{
    cluster(3);
    stop_cleanly(0, false);
    pass(20 * SEC);
    start(0);
    pass(2 * SEC);
    cr_expect(eq(sz, membership_alive(world.node[0].control), 3));
}

Test(membership_search, node_calls_the_members_of_its_last_run_if_its_seed_is_gone)
{
    struct one *n = &world.node[2];

    cluster_with_files(3);
    stop(0);
    stop_cleanly(2, false);
    pass(5 * SEC);
    world.cut[1][2] = true; /* only its own calls can bring it back */
    start_with_seeds(2, 0, 1);
    n->calls[1] = 0;
    pass(2 * SEC);
    cr_expect(ge(uint, n->calls[1], 1));
}

/* The header has a sequence number. */
static bool
saved_ring_is_current(int i)
{
    const struct buf *saved = &world.node[i].saved_ring;
    struct buf now = { 0 };

    cr_assert(membership_write_ring(world.node[i].control, &now));

    bool is_same = now.len == saved->len &&
                   memcmp(now.ptr + GOSSIP_CODEC_HEADER, saved->ptr + GOSSIP_CODEC_HEADER,
                          now.len - GOSSIP_CODEC_HEADER) == 0;

    buf_free(&now);
    return is_same;
}

Test(membership_search, ring_is_saved_when_its_content_changes_and_only_then)
{
    struct membership_out out;

    cluster_with_files(3);
    world.node[2].ring_saves = 0;
    pass(60 * SEC);
    cr_expect(eq(uint, world.node[2].ring_saves, 0));
    cr_expect(saved_ring_is_current(2));
    membership_leave(world.node[2].control, false, world.now, &out);
    obey(2, &out);
    while (!world.node[2].exits) {
        pass(10 * MSEC);
    }
    cr_expect(ge(uint, world.node[2].ring_saves, 1));
    cr_expect(saved_ring_is_current(2));
}

Test(membership_search, only_the_last_live_node_exits_at_once)
{
    struct membership_out out;

    cluster_with_files(2);
    membership_leave(world.node[1].control, true, world.now, &out);
    obey(1, &out);
    while (!membership_has_left(world.node[1].control)) {
        pass(10 * MSEC);
    }
    cr_expect(not(world.node[1].exits), "its last news has to spread");
    pass(SEC);
    cr_expect(world.node[1].exits);
    stop(1);
    membership_leave(world.node[0].control, false, world.now, &out);
    obey(0, &out);
    cr_expect(world.node[0].exits);
}
