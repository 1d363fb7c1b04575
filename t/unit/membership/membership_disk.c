/*
 * membership_disk.c - tests that voters with data directories keep their votes through restarts.
 */
#define NODES 8
#include "membership/agreement/membership_disk.h"
#include "membership/agreement/membership_entries.h"
#include "membership/agreement/membership_votes.h"
#include "membership/knowledge/membership_saved.h"
#include "effort.h"
#include "membership_net.h"

TestSuite(membership_disk, .init = setup, .fini = teardown);

static const struct consensus_status *
status(int i)
{
    return consensus_status(world.node[i].control->consensus);
}

static bool
has_lease(int i)
{
    return status(i)->lease_until > world.now;
}

static void
set_level(const char *level)
{
    for (int i = 0; i < NODES; i++) {
        set(i, "write_level", level);
        world.node[i].wake = world.now;
    }
}

static void
cluster_with_disks(int count, const char *level)
{
    for (int i = 0; i < NODES; i++) {
        set(i, "replicas", "3");
        world.node[i].has_disk = true;
    }
    set_level(level);
    world.refuses = true;
    cluster(count);
    set(0, "join", "somewhere");
}

static void
start_all(int from, int to)
{
    for (int i = from; i < to; i++) {
        start(i);
        seeds(i, 0, NODES);
    }
}

static void
stop_all(int from, int to)
{
    for (int i = from; i < to; i++) {
        stop(i);
    }
}

static void
expect_leases(int from, int to, bool have, uint64_t generation)
{
    for (int i = from; i < to; i++) {
        cr_expect(eq(int, has_lease(i), have), "node %d", i);
        cr_expect(eq(u64, status(i)->ring.generation, generation), "node %d", i);
    }
}

static void
forget(int at, int node)
{
    struct membership_out out;

    cr_assert(zero(int,
                   membership_remove_dead(world.node[at].control, id_of(node), world.now, &out)));
    obey(at, &out);
}

Test(membership_disk, most_voters_restart_during_a_cut_and_keep_the_majority)
{
    cluster_with_disks(5, "quorum");
    partition("aaabb");
    pass(20 * SEC);
    stop_all(1, 3);
    start_all(1, 3);
    pass(10 * SEC);
    expect_leases(0, 3, true, 1);
    expect_leases(3, 5, false, 1);
}

Test(membership_disk, no_series_starts_while_ended_voters_may_restart_behind_a_cut, LONG_ONLY)
{
    cluster_with_disks(NODES, "quorum");
    stop_all(0, 3);
    pass(90 * SEC);
    partition("aaabbbbb");
    start_all(0, 3);
    pass(60 * SEC);
    expect_leases(3, NODES, false, 1);
    partition("");
    pass(60 * SEC);
    agree(NODES, NODES);
    expect_leases(0, NODES, true, 1);
}

Test(membership_disk, forgotten_voters_are_not_awaited, LONG_ONLY)
{
    cluster_with_disks(NODES, "quorum");
    stop_all(0, 3);
    pass(20 * SEC);
    for (int i = 0; i < 3; i++) {
        forget(4, i);
    }
    pass(20 * SEC);
    expect_leases(3, NODES, true, 2);
    start_all(0, 3);
    pass(60 * SEC);
    agree(NODES, NODES);
    expect_leases(0, NODES, true, 2);
}

Test(membership_disk, whole_cluster_goes_on_with_its_series_if_it_has_saved_votes)
{
    static const struct {
        const char *level, *later;
        bool        is_damaged;
        uint64_t    generation;
        const char *why;
    } rows[] = {
        { "quorum", "quorum", false, 1, "the votes are saved" },
        { "quorum", "quorum", true, 2, "they are cut short" },
        { "all", "all", false, 2, "without leases they are not saved" },
        { "quorum", "all", false, 2, "outdated votes are overwritten" },
        { "all", "quorum", false, 1, "saving begins at run time" },
    };

    for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
        cluster_with_disks(3, rows[k].level);
        set_level(rows[k].later);
        pass(5 * SEC);
        stop_all(0, 3);
        for (int i = 0; i < 3; i++) {
            world.node[i].votes.len -= rows[k].is_damaged;
            world.node[i].rejoined = false;
        }
        start_all(0, 3);
        pass(10 * SEC);
        agree(3, 3);
        cr_expect(eq(u64, status(0)->ring.generation, rows[k].generation), "%s", rows[k].why);
        cr_expect(not(world.node[0].rejoined || world.node[2].rejoined), "%s", rows[k].why);
        teardown();
        setup();
    }
}

