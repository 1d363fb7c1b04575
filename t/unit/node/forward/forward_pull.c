/* Tests large values of another node for clients that read slowly or not at all. */
#include "mesh.h"
#include "node/session/worker_turn.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <string.h>

#define VALUE 1500000 /* bytes; more than one piece */

static struct mesh m;
static struct drive d, other;
static char far[64], ask[200];
static struct buf reply; /* to a get of that key, without END */

static void
begin(void)
{
    struct buf in = { 0 };

    mesh_init(&m, 2, (const char *const[]){ "peer_timeout=250ms", "item_size_max=2m", NULL });
    mesh_client(&m, 0, &d);
    mesh_client(&m, 0, &other);
    mesh_key(&m, 1, "far", 0, far);
    snprintf(ask, sizeof ask, "get %s %s %s\r\n", far, far, far);
    cr_assert(buf_printf(&in, "set %s 0 0 %d\r\n%*d\r\n", far, VALUE, VALUE, 7));
    cr_assert(buf_printf(&reply, "VALUE %s 0 %d\r\n%*d\r\n", far, VALUE, VALUE, 7));
    mesh_say(&m, &other, in.ptr, in.len, DRIVE_ALL);
    mesh_wait(&m, 2 * USEC_PER_SEC);
    other.got.len = 0;
    buf_free(&in);
}

static void
end(void)
{
    drive_fini(&d);
    drive_fini(&other);
    mesh_fini(&m);
    buf_free(&reply);
}

TestSuite(forward_pull, .init = begin, .fini = end);

/* The client d asks for the value three times, and reads nothing. */
static void
ask_only(void)
{
    m.slow = &d;
    (void)drive_turn(&d, ask, strlen(ask), DRIVE_ALL, 0);
}

static void
read_all(void)
{
    m.slow = NULL;
    (void)drive_turn(&d, "", 0, DRIVE_ALL, DRIVE_ALL);
    mesh_pump(&m);
}

static bool
has_values(const struct drive *c, unsigned count)
{
    bool ok = c->got.len == count * reply.len + strlen("END\r\n");

    for (unsigned i = 0; ok && i < count; i++) {
        ok = memcmp(c->got.ptr + i * reply.len, reply.ptr, reply.len) == 0;
    }
    return ok;
}

/* Returns how many replies pin the value at its primary. */
static unsigned
pins(void)
{
    struct store_ctx *ctx = m.node[1].worker->ctx;
    struct slice key = slice_of(far, strlen(far));
    struct store_hit hit;
    unsigned count;

    cr_assert(eq(int, store_get(ctx, key, store_hash(key), 0, &hit), STORE_HIT));
    count = value_pins(hit.pinned) - 1;
    store_unpin(ctx, hit.pinned);
    return count;
}

Test(forward_pull, client_that_does_not_read_costs_one_piece_and_no_timeout)
{
    ask_only();
    mesh_pump(&m);
    cr_expect(lt(i64, drive_metric(&m.node[0], M_RESP_BUF_BYTES), WORKER_OWES_MAX * 5 / 4));
    for (int i = 0; i < 100; i++) {
        mesh_wait(&m, 100 * USEC_PER_MSEC);
        cr_assert(not(m.wire[0][1].link->news_bad), "the primary is not silent");
    }
    mesh_say(&m, &other, ask, strlen(ask), DRIVE_ALL);
    cr_expect(has_values(&other, 3), "another client does not wait for it");
    read_all();
    cr_expect(has_values(&d, 3));
    cr_expect(zero(u32, pins()));
}

Test(forward_pull, value_is_that_of_the_time_of_the_get)
{
    char set[100];

    ask_only();
    mesh_pump(&m);
    snprintf(set, sizeof set, "set %s 0 0 1\r\nx\r\n", far);
    mesh_say(&m, &other, set, strlen(set), DRIVE_ALL);
    read_all();
    cr_expect(has_values(&d, 3));
}

Test(forward_pull, coalesced_get_is_read_at_its_own_speed)
{
    char one[100];

    snprintf(one, sizeof one, "get %s\r\n", far);
    ask_only();
    mesh_say(&m, &other, one, strlen(one), DRIVE_ALL);
    cr_expect(eq(i64, drive_metric(&m.node[0], M_COALESCED), 1));
    cr_expect(has_values(&other, 1));
    cr_expect(lt(i64, drive_metric(&m.node[0], M_RESP_BUF_BYTES), WORKER_OWES_MAX * 5 / 4));
    read_all();
    cr_expect(has_values(&d, 3));
    cr_expect(zero(u32, pins()));
}

Test(forward_pull, closed_client_releases_its_values)
{
    for (int has_replies = 0; has_replies < 2; has_replies++) {
        ask_only();
        if (has_replies) {
            mesh_pump(&m);
            cr_expect(ne(u32, pins(), 0));
        }
        drive_fini(&d);
        mesh_pump(&m);
        cr_expect(zero(u32, pins()), "%d", has_replies);
        cr_expect(zero(u32, m.node[0].worker->peers->request_used));
        mesh_client(&m, 0, &d);
    }
    cr_expect(zero(i64, drive_metric(&m.node[0], M_FORWARD_RETRIES)));
}

Test(forward_pull, reply_after_the_timeout_releases_its_values)
{
    m.mute[0][1] = true;
    ask_only();
    mesh_pump(&m);
    cr_expect(eq(u32, pins(), 3));
    mesh_wait(&m, 260 * USEC_PER_MSEC);
    cr_expect(eq(i64, drive_metric(&m.node[0], M_FORWARD_TIMEOUTS), 1));
    m.mute[0][1] = false;
    mesh_pump(&m);
    cr_expect(zero(u32, pins()));
}

