/*
 * membership_quorum.c - tests when nodes may serve keys at level quorum.
 */
#include "cluster/consensus_impl.h"
#include "cluster/lease.h"
#include "cluster/view_quorum.h"
#include "drive.h"
#include "membership_net.h"
#include "store/store.h"
#include "store/store_replication.h"
#include "types/pools.h"

TestSuite(membership_quorum, .init = setup, .fini = teardown);

static void
quorum_cluster(int count, const char *replicas)
{
    for (int i = 0; i < count; i++) {
        set(i, "replicas", replicas);
        set(i, "write_level", "quorum");
    }
    cluster(count);
}

static const struct view_quorum *
state_of_node(int i)
{
    return &world.node[i].view->quorum;
}

static bool
is_ready(int i)
{
    return state_of_node(i)->is_agreed && !state_of_node(i)->lacks_lease;
}

static void
expect_all_ready(void)
{
    for (int i = 0; i < NODES; i++) {
        cr_expect(world.node[i].control == NULL || is_ready(i), "node %d", i);
        cr_expect(world.node[i].control == NULL ||
                  view_quorum_orphaned_count(world.node[i].view) == 0);
    }
}

Test(membership_quorum, nothing_is_sent_until_a_member_has_quorum_keys)
{
    unsigned idle;

    cluster_with_copies(3);
    world.node[1].packets = 0;
    pass(10 * SEC);
    idle = world.node[1].packets;
    cr_expect(lt(uint, idle, 60), "probes and their answers");
    set(2, "write_level", "quorum");
    world.node[2].wake = world.now;
    pass(250 * MSEC);
    expect_all_ready();
    set(2, "write_level", "one");
    pass(5 * SEC);
    world.node[1].packets = 0;
    pass(10 * SEC);
    cr_expect(lt(uint, world.node[1].packets, 60));
}

Test(membership_quorum, first_lease_may_be_late_without_a_warning)
{
    cluster_with_copies(3);
    partition("aab");
    set(2, "write_level", "quorum");
    world.node[2].wake = world.now;
    pass(700 * MSEC);
    cr_expect(eq(uint, world.node[2].noted[MEMBERSHIP_NO_LEASE], 0));
    pass(700 * MSEC);
    cr_expect(eq(uint, world.node[2].noted[MEMBERSHIP_NO_LEASE], 1));
}

Test(membership_quorum, idle_cluster_keeps_its_epoch)
{
    uint64_t epoch;

    quorum_cluster(6, "3");
    epoch = state_of_node(0)->ring.epoch;
    pass(60 * SEC);
    expect_all_ready();
    for (int i = 0; i < 6; i++) {
        cr_expect(eq(u64, state_of_node(i)->ring.epoch, epoch));
        cr_expect(eq(u64, state_of_node(i)->ring.digest, world.node[i].view->ring_digest));
        cr_expect(eq(uint, world.node[i].noted[MEMBERSHIP_NO_LEASE], 0));
    }
}

/* Without leases both halves of two nodes took themselves for the majority. */
Test(membership_quorum, exactly_one_side_of_any_cut_has_a_lease)
{
    static const char *const cuts[] = { "ab", "abb", "aabb", "ababa", "abbaab", "abbbaa" };

    for (size_t n = 0; n < sizeof cuts / sizeof *cuts; n++) {
        int count = (int)strlen(cuts[n]);

        quorum_cluster(count, "1");
        partition(cuts[n]);
        pass(1200 * MSEC);
        for (int round = 0; round < 2; round++, pass(30 * SEC)) {
            for (int i = 0; i < count; i++) {
                cr_expect(eq(int, state_of_node(i)->lacks_lease == state_of_node(0)->lacks_lease,
                             cuts[n][i] == 'a'), "%s, node %d", cuts[n], i);
            }
        }
        for (int i = 0; count > 2 && i < count; i++) {
            cr_expect(eq(int, world.node[i].view->minority, state_of_node(i)->lacks_lease),
                      "%s, node %d: the side with the lease changes the ring", cuts[n], i);
        }
        partition("");
        pass(30 * SEC);
        expect_all_ready();
        teardown();
        setup();
    }
}

