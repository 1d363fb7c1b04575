/*
 * membership.c - tests joining, placement and takeover on a few nodes connected in memory.
 *
 * SWIM itself is tested in t/unit/cluster/swim.c.
 */
#include "membership_net.h"

TestSuite(membership, .init = setup, .fini = teardown);

/* -- joining ----------------------------------------------------------------------------------- */

/* A cluster begins with one node, which waits for no other. */
Test(membership, first_node_is_up_at_once)
{
    set(0, "join", "");
    start(0);
    cr_expect(eq(int, membership_phase(world.node[0].control), PHASE_UP));
    agree(1, 1);
}

/* A node with seeds asks them first, so that it learns the placement before it proposes one. */
Test(membership, others_wait_for_their_seeds)
{
    start(1);
    pass(900 * MSEC);
    cr_expect(eq(int, membership_phase(world.node[1].control), PHASE_JOINING));
    cr_expect(eq(uint, places(1), 0));
    pass(200 * MSEC);
    cr_expect(eq(int, membership_phase(world.node[1].control), PHASE_UP));
    agree(1, 1);
}

/* ... and does not wait longer than it must. */
Test(membership, node_with_a_live_seed_joins_at_once)
{
    set(0, "join", "");
    start(0);
    start(1);
    seeds(1, 0, 1);
    pass(50 * MSEC);
    cr_expect(eq(int, membership_phase(world.node[1].control), PHASE_UP));
    pass(SEC);
    agree(2, 2);
}

Test(membership, five_nodes_form_a_cluster)
{
    cluster(5);
    agree(5, 5);
    for (int i = 0; i < 5; i++) {
        cr_expect(eq(sz, membership_alive(world.node[i].control), 5));
        cr_expect(eq(i64, metric_get(&world.node[i].metrics, M_CLUSTER_MEMBERS), 5));
        cr_expect(eq(i64, metric_get(&world.node[i].metrics, M_CLUSTER_RING_NODES), 5));
        cr_expect(zero(uint, world.node[i].noted[MEMBERSHIP_MALFORMED_PACKET]));
        cr_expect(zero(uint, world.node[i].noted[MEMBERSHIP_FOREIGN_PACKET]));
    }
}

/* All nodes of a cluster start at the same time. */
Test(membership, nodes_started_together_form_a_cluster)
{
    for (int i = 0; i < 5; i++) {
        start(i);
        seeds(i, 0, 5);
    }
    pass(5 * SEC);
    agree(5, 5);
}

/* Two that were alone become one when the way between them opens. */
Test(membership, two_single_nodes_merge)
{
    world.cut[0][1] = world.cut[1][0] = true;
    for (int i = 0; i < 2; i++) {
        start(i);
        seeds(i, 0, 2);
    }
    pass(5 * SEC);
    cr_expect(eq(uint, places(0), 1));
    cr_expect(eq(uint, places(1), 1));
    world.cut[0][1] = world.cut[1][0] = false;
    pass(20 * SEC);
    agree(2, 2);
}

/* A node of weight 0 owns nothing, but clients may use it. */
Test(membership, weight_and_zone_are_propagated)
{
    set(1, "weight", "0");
    set(1, "zone", "east");
    cluster(2);
    uint16_t k = view_find(world.node[0].view, id_of(1));

    cr_assert(k != VIEW_NO_NODE);
    cr_expect(zero(uint, world.node[0].view->node[k].info.weight));
    cr_expect(eq(str, world.node[0].view->node[k].info.zone, (char *)"east"));
    cr_expect(zero(dbl, ring_share(world.node[0].view->ring, k)));
    agree(2, 2);
}

/* -- placement --------------------------------------------------------------------------------- */

/* The cluster's word counts, and the operator hears of it. */
Test(membership, joining_node_adopts_the_placement)
{
    set(0, "placement", "ketama-weighted");
    cluster(3);
    for (int i = 0; i < 3; i++) {
        cr_expect(eq(int, world.node[i].view->placement, RING_KETAMA_WEIGHTED), "node %d", i);
        cr_expect(eq(uint, world.node[i].noted[MEMBERSHIP_PLACEMENT], i > 0), "node %d", i);
    }
    agree(3, 3);
}

