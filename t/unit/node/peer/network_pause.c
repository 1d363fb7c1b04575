/*
 * network_pause.c - tests that commands wait while their process hears no node at all.
 */
#include "mesh.h"
#include "node/core/conn_table.h"
#include "node/replication/quorum.h"
#include "node/session/session_impl.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

#define MS(n)     ((n) * USEC_PER_MSEC)
#define STEP      MS(50)
#define HIT       "VA 1\r\n1\r\n"
#define MISS      "EN\r\n"
#define TIMED_OUT "SERVER_ERROR the owner of the key did not answer in time\r\n"

static struct mesh mesh;
static struct drive client, other; /* of node 0 */
static char key[64], own[64];      /* their primaries are node 1 and node 0 */

#define SAY(d, ...)                                                                                \
    do {                                                                                           \
        static char text[8192];                                                                    \
        size_t len = (size_t)snprintf(text, sizeof text, __VA_ARGS__);                             \
        cr_assert(eq(sz, drive_turn(d, text, len, DRIVE_ALL, DRIVE_ALL), len));                    \
        mesh_pump(&mesh);                                                                          \
    } while (0)

static void
run(usec_t time)
{
    for (usec_t t = 0; t < time; t += STEP) {
        mesh_wait(&mesh, STEP);
    }
}

static bool
has_got(struct drive *d, const char *text)
{
    bool is_equal = slice_is(slice_of(d->got.ptr, d->got.len), text);

    d->got.len = 0;
    return is_equal;
}

/* option may be NULL. */
static void
begin(unsigned count, const char *option)
{
    mesh_init(&mesh, count, (const char *const[]){ "replicas=2", option, NULL });
    mesh.replicas = count;
    mesh_settle(&mesh);
    mesh_key(&mesh, 1, "k", 0, key);
    mesh_key(&mesh, 0, "k", 0, own);
    mesh_client(&mesh, 0, &client);
    mesh_client(&mesh, 0, &other);
    run(MS(2000));
    SAY(&client, "set %s 0 0 1\r\n1\r\n", key);
    cr_assert(has_got(&client, "STORED\r\n"));
}

static void
teardown(void)
{
    drive_fini(&client);
    drive_fini(&other);
    mesh_fini(&mesh);
}

TestSuite(network_pause, .fini = teardown);

/* Drops, or no longer drops, the packets between node 0 and that node. */
static void
path_set(unsigned node, bool drops)
{
    mesh.held[0][node] = mesh.held[node][0] = drops;
    mesh.cut[0][node] = mesh.cut[node][0] = drops;
}

static void
network_set(bool drops)
{
    for (unsigned i = 1; i < mesh.count; i++) {
        path_set(i, drops);
    }
}

static int64_t
metric(enum metric m)
{
    return metric_get(&mesh.node[0].worker->metrics, m);
}

Test(network_pause, read_waits_until_the_network_returns)
{
    static const struct {
        usec_t before, after; /* the read */
        const char *why;
    } rows[] = {
        { 0, MS(1500), "it is the first to notice" },
        { 0, MS(5000), "its connection is kept" },
        { MS(3000), MS(2000), "the idle connection has been given up" },
        { 0, MS(9000), "it is retried on a new connection" },
    };

    begin(3, NULL);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        network_set(true);
        run(rows[i].before);
        SAY(&client, "mg %s v\r\n", key);
        run(rows[i].after);
        cr_expect(has_got(&client, ""), "%s", rows[i].why);
        network_set(false);
        run(MS(5000));
        cr_expect(has_got(&client, HIT), "%s", rows[i].why);
    }
}

Test(network_pause, read_waits_for_a_link_that_recovers_after_another)
{
    begin(3, NULL);
    network_set(true);
    SAY(&client, "mg %s v\r\n", key);
    run(MS(3100));
    path_set(2, false);
    run(MS(3100));
    path_set(1, false);
    run(STEP);
    cr_expect(has_got(&client, HIT));
    cr_expect(zero(i64, metric(M_FORWARD_RETRIES)), "TCP delivers it");
}