Test(membership_quorum, node_has_all_writes_only_until_it_is_cut_off)
{
    quorum_cluster(3, "3");
    pass(5 * SEC);
    cr_expect(eq(i64, state_of_node(2)->complete_until, INT64_MAX));
    usec_t cut_at = world.now;

    partition("aab");
    pass(10 * SEC);
    cr_expect(eq(i64, state_of_node(0)->complete_until, INT64_MAX));
    cr_expect(lt(i64, cut_at - SEC, state_of_node(2)->complete_until));
    cr_expect(lt(i64, state_of_node(2)->complete_until, cut_at + 2 * SEC));
    partition("");
    pass(30 * SEC);
    cr_expect(eq(i64, state_of_node(2)->complete_until, INT64_MAX));
}

Test(membership_quorum, change_pauses_only_the_keys_of_that_node)
{
    unsigned agreed = 0;

    quorum_cluster(6, "3");
    world.deaf[1] = true; /* the next epoch waits for its lease */
    world.refuses = true;
    stop(5);
    for (int i = 0; i < 5; i++) {
        struct membership_out out;

        membership_evidence(world.node[i].control, id_of(5), EVIDENCE_REFUSED, world.now, &out);
        obey(i, &out);
    }
    partition("abaaaa");
    pass(100 * MSEC);
    cr_assert(not(shown(0, 5)->serving));
    cr_expect(not(state_of_node(0)->is_agreed));
    for (unsigned g = 0; g < CLUSTER_PARTITIONS; g++) {
        agreed += view_quorum_has(state_of_node(0)->agreed, g);
    }
    cr_expect(agreed > CLUSTER_PARTITIONS * 8 / 10 && agreed < CLUSTER_PARTITIONS * 9 / 10,
              "the node was the primary of a sixth: %u", agreed);
    pass(SEC);
    cr_expect(is_ready(0));
}

/* A firewall may refuse connections to a node that still serves. */
Test(membership_quorum, lease_of_a_node_that_refuses_connections_is_waited_for)
{
    quorum_cluster(3, "3");
    world.refuses = true;
    stop(0);
    for (int i = 1; i < 3; i++) {
        struct membership_out out;

        membership_evidence(world.node[i].control, id_of(0), EVIDENCE_REFUSED, world.now, &out);
        obey(i, &out);
    }
    pass(LEASE_TIME / 2);
    cr_expect(state_at(1, 0) == MEMBER_DEAD);
    cr_expect(shown(1, 0)->serving || !is_ready(1));
    pass(LEASE_TIME);
    cr_expect(not(shown(1, 0)->serving));
    cr_expect(is_ready(1) && is_ready(2));
}

Test(membership_quorum, returning_node_waits_while_another_has_records_to_offer)
{
    quorum_cluster(3, "3");
    for (int i = 0; i < 3; i++) {
        stop(i);
    }
    set(0, "join", "somewhere");
    world.node[1].has_disk = world.node[1].offers_late = world.node[1].copies_late = true;
    start_again(1);
    pass(5 * SEC);
    start_again(2);
    start_again(0);
    pass(10 * SEC);
    cr_assert(serving(1));
    cr_expect(not(state_of_node(1)->is_agreed));
    cr_expect(state_of_node(1)->is_overdue, "its commands are refused meanwhile");
    world.node[1].offers_late = world.node[1].copies_late = false;
    pass(2 * SEC);
    expect_all_ready();
}

/* A record stays unverified until all its replicas have it, so until another node's resync ends. */
Test(membership_quorum, records_that_the_primaries_have_seen_hold_up_no_key)
{
    quorum_cluster(3, "3");
    stop(1);
    stop(2);
    world.node[1].offers_late = true;
    start_again(1);
    start_again(2);
    pass(10 * SEC);
    cr_assert(serving(1) && serving(2));
    cr_expect(eq(u64, state_of_node(0)->ring.generation, 2), "most votes were lost");
    expect_all_ready();
}