/* Each of them sees all nodes as stopped before its process ends. */
Test(membership_disk, last_nodes_of_a_shutdown_keep_their_saved_votes)
{
    uint64_t voter_run[3];

    cluster_with_disks(3, "quorum");
    for (int i = 0; i < 3; i++) {
        struct membership_out out;

        voter_run[i] = status(i)->voter_run;
        membership_leave(world.node[i].control, false, world.now, &out);
        obey(i, &out);
        pass(50 * MSEC);
    }
    pass(5 * SEC);
    stop_all(0, 3);
    start_all(0, 3);
    pass(10 * SEC);
    for (int i = 0; i < 3; i++) {
        cr_expect(eq(u64, status(i)->voter_run, voter_run[i]), "node %d", i);
    }
    expect_leases(0, 3, true, 1);
}

/* A node that does not vote saves its votes only with the first ring that it learns of. */
Test(membership_disk, vote_of_another_node_does_not_bring_back_the_ring_of_the_saved_votes)
{
    cluster_with_disks(NODES, "quorum");
    stop(NODES - 1);
    start(NODES - 1);
    struct membership *c = world.node[NODES - 1].control;
    struct membership_rings heard = { .vote = { .kind = VOTE_NEWS, .ring = status(0)->ring },
                                      .voted = ring_entries_new() };

    cr_assert(ring_plan_order(&c->disk->votes.vote.ring, &c->saved->rings.vote.ring) < 0);
    membership_votes_received(c, (struct vote_voter){ .id = id_of(0) }, &heard, world.now);
    ring_entries_free(heard.voted);
    cr_expect(zero(sz, ring_entries_count(c->ops)));
    seeds(NODES - 1, 0, 1);
    pass(10 * SEC);
    cr_expect_not(world.node[NODES - 1].view->restored.has_lost_place);
    agree(NODES, NODES);
}

Test(membership_disk, new_node_skips_the_dead_of_a_minority_that_has_most_voters)
{
    int left = -1;
    unsigned voters = 0;

    cluster_with_disks(NODES - 1, "one");
    struct vote_ring ring = status(0)->ring;

    for (int i = 0; i < NODES - 1; i++) {
        if (ring_plan_voter(&ring, id_of(i)) >= 0 && voters++ < 3) {
            left = i;
        } else {
            stop(i);
        }
    }
    pass(30 * SEC);
    cr_assert(world.node[left].view->minority && status(left)->has_majority);
    start_all(NODES - 1, NODES);
    pass(10 * SEC);
    cr_expect(eq(uint, acting(NODES - 1), acting(left)));
    cr_expect(eq(uint, acting(left), 3));
}

/* Otherwise the removals of the whole shutdown would cast doubt on its records. */
Test(membership_disk, last_node_saves_that_it_had_all_writes_unless_another_one_is_dead)
{
    for (int has_died = 0; has_died < 2; has_died++) {
        cluster_with_disks(2, "all");
        if (has_died) {
            stop(1);
        } else {
            stop_cleanly(1, false);
        }
        pass(20 * SEC);
        stop_cleanly(0, false);
        start(0);
        cr_expect(eq(int, world.node[0].control->saved->run.had_all_until == 0, has_died));
        teardown();
        setup();
    }
}

/* Otherwise it would take back quorum keys that were removed since the failover. */
Test(membership_disk, node_saves_that_it_has_all_writes_again_after_a_failover)
{
    struct buf current = { 0 };

    for (int i = 0; i < 3; i++) {
        set(i, "data_dir", "somewhere");
    }
    cluster_with_disks(3, "quorum");
    stop(2);
    pass(10 * SEC);
    for (int i = 0; i < 2; i++) {
        const struct buf *saved = &world.node[i].saved_ring;

        current.len = 0;
        cr_assert(world.node[i].view->quorum.complete_until == INT64_MAX);
        cr_assert(membership_write_ring(world.node[i].control, &current));
        cr_assert(eq(sz, saved->len, current.len));
        cr_expect(memcmp(saved->ptr + GOSSIP_CODEC_HEADER, current.ptr + GOSSIP_CODEC_HEADER,
                         current.len - GOSSIP_CODEC_HEADER) == 0, "node %d", i);
    }
    buf_free(&current);
}