Test(network_pause, reads_miss_at_once_after_ten_seconds)
{
    begin(3, NULL);
    network_set(true);
    SAY(&client, "mg %s v\r\n", key);
    run(MS(9500));
    cr_expect(has_got(&client, ""));
    run(MS(2500));
    cr_expect(has_got(&client, MISS));
    SAY(&client, "mg %s v\r\n", key);
    cr_expect(has_got(&client, MISS));
}

Test(network_pause, silence_of_one_node_is_no_pause)
{
    begin(3, NULL);
    path_set(1, true);
    SAY(&client, "mg %s v\r\n", key);
    run(MS(1100));
    cr_expect(has_got(&client, MISS));
}

Test(network_pause, node_that_refuses_connections_is_not_waited_for)
{
    begin(3, NULL);
    struct link *l = mesh.wire[0][1].link;

    network_set(true);
    run(MS(4000));
    link_refused(l);
    SAY(&client, "mg %s v\r\n", key);
    cr_expect(has_got(&client, MISS));
}

Test(network_pause, own_peer_timeout_ends_reads_but_no_deletes)
{
    begin(3, "peer_timeout=1s");
    network_set(true);
    SAY(&client, "mg %s v\r\n", key);
    SAY(&other, "delete %s\r\n", key);
    run(MS(1100));
    cr_expect(has_got(&client, MISS));
    run(MS(3000));
    network_set(false);
    run(MS(2000));
    cr_expect(has_got(&other, "DELETED\r\n"));
}

Test(network_pause, delete_outlasts_a_peer_timeout_that_ends_before_the_pause_is_noticed)
{
    begin(3, "peer_timeout=200ms");
    network_set(true);
    SAY(&other, "delete %s\r\n", key);
    run(MS(3000));
    network_set(false);
    run(MS(2000));
    cr_expect(has_got(&other, "DELETED\r\n"));
}

Test(network_pause, answers_that_are_always_late_end_the_pause)
{
    begin(3, NULL);
    struct peers *p = mesh.node[0].worker->peers;

    for (unsigned i = 0; i < 40; i++) {
        p->pause.asked_at = p->worker->now;
        p->worker->now += MS(400);
        network_pause_heard(p, p->worker->now);
        cr_expect(i > 30 || network_pause_lasts(p), "answer %u", i);
    }
    cr_expect(not(network_pause_lasts(p)));
    p->worker->now = mesh.node[0].now;
}

Test(network_pause, held_lock_is_not_acknowledged_without_a_replica_that_has_died_since)
{
    begin(3, "write_levels=lock=quorum");
    mesh.quorum = (struct view_quorum){
        .has_leases = true, .is_used = true, .is_agreed = true, .ring.generation = 1
    };
    mesh_settle(&mesh);
    const struct worker *w = mesh.node[0].worker;
    struct quorum_write write = quorum_write_begin(w);

    write.is_skipped = true;
    atomic_store(&mesh.node[0].node->lease_until, mesh.node[0].now + MS(60000));
    run(MS(3000));
    cr_expect(eq(int, quorum_write_check(w, &write), QUORUM_SERVE));
    run(MS(2000));
    cr_expect(eq(int, quorum_write_check(w, &write), QUORUM_REFUSE));
}

Test(network_pause, quiet_writes_of_a_closed_client_keep_their_order)
{
    begin(3, NULL);
    network_set(true);
    SAY(&other, "delete %s noreply\r\nadd %s 0 0 1 noreply\r\n2\r\n", key, key);
    run(MS(3000));
    SAY(&other, "append %s 0 0 1 noreply\r\n3\r\n", key);
    cr_expect(session_survives_reset(other.session));
    run(MS(6000));
    network_set(false);
    run(MS(2000));
    SAY(&client, "mg %s v\r\n", key);
    cr_expect(has_got(&client, "VA 2\r\n23\r\n"));
    cr_expect(zero(i64, metric(M_FORWARD_DROPPED)));
}

Test(network_pause, dropped_deletes_and_quiet_writes_are_counted)
{
    begin(3, NULL);
    network_set(true);
    SAY(&other, "set %s 0 0 1 noreply\r\n2\r\n", key);
    run(MS(12000));
    cr_expect(eq(i64, metric(M_FORWARD_DROPPED), 1));
    SAY(&client, "delete %s\r\nmg %s v\r\nset %s 0 0 1\r\n2\r\n", key, key, key);
    cr_expect(eq(i64, metric(M_FORWARD_DROPPED), 2));
}