Test(membership_quorum, returning_node_takes_over_only_when_it_can_serve_quorum_keys)
{
    quorum_cluster(4, "3");
    world.node[0].copies_late = true; /* its comparison after the failover takes long */
    stop(3);
    pass(10 * SEC);
    start_again(3);
    pass(20 * SEC);
    cr_expect(not(serving(3)), "the other nodes can serve its keys meanwhile");
    cr_expect(is_ready(0) && is_ready(1) && is_ready(2));
    world.node[0].copies_late = false;
    pass(2 * SEC);
    cr_expect(serving(3));
    expect_all_ready();
}

Test(membership_quorum, doubt_ends_once_the_keys_at_all_and_quorum_are_compared)
{
    static const struct pools locks = { .levels = 1u << WRITE_LEVEL_QUORUM };

    for (int i = 0; i < 5; i++) {
        set(i, "replicas", "3");
        set(i, "write_levels", "lock:=quorum");
        world.node[i].settings.pools = &locks; /* a node would build them from that */
    }
    cluster(5);
    for (int i = 0; i < 5; i++) {
        world.node[i].is_large = true;
    }
    stop(4);
    pass(10 * SEC);
    consensus_doubt(world.node[0].control->consensus);
    world.node[0].wake = world.now;
    pass(SEC);
    expect_all_ready();
    for (int i = 0; i < 4; i++) {
        cr_expect(eq(int, world.node[i].view->part, VIEW_PART_REST), "node %d still compares", i);
        cr_expect(world.node[i].view->lacks);
    }
    stop(3);
    world.node[0].copies_late = true;
    pass(10 * SEC);
    cr_expect(eq(int, world.node[0].view->part, VIEW_PART_PRIORITY), "it begins with those again");
    cr_expect(not(state_of_node(1)->is_settled));
}

Test(membership_quorum, full_restart_serves_the_keys_before_the_rest_is_compared)
{
    static const struct pools locks = { .levels = 1u << WRITE_LEVEL_QUORUM };

    for (int i = 0; i < 3; i++) {
        set(i, "replicas", "3");
        set(i, "write_levels", "lock:=quorum");
        world.node[i].settings.pools = &locks;
        world.node[i].has_disk = true;
    }
    cluster(3);
    set(0, "join", "somewhere");
    for (int i = 0; i < 3; i++) {
        stop(i);
    }
    for (int i = 0; i < 3; i++) {
        world.node[i].is_large = world.node[i].offers_late = true;
        start_again(i);
    }
    pass(5 * SEC);
    expect_all_ready();
}

/* Two nodes in each of three zones, with three replicas. Then the comparisons take for ever. */
static void
zones_with_a_large_cache(void)
{
    for (int i = 0; i < 6; i++) {
        set(i, "zone", (const char[]){ (char)('a' + i / 2), '\0' });
    }
    quorum_cluster(6, "3");
    pass(5 * SEC);
    for (int i = 0; i < 6; i++) {
        world.node[i].copies_late = true;
    }
}

Test(membership_quorum, lost_zone_stops_no_key_during_the_comparison)
{
    static const usec_t gaps[] = { 0, 50 * MSEC, 10 * SEC };

    for (size_t n = 0; n < sizeof gaps / sizeof *gaps; n++) {
        zones_with_a_large_cache();
        world.refuses = true;
        stop(4);
        pass(gaps[n]);
        stop(5);
        pass(8 * SEC);
        agree(6, 4);
        expect_all_ready();
        cr_expect(eq(int, shown(0, 4)->place, RING_SYNCING), "each key still has a majority");
        cr_expect(eq(int, shown(0, 5)->place, RING_SYNCING));
        teardown();
        setup();
    }
}

Test(membership_quorum, deaths_in_two_zones_are_replaced_at_once)
{
    zones_with_a_large_cache();
    stop(3);
    stop(5);
    pass(15 * SEC);
    expect_all_ready();
    cr_expect(eq(int, shown(0, 3)->place, RING_REPLACED));
    cr_expect(eq(int, shown(0, 5)->place, RING_REPLACED));
}

