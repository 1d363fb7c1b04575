/*
 * overload.c - tests which clients wait, go first or are refused while a node is behind.
 */
#include "mesh.h"
#include "node/core/conn_table.h"
#include "node/core/overload_log.h"
#include "node/core/tenant.h"
#include "node/replication/request_dedup.h"
#include "node/session/session_impl.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

#define OVERLOADED "SERVER_ERROR the cache is overloaded; not executed\r\n"
#define TIMED_OUT  "SERVER_ERROR the owner of the key did not answer in time\r\n"
#define VALUE      4000
#define CROWD      40u
#define MANY       1600u

static struct mesh mesh;
static struct drive bulk, other, crowd[CROWD]; /* clients of node 0 */
static char local[64], remote[64], second[64], session[64];

static void
begin(const char *replicas)
{
    mesh.replicas = 0;
    mesh_init(&mesh, 2, (const char *const[]){ replicas, "write_levels=sess:=all", NULL });
    mesh.replicas = strcmp(replicas, "replicas=2") == 0 ? 2 : 1;
    mesh_settle(&mesh);
    mesh_key(&mesh, 0, "k", 0, local);
    mesh_key(&mesh, 1, "k", 0, remote);
    mesh_key(&mesh, 1, "k", 1, second);
    mesh_key(&mesh, 1, "sess:", 0, session);
    mesh_client(&mesh, 0, &bulk);
    mesh_client(&mesh, 0, &other);
    for (unsigned i = 0; i < CROWD; i++) {
        mesh_client(&mesh, 0, &crowd[i]);
    }
    mesh_pump(&mesh);
    for (unsigned i = 0; i < 8; i++) { /* until the ring is no longer new */
        mesh_wait(&mesh, USEC_PER_SEC / 4);
    }
}

static void
teardown(void)
{
    drive_fini(&bulk);
    drive_fini(&other);
    for (unsigned i = 0; i < CROWD; i++) {
        drive_fini(&crowd[i]);
    }
    mesh_fini(&mesh);
}

TestSuite(overload, .fini = teardown);

#define SAY(d, ...)                                                                                \
    do {                                                                                           \
        static char text[60000];                                                                   \
        size_t len = (size_t)snprintf(text, sizeof text, __VA_ARGS__);                             \
        cr_assert(eq(sz, drive_turn(d, text, len, DRIVE_ALL, DRIVE_ALL), len));                    \
    } while (0)

static bool
waits(const struct drive *d)
{
    return d->session->client_state.blocked != BLOCKED_NONE;
}

/* Shows the node that the client's replies are short, so that it forwards many at once. */
static void
warm_up(struct drive *d, const char *key)
{
    for (unsigned i = 0; i < 40; i++) {
        SAY(d, "delete %s\r\n", key);
        mesh_pump(&mesh);
    }
    d->got.len = 0;
}

/* Holds back what node 0 sends, and writes until the client has to wait. Returns the sets. */
static size_t
fill(struct drive *d, const char *key)
{
    size_t count = 0;

    warm_up(d, key);
    mesh.deaf[0][1] = true;
    for (; count < 1000 && !waits(d); count++) {
        SAY(d, "set %s 0 0 %d\r\n%*d\r\n", key, VALUE, VALUE, 1);
    }
    cr_assert(waits(d), "the client is never slowed down");
    return count;
}

static void
release(void)
{
    mesh.deaf[0][1] = false;
    mesh_pump(&mesh);
}

static bool
has_got(struct drive *d, const char *text)
{
    bool is_equal = slice_is(slice_of(d->got.ptr, d->got.len), text);

    d->got.len = 0;
    return is_equal;
}

/* Lets so many clients wait for 200 ms, and then give up. */
static void
give_up(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        SAY(&crowd[i], "get %s\r\nset %s 0 0 1\r\nx\r\n", second, remote);
    }
    mesh_wait(&mesh, 200 * USEC_PER_MSEC);
    for (unsigned i = 0; i < count; i++) {
        (void)session_survives_reset(crowd[i].session);
    }
}

Test(overload, writer_waits_for_its_primary_and_holds_up_no_get_or_session)
{
    begin("replicas=1");
    size_t count = fill(&bulk, remote);

    cr_expect(lt(sz, mesh.wire[0][1].link->out.unsent, FLOW_WINDOW_USUAL + 2 * VALUE));
    SAY(&other, "get %s\r\nset %s 0 0 1\r\nx\r\n", second, session);
    cr_expect(not(waits(&other)));
    release();
    cr_expect(has_got(&other, "END\r\nSTORED\r\n"));
    cr_expect(eq(sz, bulk.got.len, count * strlen("STORED\r\n")));
}