Test(membership_disk, failover_waits_for_a_hanging_disk_only_briefly)
{
    cluster_with_disks(3, "quorum");
    world.node[1].disk_hangs = true;
    stop(2);
    for (int i = 0; state_at(0, 2) != MEMBER_DEAD; i++) {
        cr_assert(lt(int, i, 1000));
        pass(10 * MSEC);
    }
    pass(CONSENSUS_SAVE_WAIT / 2);
    cr_expect(eq(uint, acting(0), 3), "the vote waits for the disk");
    pass(CONSENSUS_SAVE_WAIT);
    cr_expect(eq(uint, acting(0), 2));
    pass(5 * SEC);
    expect_leases(0, 2, true, 1);
    cr_expect(eq(uint, world.node[1].noted[MEMBERSHIP_SLOW_DISK], 1));
    cr_expect(zero(uint, world.node[0].noted[MEMBERSHIP_SLOW_DISK]));
}

Test(membership_disk, second_of_two_nodes_restarts_behind_a_long_cut_and_gets_no_lease)
{
    for (int i = 0; i < 2; i++) {
        set(i, "remove_dead_after", "5s");
        world.node[i].has_disk = true;
    }
    set_level("quorum");
    cluster(2);
    partition("ab");
    pass(120 * SEC);
    stop(1);
    start_all(1, 2);
    pass(90 * SEC);
    expect_leases(0, 1, true, 1);
    expect_leases(1, 2, false, 1);
}

Test(membership_disk, forget_outlasts_the_loss_of_its_draft)
{
    cluster_with_disks(3, "quorum");
    stop_all(1, 3);
    pass(60 * SEC);
    forget(0, 1);
    pass(SEC);
    cr_assert(eq(int, shown(0, 1)->place, RING_REPLACED));
    /* As the draft of a node that has just started. */
    membership_entries_replace(world.node[0].control, ring_entries_copy(status(0)->entries, NULL),
                               world.now);
    forget(0, 2);
    pass(10 * SEC);
    expect_leases(0, 1, true, 2);
}

Test(membership_disk, votes_are_not_resumed_after_a_run_of_the_old_release)
{
    uint64_t voter_run;

    cluster_with_disks(3, "quorum");
    voter_run = status(0)->voter_run;
    for (int is_old = 1; is_old >= 0; is_old--) {
        stop_all(0, 3);
        for (int i = 0; i < 3; i++) {
            world.node[i].is_old = is_old;
        }
        start_all(0, 3);
        pass(20 * SEC);
    }
    agree(3, 3);
    cr_expect(ne(u64, status(0)->voter_run, voter_run));
    cr_expect(has_lease(0) && has_lease(1) && has_lease(2));
}

Test(membership_disk, node_with_votes_of_a_former_cluster_joins_an_established_one)
{
    cluster_with_disks(5, "quorum");
    stop_all(0, 5);
    for (int i = 0; i < 2; i++) {
        world.node[i].facts.len = world.node[i].votes.len = 0;
        set(i, "replicas", "2");
    }
    start_all(0, 2);
    pass(1000 * SEC);
    start_all(2, 3);
    pass(30 * SEC);
    agree(3, 3);
    cr_expect(eq(uint, world.node[2].view->replicas, 2));
    expect_leases(0, 3, true, 1);
}

Test(membership_disk, node_missing_after_an_outage_is_dead_since_then)
{
    usec_t started_at;

    cluster_with_disks(3, "quorum");
    stop_all(0, 3);
    started_at = world.now;
    start_all(1, 3);
    pass(35 * SEC);
    cr_expect(ge(i64, shown(1, 0)->since, started_at));
    expect_leases(1, 3, true, 1);
}
