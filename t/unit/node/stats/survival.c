/*
 * survival.c - tests the share of hits that survives a loss, and how three nodes agree on it.
 */
#include "node/stats/survival.h"
#include "mesh.h"
#include "node/peer/link_ping.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#define NODES   3
#define NONE    VIEW_NO_NODE
#define ALL     HIT_REPORT_ALL
#define UNKNOWN HIT_REPORT_UNKNOWN

static struct mesh m;

static void
setup(void)
{
    mesh_init(&m, NODES, NULL);
    m.replicas = 2;
    mesh_settle_and_sweep(&m);
}

static void
teardown(void)
{
    mesh_fini(&m);
}

TestSuite(survival, .init = setup, .fini = teardown);

/* Node i serves 1,000 * (i + 1) hits a second. Half of node 1's have no copy, and a tenth of the
 * others'. So the loss of node 1 costs 1,000 of 6,000 hits. */
static void
serve(unsigned tenths_of_seconds)
{
    for (unsigned step = 0; step < tenths_of_seconds; step++) {
        for (unsigned i = 0; i < NODES; i++) {
            struct metrics *row = &m.node[i].worker->metrics;

            metric_add(row, i == 0 ? M_TOUCH_HITS : M_GET_HITS, 100 * (i + 1));
            metric_add(row, M_HITS_SAMPLED, 20);
            metric_add(row, M_HITS_COPIED, i == 1 ? 10 : 18);
        }
        mesh_wait(&m, 100 * USEC_PER_MSEC);
    }
}

static struct survival
survival_at(unsigned i)
{
    const struct drive_node *n = &m.node[i];
    struct survival_member members[NODES];

    survival_collect(n->node, n->worker->view, n->now, members);
    return survival_of(n->worker->view, members);
}

