/*
 * sync_verdict.c - tests when three connected nodes say that they are in sync.
 */
#include "node/stats/sync_verdict.h"
#include "mesh.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

#define STEP_MS 10

static struct mesh m;
static struct sync_member member[MESH_MAX];

static void
pass(unsigned ms)
{
    for (unsigned i = 0; i < ms / STEP_MS; i++) {
        mesh_wait(&m, STEP_MS * USEC_PER_MSEC);
    }
}

/* Also fills in member[]. */
static bool
is_in_sync(unsigned i)
{
    const struct drive_node *n = &m.node[i];

    return sync_verdict_of(n->node, n->worker->view, n->now, member).is_in_sync;
}

static int
count_in_sync(void)
{
    return is_in_sync(0) + is_in_sync(1) + is_in_sync(2);
}

static void
setup(void)
{
    mesh_init(&m, 3, NULL);
    m.replicas = 3;
    mesh_settle_and_sweep(&m);
    pass(500);
    cr_assert(eq(int, count_in_sync(), 3));
}

static void
teardown(void)
{
    mesh_fini(&m);
}

TestSuite(sync_verdict, .init = setup, .fini = teardown);

Test(sync_verdict, idle_cluster_stays_in_sync)
{
    for (int i = 0; i < 500; i++) {
        pass(STEP_MS);
        cr_assert(eq(int, count_in_sync(), 3));
    }
}

Test(sync_verdict, idle_link_that_is_silent_one_way_is_named_by_a_third_node)
{
    m.mute[0][1] = true;
    pass(1300);
    cr_expect(zero(int, count_in_sync()));
    cr_expect(not(is_in_sync(2)));
    cr_expect(member[0].fault == SYNC_FAULT_SILENT && member[0].peer == mesh_id(1));
}

Test(sync_verdict, no_node_is_in_sync_a_second_after_an_unacknowledged_write)
{
    struct drive d;
    char key[64], line[128];

    pass(2000); /* a younger ring would make the nodes compare: invalidation.h */
    mesh_client(&m, 0, &d);
    mesh_key(&m, 0, "key", 0, key);
    m.held[0][1] = true;
    mesh_say(&m, &d, line, (size_t)sprintf(line, "set %s 0 0 1\r\nv\r\n", key), DRIVE_ALL);
    pass(1000 + STEP_MS);
    cr_expect(zero(int, count_in_sync()));
    cr_expect(not(is_in_sync(0)));
    cr_expect(member[1].lacks_writes && !member[2].lacks_writes);
    m.held[0][1] = false;
    pass(600);
    cr_expect(eq(int, count_in_sync(), 3));
    drive_fini(&d);
}

Test(sync_verdict, proof_of_delivery_stays_before_an_unacknowledged_write)
{
    struct drive d;
    char key[64], line[128];

    pass(2000);
    m.node[2].node->skew.lag = 5 * USEC_PER_SEC;
    pass(500);
    usec_t written = m.node[0].now;

    cr_expect(lt(i64, written - 2 * USEC_PER_SEC, m.node[1].node->delivered_until));
    cr_expect(lt(i64, m.node[2].node->delivered_until, written - 5 * USEC_PER_SEC));
    mesh_client(&m, 0, &d);
    mesh_key(&m, 0, "key", 0, key);
    m.held[0][1] = true;
    mesh_say(&m, &d, line, (size_t)sprintf(line, "set %s 0 0 1\r\nv\r\n", key), DRIVE_ALL);
    pass(4000);
    for (int i = 0; i < 3; i++) {
        cr_expect(lt(i64, m.node[i].node->delivered_until, written), "node %d", i);
    }
    drive_fini(&d);
}

Test(sync_verdict, write_that_is_overdue_soon_after_a_ring_change_needs_a_comparison)
{
    struct drive d;
    char key[64], line[128];

    mesh_client(&m, 0, &d);
    mesh_key(&m, 0, "key", 0, key);
    m.held[0][1] = true;
    mesh_say(&m, &d, line, (size_t)sprintf(line, "set %s 0 0 1\r\nv\r\n", key), DRIVE_ALL);
    pass(1000 + STEP_MS);
    m.held[0][1] = false;
    pass(600);
    cr_expect(zero(int, count_in_sync()));
    cr_expect(atomic_load(&m.node[1].node->gap) == GAP_COMPARE);
    drive_fini(&d);
}

static void
leases_grant(usec_t length)
{
    m.quorum = (struct view_quorum){
        .is_used = true, .has_leases = true, .is_agreed = true, .ring.generation = 1
    };
    for (int i = 0; i < 3; i++) {
        atomic_store(&m.node[i].node->lease_until, m.node[i].now + length);
    }
}

Test(sync_verdict, node_is_not_in_sync_from_the_moment_that_its_lease_ends)
{
    leases_grant(60 * USEC_PER_SEC);
    mesh_settle_and_sweep(&m);
    pass(500);
    atomic_store(&m.node[1].node->lease_until, m.node[1].now + 1);
    cr_expect(is_in_sync(1));
    pass(STEP_MS);
    cr_expect(not(is_in_sync(1)));
}

Test(sync_verdict, no_node_is_in_sync_while_quorum_keys_wait_for_an_absent_owner)
{
    leases_grant(60 * USEC_PER_SEC);
    for (int is_orphaned = 0; is_orphaned < 2; is_orphaned++) {
        m.quorum.orphaned[0] = (uint64_t)is_orphaned;
        mesh_settle_and_sweep(&m);
        pass(500);
        cr_expect(eq(int, count_in_sync(), is_orphaned ? 0 : 3));
    }
}

Test(sync_verdict, gap_on_one_node_counts_on_all)
{
    atomic_store(&m.node[1].node->gap, GAP_MISSED);
    pass(400);
    cr_expect(zero(int, count_in_sync()));
}

Test(sync_verdict, open_circuit_breaker_counts_on_all)
{
    link_failed(peers_at(m.node[0].worker->peers, 1), true, m.node[0].now);
    cr_expect(not(is_in_sync(0)));
    cr_expect(member[1].link == SYNC_FAULT_BREAKER);
    pass(400);
    cr_expect(zero(int, count_in_sync()));
    pass(1500);
    cr_expect(eq(int, count_in_sync(), 3), "pongs close it");
}

Test(sync_verdict, link_works_within_a_second_after_a_long_cut)
{
    m.held[0][1] = m.cut[0][1] = true;
    pass(30000);
    cr_expect(not(is_in_sync(0)));
    cr_expect(member[1].link == SYNC_FAULT_DOWN);
    m.held[0][1] = m.cut[0][1] = false;
    pass(1200);
    cr_expect(eq(int, count_in_sync(), 3));
}
