/*
 * membership_identity.c - tests that clusters stay apart when an address changes hands, and that
 * the nodes of one cluster find each other again.
 *
 * A node's id follows from its address here, so a stranger has the id of the member before it.
 */
#define NODES 7
#include "effort.h"
#include "membership_net.h"

TestSuite(membership_identity, .init = setup, .fini = teardown);

/* Starts the nodes from..to-1, with all of them as seeds. */
static void
cluster_at(int from, int to)
{
    for (int i = from; i < to; i++) {
        start(i);
        seeds(i, from, to);
    }
    pass(5 * SEC);
}

static void
join(int i, int other)
{
    struct addr addr = addr_of(other);
    struct membership_out out;

    membership_join(world.node[i].control, &addr, 1, world.now, &out);
    obey(i, &out);
}

/* Returns the nodes that node i takes for alive, such as "013". */
static char *
members_of(int i)
{
    static char text[NODES + 1];
    size_t len = 0;

    for (int k = 0; k < NODES; k++) {
        if (state_at(i, k) < MEMBER_DEAD) {
            text[len++] = (char)('0' + k);
        }
    }
    text[len] = '\0';
    return text;
}

/* Checks that these nodes have each other as their only live members. */
static void
expect_cluster(const char *nodes, const char *why)
{
    for (const char *n = nodes; *n != '\0'; n++) {
        cr_expect(zero(int, strcmp(members_of(*n - '0'), nodes)), "%s: node %c has %s, not %s", why,
                  *n, members_of(*n - '0'), nodes);
    }
}

static void
start_without_join(int i)
{
    set(i, "join", "");
    set(i, "cluster", "yes");
    start(i);
}

/* -- strangers --------------------------------------------------------------------------------- */

/* Node 2 of the cluster 0 to 2 becomes a node of the cluster 3 to 5. */
Test(membership_identity, stranger_at_a_members_address_is_refused, LONG_ONLY)
{
    static const struct {
        usec_t gap;
        bool is_seed, has_disk, is_late, is_deaf;
        const char *why;
    } rows[] = {
        { 90 * SEC, false, false, false, false, "the member is dead" },
        { 0, false, false, false, false, "the member still counts as alive" },
        { 90 * SEC, true, false, false, false, "the address is a seed" },
        { 0, true, false, false, false, "the address is the seed of a live member" },
        { 0, true, false, true, false, "the stranger has not reached its own seeds yet" },
        { 0, true, true, false, false, "the stranger has the member's data directory" },
        { 0, true, false, false, true, "no datagram arrives" },
    };

    for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
        world.node[2].has_disk = rows[k].has_disk;
        for (int i = 0; i < NODES; i++) {
            world.deaf[i] = rows[k].is_deaf;
        }
        for (int i = 0; i < 3; i++) {
            start(i);
            seeds(i, 0, rows[k].is_seed ? 3 : 2);
        }
        cluster_at(3, 6);
        pass(40 * SEC);
        stop(2);
        pass(rows[k].gap);
        partition(rows[k].is_late ? "aaabbb" : "");
        start(2);
        seeds(2, 3, 6);
        pass(40 * SEC);
        partition("");
        pass(120 * SEC);
        expect_cluster("01", rows[k].why);
        expect_cluster("2345", rows[k].why);
        cr_expect(lt(uint, 0, world.node[0].noted[MEMBERSHIP_STRANGER]), "%s", rows[k].why);
        cr_expect(le(uint, world.node[2].noted[MEMBERSHIP_STRANGER], 17), "once in 10 s");
        teardown();
        setup();
    }
}

Test(membership_identity, stranger_without_join_stays_alone)
{
    cluster_at(0, 3);
    stop(2);
    start_without_join(2);
    pass(120 * SEC);
    expect_cluster("01", "the member had seeds");
    expect_cluster("2", "the member had seeds");
}

/* Node 0 is the first node and the seed of the cluster 0 to 2. It becomes a node of another. */
Test(membership_identity, stranger_at_the_address_of_a_first_node_without_join_is_refused)
{
    static const struct {
        bool has_join, has_disk;
        const char *nodes, *why;
    } rows[] = {
        { false, true, "0", "it has the data directory of another cluster" },
        { false, false, "034", "the other cluster has taken it in" },
        { true, false, "034", "it is one of its own seeds" },
    };

    for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
        cluster(3);
        stop(0);
        partition("baabb");
        world.node[0].has_disk = rows[k].has_disk;
        if (rows[k].has_disk) {
            start(0);
            pass(SEC);
            stop(0);
        } else {
            cluster_at(3, 5);
        }
        set(0, "join", rows[k].has_join ? "somewhere" : "");
        start(0);
        if (rows[k].has_join) {
            struct addr addr[] = { addr_of(0), addr_of(3) };
            struct membership_out out;

            partition("aaabb"); /* it reaches its own cluster last */
            membership_seeds(world.node[0].control, addr, 2, world.now, &out);
            obey(0, &out);
        } else if (!rows[k].has_disk) {
            join(3, 0);
        }
        pass(60 * SEC);
        partition("");
        pass(120 * SEC);
        expect_cluster("12", rows[k].why);
        expect_cluster(rows[k].nodes, rows[k].why);
        teardown();
        setup();
    }
}