Test(overload, writer_at_level_one_waits_for_a_replica_until_that_stands_still)
{
    begin("replicas=2");
    size_t count = fill(&bulk, local);

    cr_expect(lt(sz, mesh.wire[0][1].link->out.unsent, 3 * FLOW_WINDOW_USUAL));
    mesh_wait(&mesh, LINK_STALL - LINK_SILENCE);
    cr_expect(waits(&bulk));
    mesh_wait(&mesh, 2 * LINK_SILENCE);
    cr_expect(eq(sz, bulk.got.len, count * strlen("STORED\r\n")));
    cr_expect(zero(u8, mesh.wire[0][1].link->gap));
}

Test(overload, commands_are_refused_only_after_several_clients_have_given_up)
{
    begin("replicas=1");
    (void)fill(&bulk, remote);
    SAY(&other, "set %s 0 0 1\r\nx\r\n", second);
    give_up(2);
    mesh_wait(&mesh, 20 * USEC_PER_MSEC);
    cr_expect(waits(&other));
    SAY(&crowd[2], "get %s\r\nset %s 0 0 1\r\nx\r\n", second, remote);
    (void)session_survives_reset(crowd[2].session);
    mesh_wait(&mesh, 20 * USEC_PER_MSEC);
    cr_expect(has_got(&other, OVERLOADED));
    release();
    SAY(&other, "get %s\r\n", second);
    mesh_pump(&mesh);
    cr_expect(has_got(&other, "END\r\n"), "a refused write is not executed");
}

Test(overload, clients_that_give_up_during_a_pause_cause_no_refusal)
{
    begin("replicas=1");
    (void)fill(&bulk, remote);
    SAY(&other, "set %s 0 0 1\r\nx\r\n", second);
    mesh_wait(&mesh, 300 * USEC_PER_MSEC);
    give_up(5);
    mesh_wait(&mesh, 20 * USEC_PER_MSEC);
    release();
    cr_expect(has_got(&other, "STORED\r\n"));
}

Test(overload, clients_that_have_given_up_during_a_pause_of_this_node_cause_no_refusal)
{
    begin("replicas=1");
    SAY(&crowd[10], "get %s\r\n", remote);
    mesh_pump(&mesh);
    mesh_wait(&mesh, 500 * USEC_PER_MSEC);
    (void)fill(&bulk, remote);
    SAY(&other, "set %s 0 0 1\r\nx\r\n", second);
    give_up(5);
    mesh_wait(&mesh, 20 * USEC_PER_MSEC);
    release();
    cr_expect(has_got(&other, "STORED\r\n"));
}

Test(overload, clients_that_keep_giving_up_cause_refusals_despite_stalls)
{
    begin("replicas=1");
    mesh.node[0].settings.cluster.peer_timeout = 60 * USEC_PER_SEC;
    (void)fill(&bulk, remote);
    mesh_wait(&mesh, LINK_STALL);
    for (unsigned i = 0; i < 10; i++) {
        SAY(&crowd[i], "get %s\r\nset %s 0 0 1\r\nx\r\n", second, remote);
        cr_assert(waits(&crowd[i]));
        (void)session_survives_reset(crowd[i].session);
        mesh_wait(&mesh, 240 * USEC_PER_MSEC);
    }
    SAY(&other, "set %s 0 0 1\r\nx\r\n", second);
    mesh_wait(&mesh, 100 * USEC_PER_MSEC);
    cr_expect(has_got(&other, OVERLOADED));
}

Test(overload, deletes_and_quiet_writes_are_never_refused_and_keep_their_order)
{
    begin("replicas=1");
    SAY(&other, "set %s 0 0 1\r\n0\r\n", second);
    mesh_pump(&mesh);
    (void)fill(&bulk, remote);
    SAY(&other,
        "get %s\r\nset %s 0 0 1\r\n1\r\ndelete %s\r\nadd %s 0 0 1 noreply\r\n2\r\n"
        "append %s 0 0 1 noreply\r\n3\r\n",
        second, second, second, second, second);
    give_up(3);
    cr_expect(session_survives_reset(other.session));
    mesh_wait(&mesh, 20 * USEC_PER_MSEC);
    cr_expect(waits(&other));
    release();
    SAY(&crowd[9], "mg %s v\r\n", second);
    mesh_pump(&mesh);
    cr_expect(has_got(&crowd[9], "VA 2\r\n23\r\n"));
}

