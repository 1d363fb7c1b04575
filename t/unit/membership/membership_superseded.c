/*
 * membership_superseded.c - tests which dead members are still reported after new nodes have
 * joined.
 */
#define NODES 26
#include "effort.h"
#include "membership_net.h"

TestSuite(membership_superseded, .init = setup, .fini = teardown);

#define SETTLE (4 * SEC) /* less than the interval of push/pull */

static void
begin(int count)
{
    for (int i = 0; i < NODES; i++) {
        set(i, "replicas", "2");
        set(i, "rereplicate_after", "10s");
    }
    world.refuses = true;
    cluster(count);
}

/* Starts a node, with a running one as its seed. */
static void
launch(int i)
{
    int seed = 0;

    while (!world.node[seed].control) {
        seed++;
    }
    set(i, "join", "somewhere");
    start(i);
    seeds(i, seed, seed + 1);
}

static void
forget(int i)
{
    struct membership_out out;

    cr_assert(
        eq(int, membership_remove_dead(world.node[0].control, id_of(i), world.now, &out), ERR_OK));
    obey(0, &out);
}

/* Each word is a letter and the digit of a node. "w-" waits until the dead have left the ring, and
 * "W-" until the size has lasted. */
static void
play(const char *script)
{
    for (const char *word = script; word[0] != '\0'; word += word[2] == ' ' ? 3 : 2) {
        int i = word[1] - '0';

        if (word[0] == 'g') {
            set(i, "weight", "0");
        }
        if (word[0] == '+' || word[0] == 'g') {
            launch(i);
        } else if (word[0] == 'k' || word[0] == 'K') {
            stop(i);
        } else if (word[0] == 's' || word[0] == 'd') {
            stop_cleanly(i, word[0] == 'd');
        } else if (word[0] == 'f') {
            forget(i);
        }
        pass(word[0] == 'W' ? 610 * SEC : word[0] == 'w' ? 15 * SEC : word[0] == 'K' ? 0 : SETTLE);
    }
}

/* Checks that all running nodes report these numbers, and the same members as superseded. */
static void
expect_counts(int dead, int superseded, const char *why)
{
    uint64_t first = 0;

    for (int i = 0; i < NODES; i++) {
        const struct view *v = world.node[i].view;
        uint64_t which = UINT64_C(1) << NODES;

        if (!v) {
            continue;
        }
        for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
            which |= (uint64_t)n->is_superseded << (n->info.id - id_of(0));
        }
        first = first != 0 ? first : which;
        cr_expect(eq(u64, which, first), "node %d: %s", i, why);
        cr_expect(eq(int, __builtin_popcountll(which) - 1, superseded), "node %d: %s", i, why);
        cr_expect(eq(i64, metric_get(&world.node[i].metrics, M_CLUSTER_DEAD), dead), "node %d: %s",
                  i, why);
    }
}

Test(membership_superseded, dead_member_counts_until_the_cluster_has_its_former_size, LONG_ONLY)
{
    /* +: start; g: start with weight 0; k: kill; K: kill, and go on at once; s: stop; d: drain;
     * f: forget */
    static const struct {
        const char *script;
        int dead, superseded;
        const char *why;
    } row[] = {
        { "k4 w-", 1, 0, "no node has come" },
        { "k4 w- +5", 0, 1, "a node has come after the re-replication" },
        { "k4 +5", 0, 1, "a new node takes its place at once" },
        { "k4 +5 w-", 0, 1, "a node has come before the re-replication" },
        { "K4 +5 w-", 0, 1, "a node has come before the death was known" },
        { "+5 k4 w-", 1, 0, "the cluster was still forming" },
        { "W- +5 k4 w- w- w-", 0, 1, "the successor has come first" },
        { "W- +5 k4 w- k3 w- w- w-", 1, 1, "and makes up for one death only" },
        { "W- +5 W- k4 w-", 1, 0, "the cluster had grown" },
        { "K3 k4 w- +5", 1, 1, "one node makes up for one" },
        { "K3 k4 w- +5 +6", 0, 2, "and the next for the other" },
        { "k4 w- +5 k3 w-", 1, 1, "a later death counts" },
        { "k4 w- +5 d3 d2", 0, 1, "a later drain does not bring it back" },
        { "d4 k3 w- +5", 0, 1, "the size is that after an earlier drain" },
        { "k4 w- d3 +5", 1, 0, "the new node makes up only for the drain" },
        { "k4 w- d3 k2 w- +5", 1, 1, "an old death does not keep a new one open" },
        { "k4 w- s3 +3 k2 +2", 1, 0, "restarted nodes are not new" },
        { "s3 k4 +3 w-", 1, 0, "nor is one that was stopped at the death" },
        { "k3 k4 w- +3", 1, 0, "nor one that was dead" },
        { "s3 +5 k4 w- +6", 0, 1, "a node in place of a stopped one is no growth" },
        { "k4 w- +5 k3 w- +4", 0, 1, "a superseded node that returns is new" },
        { "k4 w- +5 +4 k4 w-", 1, 0, "and its next death counts" },
        { "k4 w- g5", 1, 0, "a node without keys brings no capacity" },
        { "g5 k5 w- w-", 0, 1, "and takes none away" },
        { "k4 f4 k3 w- +5", 0, 1, "a forgotten node is not expected back" },
        { "k4 w- +5 f4", 0, 0, "a superseded node can be forgotten" },
        { "k4 w- s0 +0 s1 +1 s2 +2 s3 +3 +5", 0, 1, "no process has seen the death" },
        { "k4 w- +5 s0 +0 s1 +1 s2 +2 s3 +3 s5 +5", 0, 1, "no process has seen the join" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        teardown();
        setup();
        begin(5);
        play(row[i].script);
        expect_counts(row[i].dead, row[i].superseded, row[i].why);
    }
}

Test(membership_superseded, twenty_replaced_machines_leave_no_dead_member, LONG_ONLY)
{
    begin(3);
    for (int i = 0; i < 20; i++) {
        stop(i);
        pass(15 * SEC);
        expect_counts(1, i, "after a death");
        launch(i + 3);
        pass(SETTLE);
        expect_counts(0, i + 1, "after a join");
    }
    agree(3, 3);
}

Test(membership_superseded, node_that_was_cut_off_learns_what_it_has_missed)
{
    begin(5);
    for (int i = 0; i < NODES; i++) {
        world.cut[3][i] = world.cut[i][3] = i != 3;
    }
    play("w- k4 w- +5 +6 d6 d5");
    partition("");
    pass(60 * SEC);
    agree(4, 4);
    expect_counts(0, 1, "the cluster had its former size meanwhile");
}
