/* Tests the rounds of flush_all with three nodes in memory. Clients ask node 0. */
#include "cluster/view.h"
#include "mesh.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#define SEC        USEC_PER_SEC
#define NODES      3u
#define INCOMPLETE "SERVER_ERROR not every node has flushed\r\n"

static struct mesh m;
static struct drive client[NODES];
static char key[NODES][64]; /* one of each node */

static void
begin(void)
{
    mesh_init(&m, NODES, NULL);
    for (unsigned i = 0; i < NODES; i++) {
        mesh_client(&m, i, &client[i]);
        mesh_key(&m, i, "key", 0, key[i]);
    }
}

static void
end(void)
{
    for (unsigned i = 0; i < NODES; i++) {
        drive_fini(&client[i]);
    }
    mesh_fini(&m);
}

TestSuite(flush_all, .init = begin, .fini = end);

static void
pass(usec_t time)
{
    for (; time > 0; time -= 50 * USEC_PER_MSEC) {
        mesh_wait(&m, 50 * USEC_PER_MSEC);
    }
}

static void
say(unsigned i, const char *text)
{
    client[i].got.len = 0;
    mesh_say(&m, &client[i], text, strlen(text), DRIVE_ALL);
}

static bool
got(unsigned i, const char *text)
{
    return slice_is(slice_of(client[i].got.ptr, client[i].got.len), text);
}

/* Sends a command on the key of node i to that node. Returns true if it replies so. */
static bool
on_key(unsigned i, const char *before, const char *after, const char *reply)
{
    char text[256];

    snprintf(text, sizeof text, "%s %s%s\r\n", before, key[i], after);
    say(i, text);
    return got(i, reply);
}

static void
put(unsigned i)
{
    cr_assert(on_key(i, "set", " 0 0 1\r\n1", "STORED\r\n"));
}

static bool
has(unsigned i)
{
    return !on_key(i, "get", "", "END\r\n");
}

static uint64_t
floor_of(unsigned i)
{
    uint64_t floor, later;
    uint32_t at;

    store_flush_state(m.node[i].node->store, &floor, &at, &later);
    return floor;
}

static void
clock_set(unsigned i, usec_t ahead)
{
    (void)store_set_step(m.node[i].node->store, ahead, m.node[i].now);
    pass(50 * USEC_PER_MSEC);
}

Test(flush_all, all_nodes_end_with_one_floor_whatever_clock_is_ahead)
{
    static const struct {
        unsigned node;
        usec_t ahead;
    } rows[] = { { 1, SEC / 10 }, { 2, 3 * SEC }, { 0, 6 * SEC } };

    for (size_t k = 0; k < sizeof rows / sizeof rows[0]; k++) {
        clock_set(rows[k].node, rows[k].ahead);
        for (unsigned i = 0; i < NODES; i++) {
            put(i);
        }
        say(0, "flush_all\r\n");
        cr_expect(got(0, "OK\r\n"));
        for (unsigned i = 0; i < NODES; i++) {
            cr_expect(!has(i), "row %zu, node %u", k, i);
            cr_expect_eq(floor_of(i), floor_of(0), "row %zu, node %u", k, i);
            cr_expect_eq(drive_metric(&m.node[i], M_CMD_FLUSH), (int64_t)k + 1);
        }
    }
}

Test(flush_all, delayed_flush_ends_with_one_floor)
{
    clock_set(1, 3 * SEC);
    say(0, "flush_all 2\r\n");
    put(1);
    cr_expect(has(1));
    pass(3 * SEC);
    cr_expect(!has(1));
    cr_expect(floor_of(0) == floor_of(1) && floor_of(0) == floor_of(2));
}

Test(flush_all, delayed_flush_at_the_turn_of_a_second_puts_no_floor_ahead_of_the_clocks)
{
    mesh_wait(&m, 2 * SEC - m.node[0].now % SEC - USEC_PER_MSEC);
    m.node[1].now += 2 * USEC_PER_MSEC; /* only this node is in the next second */
    mesh_wait(&m, 0);
    put(0);
    say(0, "flush_all 2\r\n");
    for (unsigned step = 0; step < 20; step++) {
        pass(SEC / 10);
        cr_assert_leq(store_time_of(floor_of(0)), m.node[1].now, "step %u", step);
    }
    cr_expect(!has(0), "the delay has passed");
    cr_expect(floor_of(0) == floor_of(1) && floor_of(0) == floor_of(2));
}

