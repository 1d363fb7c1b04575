/*
 * quorum.c - tests that commands at level quorum follow the lease and the agreed ring.
 */
#include "mesh.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

#define NOT_ON_ALL "SERVER_ERROR stored, but not on all nodes that were to have it\r\n"
#define TOO_FEW    "SERVER_ERROR too few nodes that hold the key can be reached\r\n"

static struct mesh m;
static struct drive client;
static char key[64]; /* node 0 is its primary */

static void
lease_set(usec_t time)
{
    for (unsigned i = 0; i < m.count; i++) {
        atomic_store(&m.node[i].node->lease_until, m.node[i].now + time);
    }
}

static void
agree(bool is_agreed)
{
    m.quorum.is_agreed = is_agreed;
    memset(m.quorum.agreed, is_agreed ? 0xff : 0, sizeof m.quorum.agreed);
    mesh_settle(&m);
    mesh_wait(&m, 1);
}

static void
setup(void)
{
    mesh_init(&m, 3, (const char *const[]){ "write_levels=q=quorum", NULL });
    m.replicas = 3;
    m.quorum = (struct view_quorum){ .has_leases = true, .is_used = true, .ring.generation = 1 };
    agree(true);
    lease_set(700 * USEC_PER_MSEC);
    mesh_key(&m, 0, "q", 0, key);
    mesh_client(&m, 0, &client);
}

static void
teardown(void)
{
    drive_fini(&client);
    mesh_fini(&m);
}

TestSuite(quorum, .init = setup, .fini = teardown);

static void
say(const char *command, const char *name, const char *rest)
{
    char line[128];
    int len = snprintf(line, sizeof line, "%s %s%s\r\n", command, name, rest);

    client.got.len = 0;
    mesh_say(&m, &client, line, (size_t)len, DRIVE_ALL);
}

/* True if that is all that the client gets within 100 ms. */
static bool
gets(const char *text)
{
    for (unsigned i = 0; i < 10; i++) {
        mesh_wait(&m, 10 * USEC_PER_MSEC);
    }
    return slice_is(slice_of(client.got.ptr, client.got.len), text);
}

Test(quorum, command_waits_for_a_lease_locally_and_when_forwarded)
{
    for (unsigned through = 0; through < 2; through++) {
        drive_fini(&client);
        mesh_client(&m, through, &client);
        lease_set(0);
        say("set", key, " 0 0 1\r\n1");
        cr_expect(gets(""));
        lease_set(USEC_PER_SEC);
        cr_expect(gets("STORED\r\n"), "through node %u", through);
    }
}

Test(quorum, without_a_majority_only_quorum_keys_are_refused)
{
    char other[64];

    say("set", key, " 0 0 1\r\n1");
    cr_assert(gets("STORED\r\n"));
    lease_set(0);
    m.quorum.lacks_lease = true;
    agree(true);
    say("incr", key, " 1");
    cr_expect(gets(TOO_FEW));
    say("get", key, "");
    cr_expect(gets("END\r\n"), "the value may be stale");
    mesh_key(&m, 0, "plain", 0, other);
    say("set", other, " 0 0 1\r\n1");
    cr_expect(gets("STORED\r\n"));
}