Test(overload, loaders_that_close_after_quiet_writes_cause_no_refusal)
{
    begin("replicas=1");
    (void)fill(&bulk, remote);
    SAY(&other, "set %s 0 0 1\r\nx\r\n", second);
    for (unsigned i = 0; i < 5; i++) {
        SAY(&crowd[i], "set %s 0 0 1 noreply\r\nx\r\n", remote);
    }
    mesh_wait(&mesh, 200 * USEC_PER_MSEC);
    for (unsigned i = 0; i < 5; i++) {
        session_rx_end(crowd[i].session);
    }
    mesh_wait(&mesh, 20 * USEC_PER_MSEC);
    release();
    cr_expect(has_got(&other, "STORED\r\n"));
}

Test(overload, other_commands_that_delete_are_never_refused)
{
    begin("replicas=1");
    drive_fini(&crowd[9]);
    drive_init(&crowd[9], &mesh.node[0], SESSION_RESP);
    session_set_driver(crowd[9].session, &crowd[9]);
    (void)fill(&bulk, remote);
    SAY(&other, "touch %s -1\r\n", second);
    SAY(&crowd[9], "*3\r\n$7\r\nDELIFEQ\r\n$%zu\r\n%s\r\n$1\r\nx\r\n", strlen(second), second);
    give_up(3);
    mesh_wait(&mesh, 20 * USEC_PER_MSEC);
    release();
    cr_expect(has_got(&other, "NOT_FOUND\r\n"));
    cr_expect(has_got(&crowd[9], ":0\r\n"));
}

Test(overload, wait_for_a_silent_primary_ends_after_peer_timeout)
{
    begin("replicas=1");
    (void)fill(&bulk, remote);
    SAY(&other, "set %s 0 0 1\r\nx\r\n", second);
    for (unsigned i = 0; i < 11; i++) {
        cr_expect(waits(&other) || i > 9);
        mesh_wait(&mesh, 100 * USEC_PER_MSEC);
    }
    cr_expect(not(waits(&other)));
}

/* Lets node 1 answer late once, and then holds back what node 0 sends. */
static void
congest(void)
{
    mesh.deaf[0][1] = true;
    SAY(&bulk, "get %s\r\n", remote);
    mesh_wait(&mesh, LINK_LATE);
    release();
    mesh.deaf[0][1] = true;
}

/* Waits for four timeouts, in which the link reconnects and its circuit breaker opens. */
static void
time_out(void)
{
    for (unsigned i = 0; i < 16; i++) {
        SAY(&crowd[i], "touch %s 0\r\n", remote);
        mesh_wait(&mesh, 250 * USEC_PER_MSEC);
        if (i % 8 == 3) {
            mesh_break(&mesh, 0, 1);
        }
    }
}

Test(overload, deletes_and_quiet_writes_outlast_the_timeouts_of_a_congested_link)
{
    begin("replicas=1");
    warm_up(&other, second);
    SAY(&other, "set %s 0 0 1\r\n0\r\n", second);
    mesh_pump(&mesh);
    congest();
    SAY(&other, "delete %s\r\nadd %s 0 0 1 noreply\r\n1\r\n", second, second);
    cr_expect(session_survives_reset(other.session));
    time_out();
    cr_assert(eq(int, mesh.wire[0][1].link->breaker.state != BREAKER_CLOSED, true));
    SAY(&crowd[20], "append %s 0 0 1 noreply\r\n2\r\n", second);
    time_out();
    release();
    for (unsigned i = 0; i < 30; i++) { /* until the circuit breaker has closed */
        mesh_wait(&mesh, 250 * USEC_PER_MSEC);
    }
    SAY(&crowd[21], "mg %s v\r\n", second);
    mesh_pump(&mesh);
    cr_expect(has_got(&crowd[21], "VA 2\r\n12\r\n"));
}

/* Returns true if a delete that is sent now takes effect once the link works again. */
static bool
delete_outlasts_timeouts(void)
{
    mesh.deaf[0][1] = true;
    SAY(&other, "delete %s\r\n", second);
    time_out();
    release();
    for (unsigned i = 0; i < 30; i++) {
        mesh_wait(&mesh, 250 * USEC_PER_MSEC);
    }
    return has_got(&other, "NOT_FOUND\r\n");
}

