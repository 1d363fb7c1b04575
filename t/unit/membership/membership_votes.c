/*
 * membership_votes.c - tests that nodes follow one agreed ring: requests, drafts and new series.
 */
#include "membership/agreement/membership_request.h"
#include "membership_net.h"

TestSuite(membership_votes, .init = setup, .fini = teardown);

static const struct vote_ring *
ring_of(int i)
{
    return &world.node[i].view->quorum.ring;
}

static uint64_t
draft_of(int i)
{
    return world.node[i].control->ring->draft;
}

/* Checks that all running nodes serve by the agreed ring, and by no draft. */
static void
expect_one_ring(unsigned count)
{
    const struct vote_ring *first = NULL;

    agree(count, count);
    for (int i = 0; i < NODES; i++) {
        if (world.node[i].control) {
            first = first ? first : ring_of(i);
            cr_expect(zero(int, ring_plan_order(ring_of(i), first)), "node %d", i);
            cr_expect(eq(u64, ring_of(i)->digest, world.node[i].view->ring_digest), "node %d", i);
            cr_expect(serving(i), "node %d", i);
        }
    }
}

static void
leave(int i, bool for_good)
{
    struct membership_out out;

    membership_leave(world.node[i].control, for_good, world.now, &out);
    obey(i, &out);
}

Test(membership_votes, idle_cluster_sends_no_vote_and_no_fact)
{
    uint64_t epoch;

    world.lost = GOSSIP_RING;
    cluster_with_copies(6);
    expect_one_ring(6);
    cr_expect(eq(uint, ring_of(0)->voter_count, VOTERS_MAX));
    epoch = ring_of(0)->epoch;
    for (int i = 0; i < 60000; i++) {
        pass(MSEC / 3);
        for (const struct flight *f = world.flights; f; f = f->next) {
            cr_assert(f->kind != DATAGRAM ||
                      !has_message(slice_of(f->bytes.ptr, f->bytes.len), GOSSIP_VOTE));
        }
    }
    cr_expect(eq(u64, ring_of(5)->epoch, epoch));
}

Test(membership_votes, entry_changes_only_with_the_votes)
{
    cluster_with_copies(3);
    world.lost = GOSSIP_VOTE;
    leave(2, false);
    pass(2 * SEC);
    cr_expect(view_is_serving(world.node[2].view) && !membership_has_left(world.node[2].control));
    agree(3, 3);
    world.lost = 0;
    pass(500 * MSEC);
    cr_expect(membership_has_left(world.node[2].control));
    agree(3, 2);
}

Test(membership_votes, node_that_missed_epochs_fetches_the_ring)
{
    cluster_with_copies(4);
    world.deaf[3] = true;
    stop(2);
    start_again(2);
    for (int i = 0; i < 100 && ring_of(3)->epoch == ring_of(0)->epoch; i++) {
        pass(20 * MSEC);
    }
    cr_assert(lt(u64, ring_of(3)->epoch, ring_of(0)->epoch));
    world.deaf[3] = false;
    pass(2 * SEC);
    expect_one_ring(4);
}

Test(membership_votes, node_that_missed_the_end_of_a_join_asks_the_member)
{
    cluster_with_copies(5);
    start_again(5);
    for (int i = 0; i < 50000 && !view_is_serving(world.node[5].view); i++) {
        pass(MSEC / 10);
    }
    world.lost = GOSSIP_ALIVE;
    pass(6500 * MSEC);
    for (int i = 0; i < 5; i++) {
        cr_expect(eq(int, shown(i, 5)->info.phase, PHASE_UP), "node %d", i);
    }
}

Test(membership_votes, deaf_first_voter_delays_a_change_by_one_rank)
{
    cluster_with_copies(5);
    for (int i = 1; i < 5; i++) {
        world.cut[i][0] = true;
    }
    world.node[3].copies_late = true; /* so the drain does not end */
    leave(4, true);
    pass(60 * MSEC);
    cr_expect(eq(int, shown(1, 4)->place, RING_LEAVING));
}

Test(membership_votes, slow_links_only_delay_a_decision)
{
    cluster_with_copies(5);
    world.delay = 250 * MSEC;
    world.node[3].copies_late = true; /* so the drain does not end */
    leave(4, true);
    pass(3 * SEC);
    cr_expect(eq(int, shown(1, 4)->place, RING_LEAVING));
}

/* The node has decided by a ring in which it was up. */
Test(membership_votes, request_based_on_an_earlier_ring_is_dropped)
{
    struct ring_entry up;
    struct ring_changes changes = { .count = 0 };
    struct vote_message late = { .kind = VOTE_REQUEST, .changes = &changes };

    cluster_with_copies(3);
    late.ring = *ring_of(0);
    up = *membership_self_entry(world.node[2].control);
    up.stamp = world.now + 60 * SEC;
    cr_assert(ring_changes_add(&changes, &up));
    stop(2);
    pass(10 * SEC);
    cr_assert(not(shown(0, 2)->serving));
    world.node[0].noted[MEMBERSHIP_RING] = 0;
    consensus_receive(world.node[0].control->consensus,
                      (struct vote_voter){ id_of(0), world.node[0].self.nonce }, &late, world.now);
    world.node[0].wake = world.now;
    pass(SEC);
    cr_expect(zero(uint, world.node[0].noted[MEMBERSHIP_RING]));
}