Test(quorum, nodes_that_lack_their_seeds_refuse_quorum_keys)
{
    static const struct {
        enum member_search own, peer;
        const char *reply, *why;
    } row[] = {
        { SEARCH_MINORITY, SEARCH_MAJORITY, TOO_FEW, "too few of its seeds answer" },
        { SEARCH_MAJORITY, SEARCH_MINORITY, TOO_FEW, "its seed has found no cluster" },
        { SEARCH_MAJORITY, SEARCH_MAJORITY, "STORED\r\n", "a new cluster waits for calls" },
        { SEARCH_DONE, SEARCH_MINORITY, "STORED\r\n", "a new node joins the cluster" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct view *v = m.node[0].node->view;

        v->node[v->self].info.search = (uint8_t)row[i].own;
        v->node[(v->self + 1) % v->count].info.search = (uint8_t)row[i].peer;
        say("set", key, " 0 0 1\r\n1");
        cr_expect(gets(row[i].reply), "%s", row[i].why);
    }
}

Test(quorum, command_waits_for_the_epoch_until_it_is_overdue)
{
    agree(false);
    say("set", key, " 0 0 1\r\n1");
    cr_expect(gets(""));
    m.quorum.is_overdue = true;
    agree(false);
    cr_expect(gets(TOO_FEW));
}

/* Leaves the key with two replicas, and breaks the link to the second. Returns that node. */
static unsigned
second_of_two_replicas_crashes(void)
{
    struct slice k = slice_of(key, strlen(key));
    uint16_t replica[VIEW_REPLICAS_MAX];

    m.replicas = 2;
    agree(true);
    lease_set(10 * USEC_PER_SEC);
    say("set", key, " 0 0 1\r\n1");
    cr_assert(gets("STORED\r\n"));
    cr_assert_eq(view_replicas(m.node[0].worker->view, k, store_hash(k), replica), 2);
    unsigned lost = m.node[0].worker->view->node[replica[1]].info.id == mesh_id(1) ? 1 : 2;
    m.cut[0][lost] = true;
    mesh_break(&m, 0, lost);
    return lost;
}

Test(quorum, command_waits_for_the_replacement_of_one_of_two_replicas)
{
    unsigned lost = second_of_two_replicas_crashes();

    say("incr", key, " 1");
    cr_expect(gets(""));
    m.dead[lost] = true;
    m.place[lost] = RING_REPLACED;
    agree(true);
    cr_expect(gets("2\r\n"), "%.*s", (int)client.got.len, client.got.ptr);
}

Test(quorum, command_is_refused_if_no_replacement_comes)
{
    (void)second_of_two_replicas_crashes();
    say("incr", key, " 1");
    cr_expect(gets(""));
    mesh_wait(&m, 900 * USEC_PER_MSEC);
    cr_expect(gets(TOO_FEW));
}

Test(quorum, command_waits_for_the_link_to_a_replica_that_has_just_returned)
{
    unsigned lost = second_of_two_replicas_crashes();
    struct view *v = m.node[0].node->view;

    for (unsigned i = 0; i < 40; i++) {
        mesh_wait(&m, 50 * USEC_PER_MSEC);
    }
    say("incr", key, " 1");
    cr_assert(gets(TOO_FEW));
    v->node[view_find(v, mesh_id(lost))].live_since = m.node[0].now;
    say("incr", key, " 1");
    cr_expect(gets(""), "%.*s", (int)client.got.len, client.got.ptr);
    m.cut[0][lost] = false;
    for (unsigned i = 0; i < 18; i++) {
        mesh_wait(&m, 50 * USEC_PER_MSEC);
    }
    cr_expect(gets("2\r\n"), "%.*s", (int)client.got.len, client.got.ptr);
}

Test(quorum, orphaned_key_is_refused)
{
    memset(m.quorum.orphaned, 0xff, sizeof m.quorum.orphaned);
    agree(true);
    say("add", key, " 0 0 1\r\n1");
    cr_expect(gets(TOO_FEW));
}

static usec_t
clock_after_a_pause(void)
{
    return m.node[0].now + USEC_PER_SEC;
}

static usec_t
step_after_a_suspend(void)
{
    return USEC_PER_SEC;
}

Test(quorum, pause_within_a_loop_iteration_ends_the_lease)
{
    m.node[0].node->facts.clock = clock_after_a_pause;
    say("get", key, "");
    cr_expect(gets(""));
}

Test(quorum, suspended_machine_has_no_lease)
{
    m.node[0].node->facts.clock_step = step_after_a_suspend;
    say("get", key, "");
    cr_expect(gets(""));
}

/* Starts a write, during which node 2 dies. */
static void
write_outlives_a_replica(void)
{
    m.held[0][2] = true;
    say("set", key, " 0 0 1\r\n1");
    m.dead[2] = m.cut[0][2] = true;
    m.place[2] = RING_SYNCING;
    mesh_break(&m, 0, 2);
    agree(false);
    cr_expect(gets(""), "the voters may yet make that replica the primary");
}

Test(quorum, write_without_a_dead_replica_succeeds_with_the_next_epoch)
{
    write_outlives_a_replica();
    agree(true);
    cr_expect(gets("STORED\r\n"));
}

Test(quorum, write_without_a_dead_replica_fails_if_the_primary_missed_an_epoch)
{
    write_outlives_a_replica();
    m.quorum.doubts++;
    agree(true);
    cr_expect(gets(NOT_ON_ALL));
}

Test(quorum, waiting_write_fails_if_the_level_is_no_longer_used)
{
    write_outlives_a_replica();
    m.quorum.is_used = false;
    agree(false);
    cr_expect(gets(NOT_ON_ALL));
}

/* Otherwise the next primary would hand out the same token. */
Test(quorum, read_that_changes_the_item_waits_for_the_replicas)
{
    char want[128];

    for (unsigned through = 0; through < 2; through++) {
        drive_fini(&client);
        mesh_client(&m, through, &client);
        mesh_key(&m, 0, "q", through, key);
        lease_set(USEC_PER_SEC);
        m.held[0][2] = true;
        say("mg", key, " v N30");
        cr_expect(gets(""));
        m.held[0][2] = false;
        cr_expect(gets("VA 0 W\r\n\r\n"));
        m.held[0][2] = true;
        say("gat 99", key, " q");
        cr_expect(gets(""));
        m.held[0][2] = false;
        snprintf(want, sizeof want, "VALUE %s 0 0\r\n\r\nEND\r\n", key);
        cr_expect(gets(want), "through node %u", through);
    }
}

Test(quorum, refused_gets_is_one_error_for_the_whole_line)
{
    char more[80];

    lease_set(0);
    m.quorum.lacks_lease = true;
    agree(true);
    snprintf(more, sizeof more, " %s", key);
    for (unsigned through = 0; through < 2; through++) {
        drive_fini(&client);
        mesh_client(&m, through, &client);
        say("gets", key, more);
        cr_expect(gets("SERVER_ERROR the owner of the key is not reachable\r\n"), "%u", through);
        say("get", key, more);
        cr_expect(gets("END\r\n"), "a plain get misses, through node %u", through);
    }
}

Test(quorum, gat_that_fails_after_it_has_run_is_a_miss_and_keeps_the_link)
{
    say("set", key, " 0 0 1\r\n1");
    cr_assert(gets("STORED\r\n"));
    drive_fini(&client);
    mesh_client(&m, 1, &client);
    lease_set(50 * USEC_PER_MSEC);
    m.held[0][2] = true;
    say("gat 99", key, "");
    m.quorum.lacks_lease = true;
    agree(true);
    cr_assert(gets(""));
    m.held[0][2] = false;
    cr_expect(gets("END\r\n"), "got '%.*s'", (int)client.got.len, client.got.ptr);
    cr_expect(eq(u64, metric_get(&m.node[1].worker->metrics, M_FORWARD_RETRIES), 0));
}