Test(overload, delete_is_kept_if_the_node_accepts_a_new_connection_after_its_timeouts)
{
    begin("replicas=1");
    const struct link *l = mesh.wire[0][1].link;

    mesh.deaf[0][1] = true;
    for (unsigned i = 0; l->breaker.state != BREAKER_OPEN; i++) {
        cr_assert(lt(uint, i, CROWD));
        SAY(&crowd[i], "touch %s 0\r\n", remote);
        mesh_wait(&mesh, 50 * USEC_PER_MSEC);
    }
    mesh_break(&mesh, 0, 1);
    mesh_wait(&mesh, 50 * USEC_PER_MSEC);
    cr_expect(delete_outlasts_timeouts());
}

Test(overload, delete_for_a_silent_node_is_kept_only_while_clients_flood_the_network)
{
    begin("replicas=1");
    mesh.cut[0][1] = mesh.deaf[0][1] = true;
    SAY(&other, "delete %s\r\n", second);
    mesh_wait(&mesh, 1100 * USEC_PER_MSEC);
    cr_expect(has_got(&other, TIMED_OUT));
    mesh.node[0].node->overload.wasted_at = mesh.node[0].now;
    SAY(&other, "delete %s\r\n", second);
    time_out();
    cr_expect(has_got(&other, ""));
    mesh.cut[0][1] = false;
    release();
    for (unsigned i = 0; i < 8; i++) {
        mesh_wait(&mesh, 250 * USEC_PER_MSEC);
    }
    cr_expect(has_got(&other, "NOT_FOUND\r\n"));
}

Test(overload, receive_buffers_regrow_after_the_last_wasted_value)
{
    static const struct {
        int seconds, bytes;
    } rows[] = { { 0, 2304 }, { 9, 2304 }, { 10, 4608 }, { 17, 36864 }, { 18, 0 } };

    begin("replicas=1");
    struct node *n = mesh.node[0].node;

    cr_expect(eq(int, overload_log_input_max(n, NULL, 1), 0));
    n->overload.wasted_at = 1;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        cr_expect(eq(int, overload_log_input_max(n, NULL, 1 + rows[i].seconds * USEC_PER_SEC),
                     rows[i].bytes));
    }
}

/* Puts the client "other" on another machine, and lets the copies of node 0 lag. */
static void
lag(bool is_lossy)
{
    static struct conn_row far = { .peer = { .kind = CONN_TCP }, .is_remote = true };

    begin("replicas=2");
    other.session->client_state.row = &far;
    mesh.deaf[0][1] = true;
    for (unsigned i = 0; i < 10; i++) {
        SAY(&bulk, "set %s 0 0 %d\r\n%*d\r\n", local, VALUE, VALUE, 1);
    }
    mesh_wait(&mesh, LINK_LATE + LINK_LAG);
    mesh.node[0].worker->peers->lossy_until = mesh.wire[0][1].link->lossy_until =
        is_lossy ? mesh.node[0].now + LINK_CONGESTED_FOR : 0;
}

static void
write_long_value(struct drive *d)
{
    SAY(d, "set %s 0 0 %d\r\n%*d\r\n", local, 2 * VALUE, 2 * VALUE, 1);
}

Test(overload, remote_bulk_write_waits_while_copies_lag_on_a_lossy_network)
{
    lag(true);
    write_long_value(&other);
    cr_expect(overload_log_input_max(mesh.node[0].node, NULL, mesh.node[0].now) > 0);
    for (unsigned i = 0; i < 6; i++) {
        mesh_wait(&mesh, 100 * USEC_PER_MSEC);
    }
    cr_expect(waits(&other), "although the link counts as stalled");
    cr_expect(session_any_is_behind(mesh.node[0].worker), "a stop waits for it");
    release();
    mesh_wait(&mesh, 20 * USEC_PER_MSEC);
    cr_expect(has_got(&other, "STORED\r\n"));
}

Test(overload, remote_bulk_write_does_not_wait_for_copies_without_packet_loss)
{
    lag(false);
    write_long_value(&other);
    cr_expect(has_got(&other, "STORED\r\n"));
}