Test(survival, worst_node_has_the_most_hits_without_a_copy)
{
    static const struct {
        const char *why;
        struct hit_report report[NODES];
        double share; /* negative: unknown */
        uint16_t worst;
    } rows[] = {
        { "all are copied", { { 1600, ALL }, { 1600, ALL }, { 1600, ALL } }, 1, NONE },
        { "none are copied", { { 1000, 0 }, { 2000, 0 }, { 1000, 0 } }, 0.5, 1 },
        { "a busy node outweighs a lower share",
          { { 1000, 5000 }, { 1000, ALL }, { 8000, 9000 } },
          0.92,
          2 },
        { "a node without hits needs no samples",
          { { 5000, 8000 }, { 5000, 9000 }, { 0, UNKNOWN } },
          0.9,
          0 },
        { "nor does one that cannot be the worst",
          { { 4500, 8000 }, { 5000, 9000 }, { 500, UNKNOWN } },
          0.91,
          0 },
        { "a few hits without samples count as lost",
          { { 4950, ALL }, { 5000, ALL }, { 50, UNKNOWN } },
          0.995,
          2 },
        { "many leave it unknown", { { 4500, ALL }, { 5000, ALL }, { 500, UNKNOWN } }, -1, NONE },
        { "no hits", { { 0, ALL }, { 0, ALL }, { 0, ALL } }, -1, NONE },
        { "less than a hit a second", { { 5, ALL }, { 5, ALL }, { 5, ALL } }, -1, NONE },
        { "the highest rates", { { UINT32_MAX, 0 }, { UINT32_MAX, ALL }, { 0, ALL } }, 0.5, 0 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct survival_member members[NODES];
        struct survival got;

        for (unsigned k = 0; k < NODES; k++) {
            members[k] =
                (struct survival_member){ .has_report = true, .report = rows[i].report[k] };
        }
        got = survival_of(m.node[0].worker->view, members);
        cr_expect(epsilon_eq(dbl, got.is_known ? got.share : -1, rows[i].share, 1e-9), "%s",
                  rows[i].why);
        cr_expect(eq(u16, got.worst, rows[i].worst), "%s", rows[i].why);
    }
}

Test(survival, all_nodes_give_the_same_share_even_after_stats_reset)
{
    struct drive d;

    serve(200);
    mesh_client(&m, 1, &d);
    mesh_say(&m, &d, "stats reset\r\n", 13, DRIVE_ALL);
    serve(3);
    for (unsigned i = 0; i < NODES; i++) {
        struct survival got = survival_at(i);

        cr_assert(got.is_known);
        cr_expect(epsilon_eq(dbl, got.share, 5.0 / 6, 0.005));
        cr_expect(eq(u64, m.node[i].worker->view->node[got.worst].info.id, mesh_id(1)));
    }
    drive_fini(&d);
}

/* The node's own rate is fresh, and those of the others are as old as their pongs. */
Test(survival, burst_on_all_nodes_does_not_change_the_share)
{
    serve(200);
    for (unsigned step = 0; step < 30; step++) {
        for (unsigned i = 0; i < NODES; i++) {
            metric_add(&m.node[i].worker->metrics, M_GET_HITS, 1000 * (i + 1));
        }
        mesh_wait(&m, 20 * USEC_PER_MSEC);
        for (unsigned i = 0; i < NODES; i++) {
            cr_assert(epsilon_eq(dbl, survival_at(i).share, 5.0 / 6, 0.005), "step %u", step);
        }
    }
}

Test(survival, share_is_unknown_while_a_live_member_is_silent)
{
    serve(50);
    m.mute[0][1] = true;
    serve(15);
    cr_expect(not(survival_at(0).is_known));
    cr_expect(survival_at(2).is_known);
    m.mute[0][1] = false;
    serve(10);
    cr_expect(survival_at(0).is_known);
}

Test(survival, hits_of_a_dead_member_do_not_count)
{
    serve(200);
    m.dead[1] = true;
    mesh_settle(&m);
    serve(5);
    cr_expect(epsilon_eq(dbl, survival_at(0).share, 1 - 300.0 / 4000, 0.005));
}

Test(survival, pong_without_a_valid_report_makes_the_share_unknown)
{
    const struct {
        const char *why;
        struct slice body;
    } rows[] = {
        { "an older release", SLICE("") },
        { "too short", SLICE("\1\0\0\0\1") },
        { "a share above 100 %", SLICE("\1\0\0\0\x11\x27") },
    };
    struct link *l = peers_at(m.node[0].worker->peers, 1);

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        serve(20);
        cr_assert(survival_at(0).is_known);
        link_ping_step(l, true, m.node[0].now);
        link_ping_answered(l, &(struct peer_frame){ .type = PEER_PONG }, rows[i].body,
                           m.node[0].now);
        cr_expect(not(survival_at(0).is_known), "%s", rows[i].why);
    }
}

Test(survival, copies_are_complete_only_if_every_live_member_says_so)
{
    enum { OLDER, FITS = CLUSTER_VOTES, FULL = FITS | CLUSTER_PARTIAL };
    static const struct {
        const char *why;
        uint64_t features[NODES];
        bool is_last_dead;
        enum survival_copies want;
    } rows[] = {
        { "none has been full", { FITS, FITS, FITS }, false, SURVIVAL_COPIES_COMPLETE },
        { "one has", { FITS, FULL, FITS }, false, SURVIVAL_COPIES_PARTIAL },
        { "one does not say", { FITS, FITS, OLDER }, false, SURVIVAL_COPIES_UNKNOWN },
        { "it may lack even hot keys", { OLDER, FULL, FITS }, false, SURVIVAL_COPIES_UNKNOWN },
        { "a dead one does not count", { FITS, FITS, FULL }, true, SURVIVAL_COPIES_COMPLETE },
    };
    struct view *v = atomic_load(&m.node[0].node->view);

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        for (unsigned k = 0; k < NODES; k++) {
            v->node[k].info.features = rows[i].features[k];
            member_level_set(&v->node[k].info, rows[i].features[k] == OLDER ? 2 : MEMBER_LEVEL);
        }
        v->node[NODES - 1].state = rows[i].is_last_dead ? MEMBER_DEAD : MEMBER_ALIVE;
        cr_expect(eq(int, survival_cluster_copies(v), rows[i].want), "%s", rows[i].why);
    }
}