Test(membership_quorum, lost_nodes_that_return_during_the_copying_take_their_places_back)
{
    for (int i = 0; i < 6; i++) {
        set(i, "rereplicate_after", "1s");
    }
    zones_with_a_large_cache();
    stop(4);
    stop(5);
    pass(10 * SEC);
    cr_assert(eq(int, shown(0, 5)->place, RING_REPLACED));
    start_again(4);
    start_again(5);
    pass(5 * SEC);
    agree(6, 4);
    cr_expect(is_ready(0) && is_ready(1) && is_ready(2) && is_ready(3));
}

Test(membership_quorum, lost_node_is_removed_only_after_its_successor_has_joined)
{
    for (int i = 0; i < 5; i++) {
        set(i, "rereplicate_after", "1s");
    }
    set(4, "replicas", "3");
    set(4, "write_level", "quorum");
    quorum_cluster(4, "3");
    world.node[0].copies_late = true;
    stop(3);
    pass(10 * SEC);
    start_again(4);
    pass(5 * SEC);
    world.node[0].copies_late = false;
    for (int turn = 0; turn < 5000 && !serving(4); turn++) {
        cr_assert(view_find(world.node[0].view, id_of(3)) != VIEW_NO_NODE);
        cr_assert(shown(0, 3)->in_ring || shown(0, 4)->in_ring);
        pass(MSEC);
    }
    pass(2 * SEC);
    agree(4, 4);
}

Test(membership_quorum, ring_stays_while_only_absent_nodes_have_some_keys)
{
    struct membership_out out;

    quorum_cluster(5, "2");
    partition("aaabb");
    pass(120 * SEC);
    cr_expect(is_ready(0));
    cr_expect(eq(uint, places(0), 5));
    cr_expect(eq(uint, world.node[0].noted[MEMBERSHIP_ORPHANED], 1));
    cr_expect(lt(uint, 0, view_quorum_orphaned_count(world.node[0].view)));
    for (int i = 3; i < 5; i++) {
        cr_expect(eq(int, membership_remove_dead(world.node[0].control, id_of(i), world.now, &out),
                     ERR_OK));
        obey(0, &out);
    }
    pass(5 * SEC);
    cr_expect(eq(uint, places(0), 3), "the operator has given them up");
    cr_expect(is_ready(0) && view_quorum_orphaned_count(world.node[0].view) == 0);
}

/* As a joining node it would leave the ring, and its keys would get owners that lack them. */
Test(membership_quorum, replaced_node_that_returns_keeps_its_keys_orphaned_until_it_has_compared)
{
    unsigned orphaned;

    quorum_cluster(5, "2");
    partition("aaabb");
    pass(120 * SEC);
    cr_assert(eq(int, shown(0, 3)->place, RING_REPLACED));
    orphaned = view_quorum_orphaned_count(world.node[0].view);
    world.node[3].copies_late = world.node[4].copies_late = true;
    partition("aaaaa");
    pass(60 * SEC);
    cr_assert(eq(int, state_at(0, 3), MEMBER_ALIVE));
    cr_expect(eq(uint, places(0), 5));
    cr_expect(eq(uint, view_quorum_orphaned_count(world.node[0].view), orphaned));
    world.node[3].copies_late = world.node[4].copies_late = false;
    pass(10 * SEC);
    agree(5, 5);
    expect_all_ready();
}

Test(membership_quorum, drain_waits_for_a_dead_node_that_is_to_get_its_keys)
{
    struct membership_out out;

    quorum_cluster(3, "1");
    partition("aab");
    pass(10 * SEC);
    membership_leave(world.node[0].control, true, world.now, &out);
    obey(0, &out);
    pass(20 * SEC);
    cr_expect(shown(1, 0)->serving);
    partition("");
    pass(20 * SEC);
    cr_expect(membership_has_left(world.node[0].control));
}