Test(overload, remote_bulk_write_does_not_wait_for_a_paused_node_beside_another_lossy_link)
{
    lag(true);
    mesh.wire[0][1].link->lossy_until = 0;
    write_long_value(&other);
    cr_expect(has_got(&other, "STORED\r\n"));
}

Test(overload, bulk_write_among_reconnects_is_not_refused_for_an_earlier_loss)
{
    lag(true);
    mesh.node[0].worker->peers->lossy_until -= 2 * USEC_PER_SEC;
    write_long_value(&other);
    for (unsigned i = 0; i < 16; i++) {
        overload_log_add_reconnect(mesh.node[0].node, mesh.node[0].now);
    }
    release();
    mesh_wait(&mesh, 20 * USEC_PER_MSEC);
    cr_expect(has_got(&other, "STORED\r\n"));
}

Test(overload, local_short_and_awaited_writes_do_not_wait_for_the_network)
{
    lag(true);
    write_long_value(&crowd[1]);
    cr_expect(has_got(&crowd[1], "STORED\r\n"));
    SAY(&other, "set %s 0 0 1\r\nx\r\n", local);
    cr_expect(has_got(&other, "STORED\r\n"));
    SAY(&other, "set %s 0 0 %d\r\n%*d\r\n", session, 2 * VALUE, 2 * VALUE, 1);
    cr_expect(not(waits(&other)));
}

Test(overload, bulk_write_among_reconnects_is_refused_late_and_a_delete_behind_it_runs)
{
    lag(true);
    SAY(&other, "set %s 0 0 %d\r\n%*d\r\ndelete %s\r\n", local, 2 * VALUE, 2 * VALUE, 1, local);
    for (unsigned i = 0; i < 16; i++) {
        overload_log_add_reconnect(mesh.node[0].node, mesh.node[0].now);
    }
    release();
    mesh_wait(&mesh, 300 * USEC_PER_MSEC);
    cr_expect(waits(&other), "its client has probably gone");
    mesh_wait(&mesh, 300 * USEC_PER_MSEC);
    cr_expect(has_got(&other, OVERLOADED "DELETED\r\n"));
}

Test(overload, refused_delete_is_kept_as_long_as_the_rest_of_its_stream)
{
    begin("replicas=1");
    struct view *view = (struct view *)atomic_load(&mesh.node[1].node->view);

    warm_up(&other, second);
    congest();
    release();
    mesh.mute[0][1] = view->waits = true;
    SAY(&other, "delete %s\r\n", second);
    mesh_pump(&mesh);
    mesh.deaf[0][1] = true;
    SAY(&other, "delete %s\r\n", remote);
    mesh.mute[0][1] = view->waits = false;
    for (unsigned i = 0; i < 30; i++) {
        mesh_wait(&mesh, 50 * USEC_PER_MSEC);
    }
    release();
    mesh_wait(&mesh, 50 * USEC_PER_MSEC);
    cr_expect(has_got(&other, "NOT_FOUND\r\nNOT_FOUND\r\n"));
}

Test(overload, kept_delete_that_may_have_run_leaves_no_old_value)
{
    begin("replicas=1");
    SAY(&other, "set %s 0 0 1\r\n0\r\n", second);
    mesh_pump(&mesh);
    congest();
    SAY(&other, "delete %s\r\n", second);
    request_dedup_miss_all(mesh.node[1].node->requests, mesh.node[1].now);
    mesh_break(&mesh, 0, 1);
    mesh_wait(&mesh, 100 * USEC_PER_MSEC);
    release();
    cr_expect(has_got(&other, "STORED\r\n" TIMED_OUT));
    SAY(&other, "get %s\r\n", second);
    mesh_pump(&mesh);
    cr_expect(has_got(&other, "END\r\n"));
}

Test(overload, kept_delete_keeps_later_commands_of_its_client_but_no_get_of_another)
{
    begin("replicas=1");
    warm_up(&other, second);
    congest();
    SAY(&other, "delete %s\r\nget %s\r\n", second, remote);
    SAY(&crowd[0], "get %s\r\n", remote);
    SAY(&other, "set %s 0 0 1\r\n0\r\n", second);
    mesh_wait(&mesh, 1100 * USEC_PER_MSEC);
    cr_expect(has_got(&crowd[0], "END\r\n"));
    release();
    cr_expect(has_got(&other, "NOT_FOUND\r\nEND\r\nSTORED\r\n"));
}

