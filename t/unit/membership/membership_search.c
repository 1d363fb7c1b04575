/* Tests the search for the cluster, the saving of the ring, and the exit of a node. */
#include "cluster/isolation.h"
#include "membership/knowledge/membership_saved.h"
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

static bool
lacks_seeds(int i)
{
    return isolation_lacks_seeds(world.node[i].view);
}

Test(membership_search, nodes_that_have_met_found_a_cluster_but_lack_seeds_until_most_run)
{
    start_with_seeds(0, 0, 5);
    start_with_seeds(1, 0, 5);
    pass(10 * SEC);
    cr_expect(is_isolated(0) && is_isolated(1));
    pass(5 * SEC);
    cr_expect(not(is_isolated(0) || is_isolated(1)));
    start_with_seeds(5, 0, 5);
    pass(2 * SEC);
    cr_expect(not(is_isolated(5)), "a later node does not wait");
    stop_cleanly(5, true);
    pass(60 * SEC);
    cr_expect(lacks_seeds(0) && lacks_seeds(1));
    start_with_seeds(2, 0, 5);
    pass(3 * SEC);
    for (int i = 0; i < 3; i++) {
        cr_expect(not(is_isolated(i) || isolation_searches(world.node[i].view)));
    }
}

Test(membership_search, nodes_of_which_none_is_a_seed_stay_isolated)
{
    start_with_seeds(0, 0, 3);
    start_with_seeds(3, 0, 3);
    start_with_seeds(4, 0, 3);
    pass(3 * SEC);
    stop(0);
    pass(60 * SEC);
    cr_expect(is_isolated(3) && is_isolated(4));
}

Test(membership_search, only_the_first_seed_founds_alone_and_only_if_the_others_refuse)
{
    static const struct {
        const char *why;
        int node;
        unsigned unresolved;
        bool refuses, founds;
    } rows[] = {
        { "the first seed", 0, 0, true, true },
        { "the others are silent", 0, 0, false, false },
        { "a name does not resolve", 0, 1, true, false },
        { "the second seed", 1, 0, true, false },
        { "no seed", 4, 0, true, false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        int n = rows[i].node;

        world.refuses = rows[i].refuses;
        start_with_seeds(n, 0, 3);
        (void)membership_seeds_unresolved(world.node[n].control, rows[i].unresolved);
        pass(3 * SEC);
        cr_expect(is_isolated(n), "%s: a member may still call", rows[i].why);
        pass(rows[i].founds ? 2 * SEC : 60 * SEC);
        cr_expect(is_isolated(n) != rows[i].founds && lacks_seeds(n), "%s", rows[i].why);
        stop(n);
    }
}

Test(membership_search, members_without_a_live_seed_call_the_first_before_it_founds)
{
    world.refuses = true;
    for (int i = 0; i < 5; i++) {
        start_with_seeds(i, 0, 3);
    }
    pass(10 * SEC);
    for (int i = 0; i < 3; i++) {
        stop_cleanly(i, true);
        pass(5 * SEC);
    }
    for (int round = 0; round < 5; round++) {
        pass(41 * SEC);
        start_with_seeds(0, 0, 3);
        pass(2 * SEC);
        cr_expect(eq(sz, membership_alive(world.node[0].control), 3));
        pass(5 * SEC);
        stop_cleanly(0, true);
    }
}

Test(membership_search, lone_node_finds_a_returning_seed_within_two_seconds)
{
    for (int round = 0; round < 5; round++) {
        start_with_seeds(5, 0, 4);
        pass((20 + round) * SEC);
        start_with_seeds(3, 3, 4);
        pass(2 * SEC);
        cr_expect(eq(sz, membership_alive(world.node[5].control), 2));
        stop(3);
        stop(5);
    }
}

/* Removes what 0.4.0 did not save. */
static void
saved_ring_make_old(struct buf *ring)
{
    uint16_t label = gossip_codec_label(world.node[0].settings.cluster.cluster_name);
    struct gossip_codec_reader r;
    struct gossip_message m;
    struct buf old = { 0 };

    cr_assert(gossip_codec_open(&r, slice_of(ring->ptr, ring->len), label) == GOSSIP_CODEC_OK);
    cr_assert(buf_add(&old, ring->ptr, GOSSIP_CODEC_HEADER));
    while (gossip_codec_next(&r, &m) == GOSSIP_CODEC_OK) {
        struct saved_run field = { 0 };

        cr_assert(saved_run_read(&field, &m));
        if (m.kind != GOSSIP_ALIVE && !field.has_disk && field.seeds == 0) {
            cr_assert(gossip_codec_append(&m, &old));
        }
        saved_run_fini(&field);
    }
    buf_free(ring);
    *ring = old;
}

Test(membership_search, saved_ring_of_any_release_counts_also_with_other_seeds)
{
    cluster_with_files(2);
    for (int is_old = 0; is_old < 2; is_old++) {
        stop(0);
        stop(1);
        for (int i = 0; i < 2; i++) {
            if (is_old) {
                saved_ring_make_old(&world.node[i].facts);
            }
            set(i, "join", is_old ? "second" : "first");
            start_with_seeds(i, 0, NODES);
        }
        pass(5 * SEC);
        cr_expect(not(is_isolated(0) || lacks_seeds(0) || lacks_seeds(1)), "old: %d", is_old);
    }
}

Test(membership_search, ring_that_was_founded_without_most_seeds_does_not_count)
{
    for (int run = 0; run < 4; run++) {
        for (int i = 0; i < 2; i++) {
            world.node[i].has_memfile = run == 1;
            world.node[i].has_disk = run > 1;
            set(i, "data_dir", run > 1 ? "somewhere" : "");
            start_with_seeds(i, 0, NODES);
        }
        pass(40 * SEC);
        cr_expect(lacks_seeds(0) && lacks_seeds(1) && !is_isolated(0), "run %d", run);
        for (int i = 0; i < 2; i++) {
            world.node[i].has_memfile = true; /* so that it saves its ring */
            stop(i);
        }
    }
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

Test(membership_search, node_calls_a_member_of_its_last_run_that_its_seed_does_not_know)
{
    struct one *n = &world.node[1];

    cluster_with_files(2);
    stop(0);
    world.node[2].has_disk = true;
    set(2, "data_dir", "somewhere");
    start_with_seeds(2, 1, 2);
    pass(5 * SEC);
    stop(1);
    world.cut[2][0] = world.cut[2][1] = true; /* only their own calls can find it */
    start_with_seeds(0, 0, 1);
    pass(SEC);
    n->calls[2] = 0;
    start_with_seeds(1, 0, 1);
    pass(SEC / 2);
    cr_expect(ge(uint, n->calls[2], 1));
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