Test(flush_all, node_with_a_wrong_clock_flushes_and_does_not_raise_other_floors)
{
    clock_set(1, 3600 * SEC);
    put(1);
    say(0, "flush_all\r\n");
    cr_expect(got(0, "OK\r\n") && !has(1));
    cr_expect_leq(store_time_of(floor_of(2)), store_wall(m.node[2].node->store, m.node[2].now));
}

/* Begins a flush, and holds node i's answer to the probe. */
static void
probe_passes(unsigned i)
{
    m.mute[0][i] = true;
    say(0, "flush_all\r\n");
}

Test(flush_all, refused_flush_has_no_effect)
{
    for (unsigned i = 0; i < NODES; i++) {
        put(i);
    }
    m.held[0][1] = true;
    say(0, "flush_all\r\n");
    pass(8 * SEC);
    cr_expect(got(0, "SERVER_ERROR too few nodes can be reached; nothing was flushed\r\n"));
    m.held[0][1] = false;
    pass(2 * SEC);
    for (unsigned i = 0; i < NODES; i++) {
        cr_expect(has(i) && floor_of(i) == 0, "node %u", i);
    }
}

Test(flush_all, flush_that_misses_a_node_after_its_probe_says_so)
{
    probe_passes(1);
    m.deaf[0][1] = true;
    m.mute[0][1] = false;
    pass(8 * SEC);
    cr_expect(got(0, INCOMPLETE));
}

Test(flush_all, minority_flushes_nothing_with_any_replicas)
{
    put(0);
    m.dead[1] = m.dead[2] = m.minority = true;
    for (m.replicas = 1; m.replicas <= 2; m.replicas++) {
        mesh_view(&m, 0, (const bool[MESH_MAX]){ true, true, true });
        say(0, "flush_all\r\n");
        cr_expect(got(0, "SERVER_ERROR too few nodes can be reached; nothing was flushed\r\n"));
        cr_expect_eq(floor_of(0), 0);
    }
}

/* The dead node may run behind a cut and hold locks, which the flush would free afterwards. */
Test(flush_all, node_without_a_lease_flushes_nothing)
{
    put(0);
    m.dead[2] = m.quorum.is_used = m.quorum.has_leases = true;
    m.place[2] = RING_SYNCING;
    mesh_settle(&m);
    say(0, "flush_all\r\n");
    pass(8 * SEC);
    cr_expect(got(0, "SERVER_ERROR too few nodes can be reached; nothing was flushed\r\n"));
    cr_expect(floor_of(0) == 0 && floor_of(1) == 0);
}

Test(flush_all, flush_that_meets_a_death_is_repeated)
{
    m.replicas = 2;
    mesh_settle(&m);
    put(2);
    m.cut[0][1] = true;
    mesh_break(&m, 0, 1);
    say(0, "flush_all\r\n");
    pass(SEC);
    cr_expect(got(0, ""));
    m.dead[1] = true;
    m.place[1] = RING_SYNCING;
    mesh_settle(&m);
    pass(SEC);
    cr_expect(got(0, "OK\r\n") && !has(2));
}

Test(flush_all, late_frame_removes_only_earlier_writes)
{
    char first[64];

    put(1);
    probe_passes(1);
    m.deaf[0][1] = true;
    m.mute[0][1] = false;
    pass(SEC / 10);
    drive_fini(&client[0]); /* so that the flush is not repeated */
    mesh_client(&m, 0, &client[0]);
    pass(2 * SEC);
    strcpy(first, key[1]);
    mesh_key(&m, 1, "key", 1, key[1]);
    put(1);
    m.deaf[0][1] = false;
    mesh_pump(&m);
    cr_expect(has(1), "written while the frame was late");
    strcpy(key[1], first);
    cr_expect(!has(1), "written before the flush");
}