Test(membership_identity, cluster_at_the_addresses_of_dead_members_stays_apart)
{
    cluster_at(0, 5);
    stop(3);
    stop(4);
    cluster_at(3, 5);
    pass(120 * SEC);
    expect_cluster("012", "its seeds differ");
    expect_cluster("34", "its seeds differ");
}

Test(membership_identity, stranger_ends_the_member_without_a_timeout)
{
    struct membership_out out;

    cluster_at(0, 3);
    cluster_at(3, 6);
    stop(2);
    start(2);
    seeds(2, 3, 6);
    membership_evidence(world.node[0].control, id_of(2), EVIDENCE_DIFFERS, world.now, &out);
    obey(0, &out);
    pass(100 * MSEC);
    expect_cluster("01", "two nodes were refused");
}

Test(membership_identity, cluster_of_an_older_release_is_refused)
{
    struct addr old = addr_of(0);

    cluster_of_old_nodes(3);
    cluster_at(3, 6);
    stop(2);
    world.node[2].is_old = false;
    start(2);
    seeds(2, 3, 6);
    pass(120 * SEC);
    expect_cluster("2345", "it has no member of that release");
    cr_expect(
        not(membership_admits(world.node[2].control, id_of(0), world.node[0].self.nonce, &old)));
}

/* -- members ----------------------------------------------------------------------------------- */

Test(membership_identity, first_node_without_join_or_data_returns_as_a_seed)
{
    cluster(3);
    stop(0);
    start(0);
    start(3); /* a new node finds it first */
    seeds(3, 0, 1);
    pass(30 * SEC);
    expect_cluster("0123", "the seed had no join before either");
}

Test(membership_identity, first_node_without_data_returns_with_the_join_of_the_others)
{
    cluster(3);
    stop(0);
    set(0, "join", "somewhere");
    start(0);
    seeds(0, 0, 1);
    pass(30 * SEC);
    expect_cluster("012", "its only seed is its own address");
}

Test(membership_identity, member_without_data_returns_while_its_seed_is_down)
{
    cluster(4);
    stop(0);
    stop(1);
    start(1);
    seeds(1, 0, 1);
    pass(30 * SEC);
    expect_cluster("123", "it has the seeds of its last run");
}

Test(membership_identity, sides_that_have_restarted_merge_without_seeds, LONG_ONLY)
{
    cluster(5);
    stop(0);
    partition("-aabb");
    for (int i = 1; i < 5; i++) {
        int beside = i % 2 == 1 ? i + 1 : i - 1;

        pass(60 * SEC);
        stop(i);
        start(i);
        seeds(i, beside, beside + 1);
    }
    pass(3600 * SEC);
    partition("");
    pass(60 * SEC);
    expect_cluster("1234", "they have one identity");
}

Test(membership_identity, groups_that_started_apart_merge_through_one_seed)
{
    partition("aabb");
    for (int i = 0; i < 4; i++) {
        start(i);
        seeds(i, i > 0 ? i - 1 : 0, i > 0 ? i : 1);
    }
    pass(60 * SEC);
    partition("");
    pass(60 * SEC);
    agree(4, 4);
}

/* The address is a seed that a member has had, and node 1 misses the merge. */
Test(membership_identity, all_nodes_follow_an_operators_join)
{
    cluster_at(0, 3);
    cluster_at(3, 7);
    stop(2);
    start(2);
    seeds(2, 3, 7);
    pass(60 * SEC);
    partition("abaaaaa");
    join(0, 2);
    pass(60 * SEC);
    expect_cluster("023456", "the operator has asked for it");
    partition("");
    pass(60 * SEC);
    agree(7, 7);
}

/* -- installations ----------------------------------------------------------------------------- */

Test(membership_identity, other_installation_is_refused_as_a_seed_and_with_the_same_data)
{
    for (int i = 0; i < 3; i++) {
        set(i, "installation", "production");
        world.node[i].has_disk = true;
    }
    cluster_at(0, 3);
    stop(2);
    set(2, "installation", "staging");
    start(2);
    seeds(2, 0, 3);
    join(0, 2);
    pass(120 * SEC);
    expect_cluster("01", "the names differ");
    expect_cluster("2", "the names differ");
}

Test(membership_identity, running_cluster_gets_an_installation_node_by_node)
{
    cluster_at(0, 3);
    for (int i = 0; i < 3; i++) {
        stop(i);
        set(i, "installation", "production");
        start_again(i);
        pass(5 * SEC);
        agree(3, 3);
        cr_expect(zero(uint, world.node[i].noted[MEMBERSHIP_STRANGER]));
    }
}