/* A late-comer that could not ask in time must not move every key of a running cluster. */
Test(membership, the_older_placement_wins)
{
    cluster(3);
    set(3, "placement", "ketama-oat");
    for (int i = 0; i < 3; i++) {
        world.cut[i][3] = world.cut[3][i] = true;
    }
    start(3);
    seeds(3, 0, 3);
    pass(3 * SEC);
    cr_expect(eq(int, world.node[3].view->placement, RING_KETAMA_OAT));
    memset(world.cut, 0, sizeof world.cut);
    pass(20 * SEC);
    for (int i = 0; i < 4; i++) {
        cr_expect(eq(int, world.node[i].view->placement, RING_NATIVE), "node %d", i);
    }
    cr_expect(lt(uint, 0, world.node[3].noted[MEMBERSHIP_PLACEMENT]));
    agree(4, 4);
}

/* A joining node learns of old removals, and does not report them as events. */
Test(membership, old_removals_cause_no_event_on_join)
{
    struct membership_out out;

    cluster(4);
    pass(2 * SEC);
    unsigned facts = world.node[0].noted[MEMBERSHIP_RING];

    membership_leave(world.node[3].control, true, world.now, &out);
    obey(3, &out);
    pass(SEC);
    stop(3);
    cr_expect(eq(uint, world.node[0].noted[MEMBERSHIP_RING], facts + 2), "it leaves, and has left");
    start(4);
    seeds(4, 0, 3);
    pass(10 * SEC);
    cr_expect(eq(sz, membership_alive(world.node[4].control), 4));
    cr_expect(eq(uint, membership_view(world.node[4].control)->ring_ops, 6));
    cr_expect(eq(uint, world.node[4].noted[MEMBERSHIP_RING], 7),
              "a placement, three entries, and its own: resyncing, resynced, serving");
}

/* -- traffic, failure reports and takeover ----------------------------------------------------- */

/* Workers are left alone while nothing happens, and so is the wire. */
Test(membership, quiet_when_idle)
{
    unsigned views, packets;
    int64_t bytes;

    cluster(5);
    pass(70 * SEC); /* deletions are kept for a minute after the last join */
    views = world.node[0].views;
    packets = world.node[0].packets;
    bytes = metric_get(&world.node[0].metrics, M_GOSSIP_OUT_BYTES);
    pass(60 * SEC);
    cr_expect(eq(uint, world.node[0].views, views));
    cr_expect(le(uint, world.node[0].packets - packets, 60 * 6));
    cr_expect(le(i64, metric_get(&world.node[0].metrics, M_GOSSIP_OUT_BYTES) - bytes, 60 * 1024));
}

/* What a node says of its ring is not worth a view, however many say it. */
Test(membership, few_views_for_one_newcomer)
{
    unsigned views;

    cluster(5);
    pass(10 * SEC);
    views = world.node[0].views;
    start(5);
    seeds(5, 0, 1);
    pass(20 * SEC);
    agree(6, 6);
    cr_expect(le(uint, world.node[0].views - views, 10),
              "two say that the ring is complete, and the cluster whole");
}

/* The profiles are what they say: a death is known sooner or later. */
Test(membership, profiles)
{
    static const struct { const char *profile; usec_t alive, dead; } row[] = {
        { "lan", SEC, 8 * SEC },
        { "local", SEC / 3, 4 * SEC },
        { "wan", 5 * SEC, 40 * SEC },
    };

    for (size_t k = 0; k < sizeof row / sizeof row[0]; k++) {
        for (int i = 0; i < 3; i++) {
            set(i, "gossip_profile", row[k].profile);
        }
        cluster(3);
        pass(30 * SEC);
        stop(2);
        pass(row[k].alive);
        cr_expect(ne(int, state_at(0, 2), MEMBER_DEAD), "%s", row[k].profile);
        pass(row[k].dead);
        cr_expect(eq(int, state_at(0, 2), MEMBER_DEAD), "%s", row[k].profile);
        teardown();
        setup();
    }
}