/* The first round leaves the counter, and the last one is below the incr. */
Test(flush_all, counter_of_a_fast_clock_is_flushed_although_it_changes_between_rounds)
{
    clock_set(1, 3 * SEC);
    put(1);
    probe_passes(2);
    m.deaf[0][2] = true;
    m.mute[0][2] = false;
    pass(50 * USEC_PER_MSEC);
    cr_assert(on_key(1, "incr", " 1", "2\r\n"));
    m.deaf[0][2] = false;
    mesh_pump(&m);
    cr_expect(got(0, "OK\r\n") && !has(1));
}

/* -- an isolated node -------------------------------------------------------------------------- */

#define REFUSED "SERVER_ERROR too few nodes can be reached; nothing was flushed\r\n"

static const char *const removals[] = { "flush_all\r\n", "delete_prefix key\r\n" };

/* Lets node 0 announce that, and know the others in that state. */
static void
search_set(enum member_search search, enum member_state others)
{
    struct view *v = m.node[0].node->view;

    for (uint16_t i = 0; i < v->count; i++) {
        v->node[i].state = i == v->self ? MEMBER_ALIVE : others;
    }
    v->node[v->self].info.search = (uint8_t)search;
}

Test(flush_all, isolated_node_refuses_a_removal_at_once_and_never_runs_it)
{
    static const struct {
        enum member_search search;
        enum member_state others;
        const char *why;
    } rows[] = {
        { SEARCH_MINORITY, MEMBER_LEFT, "no seed has answered" },
        { SEARCH_MINORITY, MEMBER_ALIVE, "too few have" },
        { SEARCH_MAJORITY, MEMBER_ALIVE, "its peers are isolated too" },
    };

    for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
        for (size_t i = 0; i < sizeof removals / sizeof *removals; i++) {
            put(1);
            search_set(rows[k].search, rows[k].others);
            say(0, removals[i]);
            cr_expect(got(0, REFUSED), "%s: %s", rows[k].why, removals[i]);
            search_set(SEARCH_DONE, MEMBER_ALIVE);
            pass(SEC);
            cr_expect(has(1), "%s: %s", rows[k].why, removals[i]);
        }
    }
}

Test(flush_all, first_node_that_is_called_refuses_the_held_removal_and_those_behind_it)
{
    for (size_t i = 0; i < sizeof removals / sizeof *removals; i++) {
        char text[128];

        put(1);
        search_set(SEARCH_MAJORITY, MEMBER_LEFT);
        snprintf(text, sizeof text, "%s%s", removals[i], removals[i]);
        say(0, text);
        pass(SEC);
        cr_expect(got(0, ""), "it may be a new cluster");
        search_set(SEARCH_DONE, MEMBER_ALIVE);
        pass(SEC);
        cr_expect(got(0, REFUSED), "%s", removals[i]);
        cr_expect(has(1), "%s", removals[i]);
        drive_fini(&client[0]);
        mesh_client(&m, 0, &client[0]);
    }
}

Test(flush_all, removal_behind_a_command_that_waits_does_not_outlast_the_isolation)
{
    for (size_t i = 0; i < sizeof removals / sizeof *removals; i++) {
        char text[128];

        put(2);
        search_set(SEARCH_MINORITY, MEMBER_ALIVE);
        m.mute[0][1] = true;
        snprintf(text, sizeof text, "delete %s noreply\r\n%s", key[1], removals[i]);
        say(0, text);
        cr_assert(got(0, ""));
        search_set(SEARCH_DONE, MEMBER_ALIVE);
        m.mute[0][1] = false;
        pass(SEC);
        cr_expect(got(0, REFUSED), "%s", removals[i]);
        cr_expect(has(2), "%s", removals[i]);
        drive_fini(&client[0]);
        mesh_client(&m, 0, &client[0]);
    }
}

Test(flush_all, connection_that_has_waited_in_the_isolation_may_flush_afterwards)
{
    put(2);
    search_set(SEARCH_MINORITY, MEMBER_ALIVE);
    m.mute[0][1] = true;

    char text[128];

    snprintf(text, sizeof text, "delete %s noreply\r\nflush_all\r\n", key[1]);
    say(0, text);
    m.mute[0][1] = false;
    pass(SEC);
    cr_assert(got(0, REFUSED));
    search_set(SEARCH_DONE, MEMBER_ALIVE);
    say(0, "flush_all\r\n");
    cr_expect(got(0, "OK\r\n"));
    cr_expect(!has(2));
}