Test(membership_quorum, drain_does_not_wait_for_a_node_that_has_drained)
{
    struct membership_out out;

    quorum_cluster(3, "1");
    world.node[0].copies_late = true;
    for (int i = 1; i < 3; i++) {
        membership_leave(world.node[i].control, true, world.now, &out);
        obey(i, &out);
    }
    pass(SEC);
    world.cut[0][2] = world.cut[1][2] = true; /* it misses the end of the copy */
    world.node[0].copies_late = false;
    pass(300 * MSEC);
    cr_assert(shown(0, 1)->in_ring && !shown(0, 1)->serving && shown(0, 2)->serving);
    memset(world.cut, 0, sizeof world.cut);
    pass(5 * SEC);
    cr_expect(membership_has_left(world.node[2].control));
}

/* Node 1 has no data directory, so its votes end with its stop. */
Test(membership_quorum, crash_during_the_restart_of_another_node_leaves_a_majority_of_voters)
{
    for (int crashes = 0; crashes < 4; crashes += 2) {
        quorum_cluster(4, "3");
        set(0, "join", "somewhere");
        stop_cleanly(1, false);
        stop(crashes);
        pass(10 * SEC);
        start(1);
        seeds(1, 0, 4);
        pass(10 * SEC);
        cr_expect(serving(1), "node %d has crashed", crashes);
        expect_all_ready();
        teardown();
        setup();
    }
}

Test(membership_quorum, forgotten_voters_lose_their_votes)
{
    struct membership_out out;

    quorum_cluster(5, "3");
    partition("aabbb");
    pass(30 * SEC);
    cr_assert(state_of_node(0)->lacks_lease);
    for (int i = 2; i < 5; i++) {
        stop(i);
        cr_expect(eq(int, membership_remove_dead(world.node[0].control, id_of(i), world.now, &out),
                     ERR_OK));
        obey(0, &out);
    }
    pass(10 * SEC);
    expect_all_ready();
}

Test(membership_quorum, node_that_started_alone_takes_the_ring_of_the_cluster)
{
    uint64_t founded;

    quorum_cluster(3, "2");
    founded = state_of_node(0)->ring.founded;
    set(3, "write_level", "quorum");
    start(3);
    seeds(3, 3, 4);
    pass(5 * SEC);
    cr_assert(is_ready(3));
    seeds(3, 0, 1);
    pass(15 * SEC);
    expect_all_ready();
    cr_expect(eq(u64, state_of_node(3)->ring.founded, founded));
}

Test(membership_quorum, node_of_another_cluster_is_foreign_until_it_has_offered_its_records)
{
    struct one *n = &world.node[3];

    quorum_cluster(3, "2");
    set(3, "write_level", "quorum");
    n->has_disk = true;
    start(3);
    seeds(3, 3, 4);
    pass(5 * SEC);
    cr_assert(n->view->is_foreign == false && state_of_node(3)->complete_until == INT64_MAX);
    n->offers_late = true;
    seeds(3, 0, 1);
    pass(15 * SEC);
    cr_expect(n->view->is_foreign && !world.node[0].view->is_foreign);
    cr_expect(eq(i64, state_of_node(3)->complete_until, 0), "it has had no write of this cluster");
    stop(3);
    start_again(3);
    pass(15 * SEC);
    cr_expect(n->view->is_foreign, "its data directory remembers that");
    n->offers_late = false;
    pass(5 * SEC);
    cr_expect(n->view->is_foreign == false && state_of_node(3)->complete_until == INT64_MAX);
    n->offers_late = true;
    stop(3);
    start_again(3);
    pass(15 * SEC);
    cr_expect(n->view->is_foreign == false, "it is a member now");
}

Test(membership_quorum, files_of_another_cluster_have_had_no_write_of_a_running_one)
{
    struct one *n = &world.node[3];

    quorum_cluster(3, "2");
    set(3, "write_level", "quorum");
    n->has_disk = true;
    start(3);
    seeds(3, 3, 4);
    pass(100 * SEC);
    stop(3);
    n->offers_late = true;
    start_again(3);
    pass(15 * SEC);
    cr_assert(serving(3));
    cr_expect(n->view->is_foreign == false, "doubts apply to its quorum keys");
    cr_expect(eq(i64, n->view->degraded_at, 1), "... whenever the removal was");
}

