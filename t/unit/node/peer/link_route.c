/*
 * link_route.c - tests the routes of the link from node 0 to node 1, of five nodes.
 */
#include "node/peer/link_route.h"
#include "mesh.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

#define SEC USEC_PER_SEC

static struct mesh m;
static struct link *l;
static usec_t now;

static struct view_node *
member(unsigned i)
{
    struct view *v = (struct view *)(uintptr_t)m.node[0].worker->view;

    return &v->node[view_find(v, mesh_id(i))];
}

static void
setup(void)
{
    mesh_init(&m, 5, NULL);
    m.replicas = 2;
    memset(m.no_copies, true, sizeof m.no_copies); /* no route is watched before the test */
    mesh_settle_and_sweep(&m);
    mesh_wait(&m, SEC);
    for (unsigned i = 0; i < 5; i++) {
        member_level_set(&member(i)->info, MEMBER_LEVEL);
    }
    l = m.wire[0][1].link;
    m.cut[0][1] = true;
    mesh_break(&m, 0, 1);
    now = m.node[0].now + SEC;
}

static void
teardown(void)
{
    if (l->state != LINK_DOWN) {
        link_down(l, now);
    }
    mesh_fini(&m);
}

TestSuite(link_route, .init = setup, .fini = teardown);

/* Dials until the route of that number answers, if any. Returns a letter for each route tried. */
static char *
dial(unsigned answers)
{
    static char routes[16];
    struct addr addr;
    unsigned n = 0;

    link_dialing(l, now);
    while (n != answers && link_route_next(l, now, &addr)) {
        cr_assert(lt(uint, n, 10));
        routes[n++] = link_route_relay(l) != 0 ? 'r' : 'd';
    }
    routes[n] = '\0';
    if (n == answers) {
        link_up(l, l->expected, now);
    } else {
        link_down(l, now);
    }
    return routes;
}

/* Answers probes until the link returns, and connects it directly. Returns their number. */
static unsigned
probes_until_return(void)
{
    unsigned n = 0;

    for (; !link_is_over(l); n++, now += SEC) {
        cr_assert(link_route_take_probe(l, now));
        link_route_probed(l, true, now);
        link_route_step(l, now);
    }
    link_down(l, now);
    cr_assert(eq(str, dial(1), "d"));
    return n;
}

/* The connection goes silent, and a relay takes over. */
static void
fall_silent(void)
{
    l->pinged = now;
    now += 2 * SEC;
    l->is_bad = true;
    link_down(l, now);
    cr_assert(eq(str, dial(1), "r"));
}

/* Returns the reports of so many seconds: 'x' for a bad one, 'o' for a good one. */
static char *
reports(unsigned seconds)
{
    static char text[16];

    for (unsigned i = 0; i < seconds; i++, now += SEC) {
        l->route.has_report = false;
        l->peers->resumed_at = peers_awake_since(l->peers, now);
        l->peers->ticked_at = now;
        link_route_step(l, now);
        text[i] = !l->route.has_report ? '.' : l->route.report == EVIDENCE_USABLE ? 'o' : 'x';
    }
    text[seconds] = '\0';
    return text;
}

Test(link_route, failed_direct_dial_tries_each_possible_relay_once)
{
    cr_expect(eq(str, dial(9), "drrr"));
    member_level_set(&member(2)->info, CAN_RELAYS - 1);
    cr_expect(eq(str, dial(9), "drr"), "an older release does not relay");
    m.wire[0][3].link->route.relay = mesh_id(4);
    cr_expect(eq(str, dial(9), "dr"), "nor does a node behind a relay");
    member(4)->state = MEMBER_SUSPECT;
    cr_expect(eq(str, dial(9), "d"), "nor does a suspect");
}

Test(link_route, dead_node_or_older_release_is_only_dialed_directly)
{
    member(1)->state = MEMBER_DEAD;
    cr_expect(eq(str, dial(9), "d"));
    member(1)->info.features |= CLUSTER_UNREACHABLE;
    cr_expect(eq(str, dial(9), "drrr"), "unless only its links are at fault");
    member(1)->state = MEMBER_ALIVE;
    member(1)->info.features = 0;
    member_level_set(&member(1)->info, CAN_RELAYS - 1);
    cr_expect(eq(str, dial(9), "d"), "an older release has no fence");
}

Test(link_route, refusal_by_a_relay_is_no_evidence_of_a_death)
{
    struct addr addr;

    link_dialing(l, now);
    cr_assert(link_route_next(l, now, &addr) && link_route_next(l, now, &addr));
    l->news_refused = false;
    link_refused(l);
    cr_expect(not(l->news_refused));
}