Test(overload, get_of_a_new_connection_counts_as_large_as_earlier_first_replies)
{
    begin("replicas=1");
    SAY(&other, "set %s 0 0 40000\r\n%40000d\r\n", remote, 1);
    for (unsigned i = 0; i < 3; i++) {
        mesh_pump(&mesh);
        SAY(&crowd[i], "get %s\r\n", remote);
    }
    mesh_pump(&mesh);
    mesh.deaf[0][1] = true;
    for (unsigned i = 3; i < CROWD; i++) {
        char key[64];

        mesh_key(&mesh, 1, "k", i, key);
        SAY(&crowd[i], "get %s\r\n", key);
    }
    cr_expect(waits(&crowd[CROWD - 1]));
}

Test(overload, primary_that_is_slow_to_send_its_replies_expires_no_delete)
{
    begin("replicas=1");
    mesh.node[0].settings.cluster.peer_timeout = 100 * USEC_PER_MSEC;
    SAY(&other, "set %s 0 0 40000\r\n%40000d\r\nset %s 0 0 1\r\n0\r\n", remote, 1, second);
    mesh_pump(&mesh);
    mesh.mute[0][1] = true;
    mesh.wire[0][1].link->congested_until = mesh.node[0].now + LINK_CONGESTED_FOR;
    mesh.wire[0][1].link->window[0].growth = 1 << 30;
    for (unsigned i = 0; i < 8 * CROWD; i++) {
        SAY(&crowd[i % CROWD], "mg %s v\r\n", remote);
    }
    SAY(&other, "delete %s\r\n", second);
    mesh_pump(&mesh);
    cr_assert(mesh.wire[0][1].peer->client_state.in.rest.len > 0, "the primary has paused");
    for (unsigned i = 0; i < 8; i++) {
        mesh_wait(&mesh, 50 * USEC_PER_MSEC);
    }
    mesh.mute[0][1] = false;
    mesh_pump(&mesh);
    cr_expect(has_got(&other, "STORED\r\nSTORED\r\nDELETED\r\n"));
}

Test(overload, delete_fails_if_its_primary_does_not_answer_at_all)
{
    begin("replicas=1");
    mesh.deaf[0][1] = true;
    SAY(&other, "delete %s\r\n", second);
    mesh_wait(&mesh, USEC_PER_SEC);
    cr_expect(has_got(&other, TIMED_OUT));
}

Test(overload, delete_fails_once_a_congested_link_has_long_been_silent)
{
    begin("replicas=1");
    congest();
    SAY(&other, "delete %s\r\n", second);
    for (usec_t t = 0; t < LINK_CONGESTED_FOR + USEC_PER_SEC; t += USEC_PER_SEC / 2) {
        cr_expect(other.got.len == 0 || t >= LINK_CONGESTED_FOR);
        mesh_wait(&mesh, USEC_PER_SEC / 2);
    }
    cr_expect(other.got.len > 12 && memcmp(other.got.ptr, "SERVER_ERROR", 12) == 0);
}

Test(overload, quiet_writes_that_fill_the_buffers_close_no_client)
{
    static struct drive many[MANY];
    static char request[41000];
    size_t size = 0, sent[MANY];

    begin("replicas=1");
    (void)fill(&bulk, remote);
    for (unsigned i = 0; i < 10; i++) {
        size += (size_t)sprintf(request + size, "set %s 0 0 %d noreply\r\n%*d\r\n%s", remote, VALUE,
                                VALUE, 1, i == 9 ? "mn\r\n" : "");
    }
    for (unsigned i = 0; i < MANY; i++) {
        mesh_client(&mesh, 0, &many[i]);
        sent[i] = drive_turn(&many[i], request, size, DRIVE_ALL, DRIVE_ALL);
    }
    cr_expect(eq(int, mesh.node[0].worker->buffers.level, BUFFER_CRITICAL));
    SAY(&other, "get %s\r\n", local);
    cr_expect(has_got(&other, "END\r\n"), "a short request is still read");
    release();
    for (unsigned i = 0; i < MANY; i++) {
        cr_assert(many[i].session != NULL);
        session_poll(mesh.node[0].worker);
        mesh_say(&mesh, &many[i], request + sent[i], size - sent[i], DRIVE_ALL);
        cr_expect(has_got(&many[i], "MN\r\n"));
        drive_fini(&many[i]);
    }
    cr_expect(zero(i64, drive_metric(&mesh.node[0], M_READ_BUF_OOM)));
}