Test(network_pause, command_behind_a_full_window_is_not_refused)
{
    begin(3, NULL);
    for (unsigned i = 0; i < 40; i++) { /* short replies let it forward many at once */
        SAY(&other, "touch %s 0\r\n", key);
    }
    network_set(true);
    for (unsigned i = 0; other.session->client_state.blocked == BLOCKED_NONE; i++) {
        cr_assert(lt(uint, i, 1000), "the client is never slowed down");
        SAY(&other, "set %s 0 0 4000 noreply\r\n%4000d\r\n", key, 1);
    }
    SAY(&client, "set %s 0 0 1\r\n2\r\n", key);
    cr_assert(eq(int, client.session->client_state.blocked, BLOCKED_TURN));
    run(MS(5000));
    network_set(false);
    run(STEP);
    cr_expect(has_got(&client, "STORED\r\n"));
}

Test(network_pause, short_stall_of_all_links_postpones_timeouts_only_briefly)
{
    begin(3, NULL);
    network_set(true);
    SAY(&client, "mg %s v\r\n", key);
    run(MS(400));
    path_set(2, false);
    run(MS(1800));
    cr_expect(has_got(&client, MISS));
}

Test(network_pause, remote_bulk_write_that_waits_for_lost_copies_is_not_refused)
{
    struct conn_row row = { .is_remote = true };

    begin(3, NULL);
    network_set(true);
    SAY(&other, "set %s 0 0 1\r\n1\r\n", own);
    run(MS(500));
    mesh.wire[0][1].link->copies.flight += FLOW_WINDOW_MIN;
    mesh.node[0].worker->peers->lossy_until = mesh.node[0].now + LINK_CONGESTED_FOR;
    mesh.wire[0][1].link->lossy_until = mesh.node[0].now + LINK_CONGESTED_FOR;
    client.session->client_state.row = &row;
    mesh.node[0].node->overload.reconnects_until = mesh.node[0].now + MS(5000);
    SAY(&client, "set %s 0 0 5000\r\n%5000d\r\n", own, 1);
    run(MS(700));
    cr_expect(eq(int, client.session->client_state.blocked, BLOCKED_NETWORK));
    mesh.wire[0][1].link->copies.flight -= FLOW_WINDOW_MIN;
    network_set(false);
    run(MS(1000));
    client.session->client_state.row = NULL;
    cr_expect(has_got(&client, "STORED\r\n"));
}

Test(network_pause, write_at_level_all_waits_for_its_replicas)
{
    begin(3, "write_level=all");
    network_set(true);
    SAY(&client, "set %s 0 0 1\r\n1\r\n", own);
    run(MS(5000));
    network_set(false);
    run(MS(1000));
    cr_expect(has_got(&client, "STORED\r\n"));
}

Test(network_pause, lock_waits_for_the_next_lease)
{
    begin(3, "write_levels=lock=quorum");
    mesh_key(&mesh, 0, "lock", 0, own);
    network_set(true);
    run(MS(1000));
    mesh.quorum = (struct view_quorum){
        .has_leases = true, .is_used = true, .lacks_lease = true, .ring.generation = 1
    };
    memset(mesh.quorum.agreed, 0xff, sizeof mesh.quorum.agreed);
    mesh_settle(&mesh);
    SAY(&client, "add %s 0 0 1\r\n1\r\n", own);
    run(MS(4000));
    cr_expect(has_got(&client, ""));
    network_set(false);
    atomic_store(&mesh.node[0].node->lease_until, mesh.node[0].now + MS(2000));
    run(MS(1000));
    cr_expect(has_got(&client, "STORED\r\n"));
}

Test(network_pause, one_of_two_nodes_waits_only_if_its_gateways_are_silent_too)
{
    begin(2, NULL);
    atomic_store(&mesh.node[0].node->gateway_heard_at, mesh.node[0].now);
    network_set(true);
    SAY(&client, "touch %s 0\r\n", key);
    run(MS(2000));
    cr_expect(has_got(&client, ""));
    atomic_store(&mesh.node[0].node->gateway_heard_at, mesh.node[0].now);
    run(MS(5500));
    cr_expect(has_got(&client, TIMED_OUT));
}