Test(link_route, relay_serves_only_members_with_a_working_direct_link)
{
    const struct peers *p = m.node[0].worker->peers;
    struct addr addr;

    cr_expect(link_route_find_target(p, mesh_id(2), now, &addr));
    cr_expect(not(link_route_find_target(p, mesh_id(0), now, &addr)), "itself");
    cr_expect(not(link_route_find_target(p, 0xbad, now, &addr)), "a stranger");
    cr_expect(not(link_route_find_target(p, mesh_id(1), now, &addr)), "no link");
    cr_assert(eq(str, dial(2), "dr"));
    cr_expect(not(link_route_find_target(p, mesh_id(1), now, &addr)), "a relayed link");
}

Test(link_route, dead_relay_is_replaced_by_another)
{
    node_id first;

    cr_assert(eq(str, dial(2), "dr"));
    first = link_route_relay(l);
    for (unsigned i = 2; i < 5; i++) {
        member(i)->state = mesh_id(i) == first ? MEMBER_DEAD : MEMBER_ALIVE;
    }
    link_route_step(l, now);
    cr_assert(link_is_over(l));
    link_down(l, now);
    cr_expect(eq(str, dial(1), "r"));
    cr_expect(ne(u64, link_route_relay(l), first));
}

Test(link_route, slow_relay_is_left_unless_no_other_one_works)
{
    node_id first;

    cr_assert(eq(str, dial(2), "dr"));
    first = link_route_relay(l);
    for (unsigned i = 2; i < 5; i++) {
        member(i)->is_demoted = mesh_id(i) == first;
    }
    link_route_step(l, now);
    cr_assert(link_is_over(l));
    link_down(l, now);
    cr_assert(eq(str, dial(3), "rrr"));
    cr_expect(eq(u64, link_route_relay(l), first), "it is tried last");
    link_route_step(l, now);
    cr_expect(not(link_is_over(l)));
}

Test(link_route, relayed_round_trip_is_not_held_against_the_peer)
{
    cr_assert(eq(str, dial(2), "dr"));
    l->pinged = l->peers->ticked_at = now;
    link_pace_answered(l, &(struct peer_pong){ 0 }, now + 2 * SEC);
    cr_expect(lt(i64, l->pace.meter.round_trip, SEC));
}

Test(link_route, stall_that_ends_the_connection_counts_as_a_round_trip)
{
    cr_assert(eq(str, dial(1), "d"));
    l->pinged = now;
    link_down(l, now + SEC);
    l->peers->ticked_at = now += 2 * SEC;
    cr_assert(eq(str, dial(1), "d"));
    cr_expect(lt(i64, SEC, l->pace.meter.round_trip));
}

Test(link_route, direct_route_that_keeps_failing_needs_more_probes)
{
    static const unsigned needed[] = { 1, 2, 4, 8, 16, 32, 32 };

    cr_assert(eq(str, dial(2), "dr"));
    for (size_t i = 0; i < sizeof needed / sizeof *needed; i++) {
        cr_expect(eq(uint, probes_until_return(), LINK_ROUTE_SERIES + needed[i]));
        fall_silent();
    }
    (void)probes_until_return();
    now += 60 * SEC;
    fall_silent();
    cr_expect(eq(uint, probes_until_return(), LINK_ROUTE_SERIES + 1), "it has worked for a minute");
}

Test(link_route, lossy_route_is_not_used_and_a_healed_one_within_a_second_and_a_half)
{
    unsigned probes = 0;
    usec_t healed_at = now + 60 * SEC;

    cr_assert(eq(str, dial(2), "dr"));
    for (; !link_is_over(l) && now < healed_at + 3 * SEC / 2; now += 10 * USEC_PER_MSEC) {
        if (link_route_take_probe(l, now)) {
            link_route_probed(l, now >= healed_at || ++probes % 4 != 0, now);
        }
        link_route_step(l, now);
    }
    cr_expect(link_route_returns(l));
    cr_expect(lt(i64, healed_at, now));
}

Test(link_route, peer_without_any_route_is_reported_until_it_answers)
{
    cr_expect(eq(str, reports(7), ".....xx"));
    member(1)->state = MEMBER_DEAD;
    member(1)->info.features |= CLUSTER_UNREACHABLE;
    cr_assert(eq(str, dial(1), "d"));
    cr_expect(eq(str, reports(2), "xx"), "a hello is no answer of its worker");
    l->heard = now;
    cr_expect(eq(str, reports(2), "oo"));
}

Test(link_route, only_a_long_suspicion_restarts_the_wait_for_a_first_answer)
{
    cr_expect(eq(str, reports(3), "..."));
    member(1)->state = MEMBER_SUSPECT;
    cr_expect(eq(str, reports(1), "."));
    member(1)->state = MEMBER_ALIVE;
    cr_expect(eq(str, reports(3), ".xx"));
    member(1)->state = MEMBER_DEAD;
    cr_expect(eq(str, reports(6), "......"));
    member(1)->state = MEMBER_ALIVE;
    cr_expect(eq(str, reports(6), ".....x"));
}