Test(forward_pull, begun_value_that_the_primary_gives_up_closes_the_client)
{
    ask_only();
    mesh_pump(&m);
    session_shed_held(m.wire[0][1].peer, 2);
    cr_expect(ne(u32, pins(), 0), "not before its time");
    for (int i = 0; i < 4; i++) {
        mesh_wait(&m, USEC_PER_SEC);
    }
    session_shed_held(m.wire[0][1].peer, 2);
    cr_expect(zero(u32, pins()));
    read_all();
    cr_expect(d.session == NULL);
    cr_assert(lt(sz, d.got.len, reply.len));
    cr_expect(zero(int, memcmp(d.got.ptr, reply.ptr, d.got.len)), "nothing follows the part");
}

Test(forward_pull, broken_link_within_a_value_closes_the_client)
{
    ask_only();
    mesh_pump(&m);
    mesh_break(&m, 0, 1);
    read_all();
    cr_expect(d.session == NULL);
    cr_expect(zero(u32, pins()));
    cr_expect(zero(u32, m.node[0].worker->peers->request_used));
}

Test(forward_pull, failure_before_the_first_piece_is_a_miss)
{
    for (int is_shed = 0; is_shed < 2; is_shed++) {
        m.mute[0][1] = true;
        ask_only();
        mesh_pump(&m);
        for (int i = 0; is_shed && i < 2; i++) { /* only at the primary */
            worker_turn(m.node[1].worker, m.node[1].now += USEC_PER_SEC);
            session_shed_held(m.wire[0][1].peer, 0);
        }
        m.mute[0][1] = false;
        if (!is_shed) {
            struct link *l = m.wire[0][1].link;
            struct iovec from, to = link_rx_space(l);

            cr_assert(eq(int, session_tx(m.wire[0][1].peer, &from, 1), 1));
            memcpy(to.iov_base, from.iov_base, from.iov_len);
            cr_assert(link_rx(l, from.iov_len, m.node[0].now));
            cr_assert(l->paused != NULL);
            mesh_break(&m, 0, 1);
            mesh_wait(&m, 30 * USEC_PER_MSEC);
        }
        read_all();
        cr_assert(d.session != NULL);
        cr_expect(slice_is(slice_of(d.got.ptr, d.got.len), "END\r\n"), "%d", is_shed);
        drive_fini(&d);
        mesh_client(&m, 0, &d);
    }
}

Test(forward_pull, primary_that_stops_sends_what_it_holds)
{
    struct session *peer = m.wire[0][1].peer;

    ask_only();
    mesh_pump(&m);
    session_rx_end(peer);
    cr_expect(not(session_is_over(peer)));
    mesh_pump(&m);
    read_all();
    cr_expect(has_values(&d, 3));
}

/* Stores 24 values of 20,000 bytes at the other node, and makes a get of all and its reply. */
static void
many_store(struct buf *get, struct buf *want)
{
    struct buf set = { 0 };
    char key[64], prefix[24];

    cr_assert(buf_printf(get, "get"));
    for (int i = 0; i < 24; i++) {
        snprintf(prefix, sizeof prefix, "many%d-", i);
        mesh_key(&m, 1, prefix, 0, key);
        set.len = 0;
        cr_assert(buf_printf(&set, "set %s 0 0 20000\r\n%20000d\r\n", key, i));
        cr_assert(buf_printf(get, " %s", key));
        cr_assert(buf_printf(want, "VALUE %s 0 20000\r\n%20000d\r\n", key, i));
        mesh_say(&m, &other, set.ptr, set.len, DRIVE_ALL);
    }
    cr_assert(buf_printf(get, "\r\n") && buf_printf(want, "END\r\n"));
    buf_free(&set);
}

Test(forward_pull, held_values_of_a_multiget_share_a_round_trip)
{
    struct buf get = { 0 }, want = { 0 };
    unsigned trips = 0;

    many_store(&get, &want);
    (void)drive_turn(&d, get.ptr, get.len, DRIVE_ALL, DRIVE_ALL);
    for (; d.got.len < want.len && trips < 100; trips++) {
        m.deaf[0][1] = false;
        m.mute[0][1] = true;
        mesh_pump(&m);
        m.deaf[0][1] = true;
        m.mute[0][1] = false;
        mesh_pump(&m);
    }
    cr_expect(slice_eq(slice_of(d.got.ptr, d.got.len), slice_of(want.ptr, want.len)));
    cr_expect(eq(u32, trips, 2));
    cr_expect(zero(u32, m.node[0].worker->peers->request_used));
    buf_free(&get);
    buf_free(&want);
}

Test(forward_pull, client_that_closes_while_several_values_are_pulled_releases_them)
{
    struct buf get = { 0 }, want = { 0 };

    many_store(&get, &want);
    m.mute[0][1] = true;
    (void)drive_turn(&d, get.ptr, get.len, DRIVE_ALL, DRIVE_ALL);
    mesh_pump(&m);
    m.mute[0][1] = false;
    m.deaf[0][1] = true;
    mesh_pump(&m);
    cr_assert(lt(int, 1, __builtin_popcountll(m.wire[0][1].link->first->pulled)));
    drive_fini(&d);
    m.deaf[0][1] = false;
    mesh_pump(&m);
    cr_expect(zero(u32, m.node[0].worker->peers->request_used));
    for (unsigned i = 0; i < 24; i++) {
        char prefix[16];

        snprintf(prefix, sizeof prefix, "many%u-", i);
        mesh_key(&m, 1, prefix, 0, far);
        cr_expect(zero(u32, pins()), "%u", i);
    }
    mesh_client(&m, 0, &d);
    buf_free(&get);
    buf_free(&want);
}