Test(membership_votes, request_that_changes_nothing_starts_no_epoch)
{
    struct ring_changes changes = { .count = 0 };
    struct vote_message same = { .kind = VOTE_REQUEST, .changes = &changes };

    cluster(2);
    same.ring = *ring_of(0);
    cr_assert(ring_changes_add(&changes, membership_self_entry(world.node[1].control)));
    consensus_receive(world.node[0].control->consensus,
                      (struct vote_voter){ id_of(1), world.node[1].self.nonce }, &same, world.now);
    world.node[0].wake = world.now;
    pass(SEC);
    cr_expect(eq(u64, ring_of(0)->epoch, same.ring.epoch));
}

Test(membership_votes, largest_vote_fits_one_datagram)
{
    struct vote_ring ring = { .generation = 1, .voter_count = VOTERS_MAX };
    struct gossip_message vote = { .kind = GOSSIP_VOTE,
                                   .vote = &(struct vote_message){ .ring = ring, .value = ring } };
    struct gossip_message change = { .kind = GOSSIP_VOTED };

    memset(change.op.host, 'h', CLUSTER_HOST_MAX);
    memset(change.op.zone, 'z', CLUSTER_ZONE_MAX);
    cr_expect(le(sz, gossip_size(&vote) + RING_CHANGES_MAX * gossip_size(&change),
                 GOSSIP_PACKET_MAX - GOSSIP_OVERHEAD));
}

Test(membership_votes, more_changes_than_fit_one_epoch_take_several)
{
    struct membership *c;
    uint64_t epoch;

    cluster(2);
    c = world.node[1].control;
    epoch = ring_of(0)->epoch;
    for (node_id id = 1; id <= 3 * RING_CHANGES_MAX; id++) {
        struct ring_entry op = { .kind = RING_ENTRY_MEMBER, .node = id, .state = RING_JOINING };

        membership_request_entry(c, op, world.now);
        if (id % RING_CHANGES_MAX == 0) {
            world.node[1].wake = world.now;
            pass(20 * MSEC);
        }
    }
    cr_assert(eq(u64, ring_of(0)->epoch, epoch + 3));
    cr_assert(eq(uint, world.node[0].view->count, 2 + 3 * RING_CHANGES_MAX));
    pass(10 * SEC); /* no such node exists, so all are removed at once */
    cr_expect(eq(uint, world.node[0].view->count, 2));
    cr_expect(ge(u64, ring_of(0)->epoch, epoch + 6));
}

Test(membership_votes, keys_that_lose_all_owners_go_to_their_next_owner_in_one_epoch)
{
    cluster_with_copies(5);
    stop(3);
    pass(10 * SEC);
    stop(4);
    for (int i = 0; i < 20000; i++) {
        pass(MSEC / 2);
        cr_assert(shown(0, 4)->serving || !shown(0, 4)->in_next, "no fallback node serves them");
    }
    agree(3, 3);
}

Test(membership_votes, only_replica_that_restarts_while_it_joins_copies_again)
{
    cluster(2);
    world.node[2].copies_late = true;
    start_again(2);
    pass(SEC);
    stop(2);
    start_again(2);
    pass(SEC);
    cr_expect(eq(int, shown(0, 2)->place, RING_JOINING));
}

/* -- drafts ------------------------------------------------------------------------------------ */

Test(membership_votes, minority_changes_only_a_draft_which_the_heal_discards)
{
    struct vote_ring before;

    cluster_with_copies(5);
    before = *ring_of(0);
    partition("aabbb");
    pass(20 * SEC);
    stop(1);
    start_again(1);
    pass(20 * SEC);
    cr_expect(serving(0) && serving(1));
    cr_expect(draft_of(0) != 0 && draft_of(1) == draft_of(0));
    cr_expect(zero(int, ring_plan_order(ring_of(0), &before)));
    cr_expect(draft_of(2) == 0 && ring_plan_is_same_series(ring_of(2), &before));
    partition("");
    pass(20 * SEC);
    expect_one_ring(5);
    cr_expect(ring_plan_is_same_series(ring_of(0), &before));
    cr_expect(not(world.node[2].rejoined || world.node[3].rejoined || world.node[4].rejoined));
}

Test(membership_votes, draft_is_discarded_even_if_no_side_had_the_voters)
{
    cluster_with_copies(5);
    partition("aabbc");
    pass(20 * SEC);
    stop(1);
    start_again(1);
    pass(20 * SEC);
    cr_assert(draft_of(0) != 0);
    world.node[0].compared = false;
    partition("");
    pass(20 * SEC);
    expect_one_ring(5);
    cr_expect(world.node[0].compared);
}

/* -- series ------------------------------------------------------------------------------------ */