Test(link_route, silence_during_a_flood_of_reconnects_is_not_held_against_the_peer)
{
    l->peers->worker->node->overload.reconnects_until = INT64_MAX;
    l->peers->lossy_until = INT64_MAX;
    cr_expect(eq(str, reports(7), "......."));
    l->peers->lossy_until = 0; /* a broken link causes reconnects too, but acknowledges nothing */
    cr_expect(eq(str, reports(7), "....xxx"));
}

Test(link_route, pause_of_this_worker_is_not_held_against_the_peer)
{
    cr_assert(eq(str, dial(1), "d"));
    l->heard = l->pinged = now + 1;
    cr_expect(eq(str, reports(1), "."));
    now += 60 * SEC;
    link_pace_answered(l, &(struct peer_pong){ 0 }, now);
    cr_expect(lt(i64, l->pace.meter.round_trip, SEC));
    cr_expect(eq(str, reports(6), ".....x"));
}

Test(link_route, peer_whose_own_links_fail_is_reported)
{
    cr_assert(eq(str, dial(1), "d"));
    (void)reports(6);
    link_route_answered(l, true, now);
    l->heard = now;
    cr_expect(eq(str, reports(4), "...x"));
    link_route_answered(l, false, now);
    l->heard = now;
    cr_expect(eq(str, reports(4), "...."));
}

Test(link_route, node_is_not_cut_off_by_the_deaths_of_its_suspects)
{
    struct view *v = m.node[0].node->view;

    cr_assert(eq(str, dial(1), "d"));
    for (unsigned i = 2; i < m.count; i++) {
        mesh_break(&m, 0, i);
    }
    cr_expect(link_route_is_cut_off(l->peers, now));
    for (unsigned i = 2; i < m.count; i++) {
        v->node[view_find(v, mesh_id(i))].state = MEMBER_SUSPECT;
    }
    cr_expect(not(link_route_is_cut_off(l->peers, now)));
}

Test(link_route, worker_that_reaches_few_nodes_reports_none)
{
    mesh_break(&m, 0, 2);
    mesh_break(&m, 0, 3);
    cr_expect(eq(str, reports(8), "........"));
}

/* Writes a key of node 0 at level one, after that time. Returns true if it is acknowledged. */
static bool
write_is_stored_after(usec_t time)
{
    char key[64], line[128];
    struct drive d;
    bool is_stored;

    now += time;
    link_route_watch_self(l->peers, now);
    mesh_key(&m, 0, "k", 0, key);
    mesh_client(&m, 0, &d);
    snprintf(line, sizeof line, "set %s 0 0 1\r\nx\r\n", key);
    drive_say(&d, line, strlen(line), DRIVE_ALL);
    is_stored = slice_is(slice_of(d.got.ptr, d.got.len), "STORED\r\n");
    drive_fini(&d);
    return is_stored;
}

Test(link_route, node_that_is_about_to_be_taken_out_acknowledges_no_write)
{
    for (unsigned i = 2; i < 5; i++) {
        cr_expect(write_is_stored_after(0), "it still reaches node %u", i);
        m.cut[0][i] = true;
        mesh_break(&m, 0, i);
    }
    cr_expect(not(write_is_stored_after(0)));
    cr_expect(not(write_is_stored_after(7 * SEC)));
    cr_expect(write_is_stored_after(3 * SEC), "it has stayed, so TCP has failed everywhere");
    for (unsigned i = 1; i < 5; i++) {
        member(i)->state = MEMBER_SUSPECT;
    }
    cr_expect(write_is_stored_after(0) && write_is_stored_after(0), "a partition");
}

/* Its failover would undo the writes at one that it has acknowledged alone. */
Test(link_route_pair, only_the_node_that_will_go_out_expects_its_failover)
{
    mesh_init(&m, 2, (const char *const[]){ "write_level=all", NULL });
    m.replicas = 2;
    mesh_settle_and_sweep(&m);
    m.cut[0][1] = m.cut[1][0] = true;
    mesh_break(&m, 0, 1);
    mesh_break(&m, 1, 0);
    for (unsigned i = 0; i < 2; i++) {
        struct worker *w = m.node[i].worker;
        struct view *v = (struct view *)(uintptr_t)w->view;

        member_level_set(&v->node[1 - v->self].info, MEMBER_LEVEL);
        link_route_watch_self(w->peers, m.node[i].now);
        cr_expect(eq(int, w->node->failover_is_near, mesh_id(i) > mesh_id(1 - i)), "node %u", i);
    }
    mesh_fini(&m);
}