/* Otherwise a write that an old primary could not finish would replace later ones. */
Test(membership_quorum, versions_follow_the_fastest_clock_without_any_write)
{
    static struct drive_node with[3];

    for (int i = 0; i < 3; i++) {
        drive_node_init(&with[i], NULL);
        world.node[i].node = with[i].node;
    }
    (void)store_set_step(with[2].node->store, 3 * SEC, world.now);
    quorum_cluster(3, "3");
    pass(60 * SEC);
    for (int i = 0; i < 3; i++) {
        usec_t ahead = store_time_of(store_version_at(with[i].node->store, world.now)) - world.now;

        cr_expect(ahead > 3 * SEC - 50 * MSEC && ahead <= 3 * SEC, "node %d", i);
        cr_expect(lt(i64, world.now, atomic_load(&with[i].node->lease_until)));
        stop(i);
        drive_node_fini(&with[i]);
    }
}

Test(membership_quorum, node_that_only_sends_does_not_delay_the_epoch)
{
    quorum_cluster(3, "3");
    world.cut[0][2] = world.cut[1][2] = true;
    pass(10 * SEC);
    cr_assert(not(shown(0, 2)->serving));
    cr_expect(is_ready(0) && is_ready(1));
}

Test(membership_quorum, node_with_a_stuck_worker_does_not_delay_the_epoch)
{
    quorum_cluster(4, "3");
    world.node[3].is_stuck = true;
    stop(2);
    pass(10 * SEC);
    cr_assert(not(shown(0, 2)->serving));
    cr_expect(is_ready(0) && is_ready(1));
    world.node[3].is_stuck = false;
    pass(2 * SEC);
    expect_all_ready();
}

Test(membership_quorum, second_of_two_nodes_keeps_the_first_in_its_draft_and_gets_no_lease)
{
    set(0, "auto_forget", "5s");
    set(1, "auto_forget", "5s");
    quorum_cluster(2, "1");
    partition("ab");
    pass(120 * SEC);
    cr_expect(eq(uint, places(1), 2));
    cr_expect(is_ready(0));
    cr_expect(state_of_node(1)->lacks_lease);
}

Test(membership_quorum, long_resync_of_one_node_does_not_delay_another)
{
    quorum_cluster(5, "3");
    stop(4);
    world.node[4].copies_late = world.node[4].offers_late = true;
    start_again(4);
    pass(5 * SEC);
    stop(3);
    start_again(3);
    pass(5 * SEC);
    cr_assert(serving(3) && serving(4) == false);
    cr_expect(is_ready(3));
}

static void
news_send(struct vote_ring ring)
{
    struct gossip_codec_header h = { .label = gossip_codec_label("magpie"),
                                     .version = GOSSIP_CODEC_FORMAT,
                                     .from = id_of(1),
                                     .nonce = world.node[1].self.nonce };
    struct vote_message vote = { .kind = VOTE_NEWS, .ring = ring };
    char bytes[GOSSIP_PACKET_MAX];
    size_t len = gossip_codec_write_header(&h, bytes, sizeof bytes);

    len += gossip_codec_write(&(struct gossip_message){ .kind = GOSSIP_VOTE, .vote = &vote },
                              bytes + len, sizeof bytes - len);
    fly(DATAGRAM, 1, 0, slice_of(bytes, len));
}

Test(membership_quorum, ring_with_unknown_voters_is_replaced)
{
    struct vote_ring ring;

    quorum_cluster(3, "3");
    ring = state_of_node(0)->ring;
    ring.voter_count = 1;
    ring.voter[0] = (struct vote_voter){ 7, 7 };
    ring.generation = VOTE_NUMBER_MAX - 1;
    news_send(ring);
    pass(5 * SEC);
    expect_all_ready();
    ring.generation = 5;
    news_send(ring);
    pass(5 * SEC);
    cr_assert(state_of_node(2)->lacks_lease);
    pass(30 * SEC);
    expect_all_ready();
}