Test(membership_votes, either_of_two_nodes_goes_on_alone)
{
    for (int lost = 0; lost < 2; lost++) {
        cluster_with_copies(2);
        stop(lost);
        pass(10 * SEC);
        cr_expect(serving(1 - lost) && acting(1 - lost) == 1 && draft_of(1 - lost) == 0);
        cr_expect(eq(u64, ring_of(1 - lost)->generation, lost == 0 ? 2 : 1));
        start_again(lost);
        pass(5 * SEC);
        expect_one_ring(2);
        teardown();
        setup();
    }
}

Test(membership_votes, lone_node_of_a_later_generation_joins_the_ring_that_has_grown)
{
    cluster_with_copies(2);
    partition("abaa");
    pass(10 * SEC);
    cr_assert(lt(u64, ring_of(0)->generation, ring_of(1)->generation));
    for (int i = 2; i < 4; i++) {
        start(i);
        seeds(i, 0, 1);
    }
    pass(90 * SEC);
    cr_assert(serving(2) && serving(3));
    world.node[2].rejoined = false;
    partition("");
    pass(60 * SEC);
    expect_one_ring(4);
    cr_expect(world.node[1].rejoined && !world.node[2].rejoined && !world.node[0].rejoined);
}

Test(membership_votes, stop_that_has_waited_for_a_resync_ends_without_the_votes)
{
    set(0, "write_level", "quorum");
    set(1, "drain_timeout", "5s");
    cluster_with_copies(3);
    stop(2);
    world.node[2].copies_late = true;
    start_again(2);
    pass(2 * SEC);
    world.lost = GOSSIP_VOTE;
    leave(1, false);
    pass(4 * SEC);
    cr_assert(not(membership_has_left(world.node[1].control)));
    pass(14 * SEC);
    cr_expect(membership_has_left(world.node[1].control));
}

Test(membership_votes, restart_of_all_nodes_continues_the_saved_cluster)
{
    struct vote_ring before;

    for (int i = 0; i < 3; i++) {
        world.node[i].has_disk = true;
    }
    cluster_with_copies(3);
    set(0, "join", "somewhere");
    before = *ring_of(0);
    for (int i = 0; i < 3; i++) {
        stop(i);
    }
    for (int i = 0; i < 3; i++) {
        start_again(i);
    }
    pass(2 * SEC);
    expect_one_ring(3);
    cr_expect(ring_of(2)->cluster == before.cluster && ring_of(2)->generation == 2);
    cr_expect(not(world.node[0].rejoined || world.node[1].rejoined || world.node[2].rejoined));
}

/* Otherwise one node would take all keys, and evict most of them. */
Test(membership_votes, older_single_node_joins_the_larger_cluster)
{
    uint64_t cluster_id;

    start(3);
    pass(5 * SEC);
    cluster_with_copies(3);
    cluster_id = ring_of(0)->cluster;
    cr_assert(lt(u64, ring_of(3)->cluster, cluster_id));
    seeds(3, 0, 1);
    pass(15 * SEC);
    expect_one_ring(4);
    cr_expect(eq(u64, ring_of(3)->cluster, cluster_id));
    cr_expect(eq(uint, world.node[3].view->replicas, 2));
    cr_expect(world.node[3].rejoined && !world.node[0].rejoined);
}

Test(membership_votes, nodes_that_start_together_found_one_cluster)
{
    for (int i = 0; i < NODES; i++) {
        start(i);
    }
    for (int i = 0; i < NODES; i++) {
        seeds(i, 0, NODES);
    }
    pass(SEC);
    expect_one_ring(NODES);
    cr_expect(eq(u64, ring_of(0)->generation, 1));
}

/* In a large cluster, the ring can name a new node seconds before gossip does. */
Test(membership_votes, only_voters_take_an_unknown_node_of_the_ring_for_dead)
{
    const struct ring_entry unknown = { .kind = RING_ENTRY_MEMBER, .node = id_of(NODES) };

    cluster_with_copies(VOTERS_MAX + 1);
    cr_assert(eq(int, ring_of(0)->voter_count, VOTERS_MAX));
    for (int i = 0; i <= VOTERS_MAX; i++) {
        struct membership *c = world.node[i].control;
        bool is_voter = ring_plan_voter(ring_of(i), id_of(i)) >= 0;

        (void)membership_dead_since(c, &unknown, world.now);
        cr_expect(eq(i64, membership_dead_since(c, &unknown, world.now + 5 * SEC),
                     is_voter ? world.now : INT64_MAX));
    }
}

Test(membership_votes, forget_in_a_minority_ends_with_its_draft)
{
    struct membership_out out;

    cluster_with_copies(5);
    partition("aaabb");
    pass(60 * SEC);
    cr_assert(zero(int, membership_remove_dead(world.node[3].control, id_of(1), world.now, &out)));
    obey(3, &out);
    pass(5 * SEC);
    cr_assert(ne(u64, draft_of(3), 0));
    partition("");
    pass(30 * SEC);
    expect_one_ring(5);
    cr_expect(not(world.node[1].rejoined), "it has never lost its place");
}