/* A data link that is alive speaks for its node; one that is not makes swim ask at once. */
Test(membership, silent_link_triggers_a_failover)
{
    struct membership_out out;

    cluster(3);
    membership_evidence(world.node[0].control, id_of(1), EVIDENCE_HEARD, world.now, &out);
    obey(0, &out);
    stop(2);
    membership_evidence(world.node[0].control, id_of(2), EVIDENCE_SILENT, world.now, &out);
    obey(0, &out);
    pass(1200 * MSEC);
    cr_expect(eq(int, state_at(0, 2), MEMBER_DEAD));
    membership_evidence(world.node[0].control, 424242, EVIDENCE_HEARD, world.now, &out);
    obey(0, &out);
    agree(3, 2);
}

/* The machine of a process that was killed refuses connections: soon all workers know. */
Test(membership, refused_links)
{
    struct membership_out out;

    cluster(4);
    world.refuses = true;
    stop(2);
    membership_evidence(world.node[0].control, id_of(2), EVIDENCE_REFUSED, world.now, &out);
    obey(0, &out);
    pass(8 * MSEC);
    for (int i = 0; i < 4; i++) {
        if (i != 2) {
            cr_expect(eq(int, state_at(i, 2), MEMBER_DEAD), "node %d", i);
        }
    }
    start(2);
    seeds(2, 0, 1);
    pass(SEC);
    agree(4, 4);
}

/* Until node 1 has a view in which node 0 does not serve; node 0 has not confirmed that yet. */
static void
pass_until_deposed(void)
{
    world.lost = GOSSIP_AGREED;
    pass(20 * MSEC);
    world.lost = 0;
}

Test(membership, takeover_waits_for_ack_of_a_stopping_primary)
{
    struct membership_out out;
    uint16_t place;

    cluster_with_copies(3);
    membership_leave(world.node[0].control, false, world.now, &out);
    obey(0, &out);
    pass_until_deposed();
    place = view_find(world.node[1].view, id_of(0));
    cr_assert(eq(int, world.node[1].view->node[place].serving, false));
    cr_assert(world.node[1].view->waits);
    pass(50 * MSEC);
    cr_assert(eq(int, world.node[1].view->waits, false));
}

/* Nodes 1 and 2 cannot talk, but only node 0 can have served the keys that move. */
Test(membership, takeover_waits_only_for_the_former_primary)
{
    struct membership_out out;

    cluster_with_copies(3);
    world.cut[1][2] = world.cut[2][1] = true;
    membership_leave(world.node[0].control, false, world.now, &out);
    obey(0, &out);
    pass_until_deposed();
    cr_expect(world.node[1].view->waits && world.node[1].view->before, "it serves its old keys");
    pass(50 * MSEC);
    cr_expect(serving(1) && serving(2) && acting(1) == 2);
    cr_expect(zero(i64, metric_get(&world.node[1].metrics, M_CLUSTER_DISAGREED)));
}

/* A replaced node is out of the ring. Otherwise a joining node could take its keys from the only
 * node that has them. */
Test(membership, replaced_node_owns_no_keys)
{
    for (int i = 0; i < 4; i++) {
        set(i, "replicas", "2");
        set(i, "replace_after", "10s");
    }
    cluster(4);
    stop(3);
    pass(8 * SEC);
    agree(4, 3);
    pass(10 * SEC);
    agree(3, 3);
    start(3);
    seeds(3, 0, 3);
    pass(5 * SEC);
    agree(4, 4);
}

/* The process that acted is gone, and cannot go on for a moment. */
Test(membership, barrier_does_not_wait_for_a_restarted_node)
{
    uint16_t place;

    cluster_with_copies(3);
    stop(1);
    start(1);
    world.lost = GOSSIP_AGREED; /* so that a barrier would take long */
    seeds(1, 0, 1);
    for (int i = 0; i < 100; i++) {
        pass(MSEC / 10);
        cr_assert(eq(int, world.node[2].view->waits, false));
    }
    place = view_find(world.node[2].view, id_of(1));
    cr_expect(eq(int, world.node[2].view->node[place].serving, false));
}