static void
tenant_set(struct drive *d, const char *name)
{
    d->session->client_state.tenant =
        tenant_new(mesh.node[0].node, slice_of(name, strlen(name)), SLICE(""));
}

/* Returns how many clients of the crowd get a turn before the other one. */
static unsigned
turns_before_other(void)
{
    unsigned count = 0;

    for (struct session *s; (s = session_next_woken(mesh.node[0].worker)) != other.session;) {
        if (s == NULL) { /* the window is full again */
            mesh.node[0].worker->fair.worker.flight = 0;
            mesh.wire[0][1].link->window[FLOW_WINDOW_WRITE].growth += 2 * VALUE;
        } else {
            (void)drive_turn(session_driver(s), "", 0, DRIVE_ALL, DRIVE_ALL);
            count++;
        }
    }
    (void)drive_turn(&other, "", 0, DRIVE_ALL, DRIVE_ALL);
    return count;
}

Test(overload, tenant_with_one_connection_does_not_wait_for_all_those_of_another_at_a_link)
{
    begin("replicas=1");
    (void)fill(&bulk, remote);
    tenant_set(&other, "small");
    for (unsigned i = 0; i < CROWD; i++) {
        SAY(&crowd[i], "set %s 0 0 %d\r\n%*d\r\n", remote, VALUE, VALUE, 1);
    }
    SAY(&other, "set %s 0 0 1\r\nx\r\n", second);
    cr_assert(waits(&other));
    cr_expect(lt(uint, turns_before_other(), 6));
}

Test(overload, tenant_that_has_had_less_passes_full_windows_until_it_has_caught_up)
{
    unsigned count = 0;

    begin("replicas=1");
    warm_up(&other, second);
    (void)fill(&bulk, remote);
    for (unsigned i = 0; i < CROWD; i++) {
        SAY(&crowd[i], "set %s 0 0 %d\r\n%*d\r\n", remote, VALUE, VALUE, 1);
    }
    for (unsigned i = 0; i < 10; i++) { /* the turns of the large tenant */
        mesh.wire[0][1].link->window[FLOW_WINDOW_WRITE].growth += VALUE + FLOW_WINDOW_COMMAND;
        mesh_pump(&mesh);
    }
    tenant_set(&other, "small");
    for (; count < 100 && !waits(&other); count++) {
        SAY(&other, "set %s 0 0 %d\r\n%*d\r\n", second, VALUE, VALUE, 1);
    }
    cr_expect(epsilon_eq(dbl, count, 11, 2));
}

static nsec_t
slow_clock(void)
{
    static nsec_t now;

    return now += 100 * NSEC_PER_USEC;
}

Test(overload, tenants_take_turns_at_a_worker)
{
    begin("replicas=1");
    mesh.node[0].worker->time_slice.clock = slow_clock;
    tenant_set(&other, "small");
    SAY(&other, "get %s\r\n", local);
    for (unsigned i = 0; i < CROWD; i++) {
        tenant_set(&crowd[i], "large");
        SAY(&crowd[i], "get %s\r\n", local);
    }
    cr_assert(waits(&crowd[CROWD - 1]));
    SAY(&other, "get %s\r\n", local);
    cr_expect(lt(uint, turns_before_other(), 6));
    cr_expect(has_got(&other, "END\r\nEND\r\n"));
}

/* The sender stands for many, or for one of a release without windows. */
Test(overload, primary_stops_reading_from_a_peer_before_a_replica_misses_a_write)
{
    struct drive far;

    begin("replicas=2");
    mesh_client(&mesh, 1, &far);
    warm_up(&far, local);
    mesh.deaf[0][1] = true;
    for (unsigned i = 0; i < 240; i++) {
        mesh.wire[1][0].link->window[FLOW_WINDOW_WRITE].growth = 1 << 30;
        SAY(&far, "set %s 0 0 40000\r\n%40000d\r\n", local, 1);
        mesh_pump(&mesh);
    }
    cr_expect(zero(u8, mesh.wire[0][1].link->gap));
    release();
    for (unsigned i = 0; i < 10; i++) {
        mesh_wait(&mesh, 10 * USEC_PER_MSEC);
    }
    cr_expect(eq(sz, far.got.len, 240 * strlen("STORED\r\n")));
    drive_fini(&far);
}