/* The dead node leaves the ring before the new owners have copied its keys. */
Test(membership_quorum, keys_are_orphaned_if_an_owner_fails_before_the_new_one_has_copied)
{
    for (int i = 0; i < 4; i++) {
        set(i, "remove_dead_after", "3s");
    }
    quorum_cluster(4, "2");
    world.node[0].copies_late = true;
    stop(3);
    pass(15 * SEC);
    start_again(3);
    pass(SEC);
    cr_assert(eq(uint, places(0), 3));
    cr_assert(eq(uint, view_quorum_orphaned_count(world.node[0].view), 0));
    for (int i = 0; i < 4; i++) {
        set(i, "remove_dead_after", "10m");
    }
    partition("abaa");
    pass(10 * SEC);
    cr_expect(lt(uint, 0, view_quorum_orphaned_count(world.node[0].view)));
}

/* Node 3 is a replica that gets the writes, but the voters do not wait for its offers. */
Test(membership_quorum, keys_wait_for_a_resyncing_owner_if_a_drain_times_out)
{
    struct membership_out out;

    set(0, "drain_timeout", "2s");
    quorum_cluster(4, "2");
    world.node[1].copies_late = world.node[3].copies_late = true;
    partition("aaab");
    pass(10 * SEC);
    partition("");
    pass(10 * SEC);
    cr_assert(shown(1, 3)->in_ring && !shown(1, 3)->serving);
    cr_assert(eq(uint, view_quorum_orphaned_count(world.node[1].view), 0));
    membership_leave(world.node[0].control, true, world.now, &out);
    obey(0, &out);
    pass(10 * SEC);
    cr_assert(membership_has_left(world.node[0].control));
    stop(0);
    world.node[1].copies_late = false;
    pass(5 * SEC);
    cr_expect(view_quorum_orphaned_count(world.node[1].view) > 0);
    world.node[3].copies_late = false;
    pass(5 * SEC);
    expect_all_ready();
}

/* Without the handover, the new primary would wait until all nodes use the ring. */
Test(membership_quorum, handover_counts_although_a_new_view_is_due)
{
    const struct membership *c;
    unsigned agreed = 0;

    quorum_cluster(4, "2");
    set(4, "replicas", "2");
    set(4, "write_level", "quorum");
    start_again(4);
    c = world.node[4].control;
    for (int i = 0; c->barrier->state != BARRIER_TAKES_OVER; i++) {
        cr_assert(lt(int, i, 200000));
        pass(MSEC / 20);
    }
    world.node[4].control->out.view_stale = true;
    for (int i = 0; c->barrier->state != BARRIER_PASSED; i++) {
        cr_assert(lt(int, i, 200000));
        pass(MSEC / 20);
    }
    for (unsigned k = 0; k < CLUSTER_PARTITIONS; k++) {
        agreed += view_quorum_has(state_of_node(4)->agreed, k);
    }
    cr_expect(not(state_of_node(4)->is_agreed));
    cr_expect(eq(uint, agreed, CLUSTER_PARTITIONS));
}

/* It reports the agreed ring, so the voters let the new primaries of its keys serve. */
Test(membership_quorum, view_that_skips_nodes_ends_the_verification)
{
    struct consensus *c;

    quorum_cluster(3, "3");
    c = world.node[0].control->consensus;
    cr_assert(c->status.is_verified);
    cr_assert(zero(int, consensus_set_members(c, c->voter.members, c->status.ring.digest + 1)));
    cr_expect(not(c->status.is_verified));
}

/* The same entries may recur in a new series, while their reporter uses earlier ones. */
Test(membership_quorum, reports_of_another_series_do_not_count)
{
    struct vote_message ask = { .kind = VOTE_ASK, .number = VOTE_NUMBER_MAX - 1 };
    struct vote_ring later;
    struct consensus *c;

    quorum_cluster(3, "3");
    c = world.node[0].control->consensus;
    ask.ring = later = c->status.ring;
    ask.digest = later.digest;
    later.generation++;
    cr_assert(eq(u64, c->voter.peer[1].digest, later.digest));
    consensus_learn(c, &later, world.node[0].control->ops, world.now);
    consensus_receive(c, world.node[1].control->consensus->config.self, &ask, world.now);
    cr_expect(voter_conflicts(&c->voter, 1, later.digest, world.now));
}
