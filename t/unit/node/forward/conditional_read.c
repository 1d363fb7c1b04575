/* Tests reads for which the primary confirms a copy instead of sending the value. */
#include "effort.h"
#include "mesh.h"
#include "store/store_admin.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <string.h>

/* Bytes of a value that is copied, pinned, chunked, and held until it is pulled. */
static const size_t sizes[] = { 1500, 20000, 60000, 700000 };

static struct mesh m;
static struct drive d, other, primary; /* the first two are clients of node 0 */
static char far[64], get[100];

/* Node 1 is the primary of `far`. With two replicas, node 0 has the other. */
static void
begin_with(unsigned replicas, const char *option)
{
    mesh_init(&m, 2, (const char *const[]){ "peer_timeout=250ms", option, NULL });
    m.replicas = replicas;
    mesh_settle_and_sweep(&m);
    mesh_client(&m, 0, &d);
    mesh_client(&m, 0, &other);
    mesh_client(&m, 1, &primary);
    mesh_key(&m, 1, "far", 0, far);
    snprintf(get, sizeof get, "get %s\r\n", far);
}

static void
end(void)
{
    drive_fini(&d);
    drive_fini(&other);
    drive_fini(&primary);
    mesh_pump(&m);
    for (unsigned i = 0; i < m.count; i++) {
        cr_expect(zero(sz, m.node[i].worker->replyq.pinned_bytes));
        cr_expect(zero(i64, drive_metric(&m.node[i], M_RESP_BUF_BYTES)));
    }
    mesh_fini(&m);
}

static void
say(struct drive *c, const char *text)
{
    c->got.len = 0;
    mesh_say(&m, c, text, strlen(text), DRIVE_ALL);
}

/* Sends without waiting for the reply. */
static void
send_only(struct drive *c, const char *text)
{
    c->got.len = 0;
    (void)drive_turn(c, text, strlen(text), DRIVE_ALL, DRIVE_ALL);
}

/* The values differ only in their last byte. */
static void
set(size_t len, int last)
{
    struct buf in = { 0 };

    cr_assert(buf_printf(&in, "set %s 5 0 %zu\r\n%*d\r\n", far, len, (int)len, last));
    mesh_say(&m, &primary, in.ptr, in.len, DRIVE_ALL);
    buf_free(&in);
}

static int64_t
confirmed(void)
{
    return drive_metric(&m.node[0], M_SAME_READS);
}

/* Stores a value, and reads it until node 0 has a copy. */
static void
warm(size_t len)
{
    set(len, 1);
    for (int i = 0; i < 3; i++) {
        say(&d, get);
    }
}

/* True if the client has got what the primary's own client gets for that text. */
static bool
got_reply_to(const struct drive *c, const char *text)
{
    say(&primary, text);
    return slice_eq(slice_of(c->got.ptr, c->got.len), slice_of(primary.got.ptr, primary.got.len));
}

static void
for_each_copy(void (*check)(size_t len))
{
    for (unsigned replicas = 1; replicas <= 2; replicas++) {
        for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
            begin_with(replicas, NULL);
            warm(sizes[i]);
            check(sizes[i]);
            end();
        }
    }
}

static void
check_forms(size_t len)
{
    static const char *const forms[] = {
        "get #\r\n",     "gets #\r\n", "get absent # #x\r\n",
        "gat 100 #\r\n", "mg # v\r\n", "mg # s v t f c k Oab q\r\nmn\r\n",
    };

    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        int64_t reads = confirmed(), bytes = drive_metric(&m.node[0], M_SAME_BYTES);
        struct buf text = { 0 };

        for (const char *at = forms[i]; *at; at++) {
            bool is_key = *at == '#';

            cr_assert(buf_add(&text, is_key ? far : at, is_key ? strlen(far) : 1));
        }
        cr_assert(buf_add(&text, "", 1));
        say(&d, text.ptr);
        cr_expect(got_reply_to(&d, text.ptr), "%zu: %s", len, text.ptr);
        cr_expect(eq(i64, confirmed(), reads + 1), "%zu: %s", len, text.ptr);
        cr_expect(eq(i64, drive_metric(&m.node[0], M_SAME_BYTES), bytes + (int64_t)len));
        buf_free(&text);
    }
    cr_expect(eq(int, drive_metric(&m.node[0], M_KEPT_BYTES) > 0, m.replicas == 1));
}

Test(conditional_read, confirmed_copy_gives_the_reply_of_the_primary)
{
    for_each_copy(check_forms);
}

static void
check_changes(size_t len)
{
    int64_t before = confirmed();
    char delete[100];

    m.held[1][0] = true; /* the replica stays behind */
    set(len, 2);
    say(&d, get);
    cr_expect(got_reply_to(&d, get), "%zu", len);
    snprintf(delete, sizeof delete, "delete %s\r\n", far);
    say(&primary, delete);
    say(&d, get);
    cr_expect(eq(sz, d.got.len, strlen("END\r\n")));
    cr_expect(eq(i64, confirmed(), before));
    m.held[1][0] = false;
}

Test(conditional_read, outdated_copy_is_not_used)
{
    for_each_copy(check_changes);
}

static void
check_copy_is_taken_early(size_t len)
{
    int64_t before = confirmed();
    struct buf old = d.got;

    d.got = (struct buf){ 0 };
    m.mute[0][1] = true;
    send_only(&d, get);
    mesh_pump(&m);
    set(len, 2);
    cr_assert(store_set_limit(m.node[0].node->store, 32u << 20));
    kept_values_tick(m.node[0].worker->ctx); /* drops all kept copies */
    m.mute[0][1] = false;
    mesh_pump(&m);
    cr_expect(eq(i64, confirmed(), before + 1));
    cr_expect(slice_eq(slice_of(d.got.ptr, d.got.len), slice_of(old.ptr, old.len)));
    buf_free(&old);
}

Test(conditional_read, copy_that_is_replaced_before_the_reply_is_still_delivered)
{
    for_each_copy(check_copy_is_taken_early);
}

static void
check_retry(size_t len)
{
    int64_t before = confirmed();

    send_only(&d, get);
    mesh_break(&m, 0, 1);
    for (int i = 0; i < 20; i++) {
        mesh_wait(&m, 10 * USEC_PER_MSEC);
    }
    cr_expect(got_reply_to(&d, get), "%zu", len);
    cr_expect(eq(i64, confirmed(), before + 1));
}

Test(conditional_read, retry_keeps_its_copy)
{
    for_each_copy(check_retry);
}

static void
check_timeout(size_t len)
{
    m.held[0][1] = true;
    send_only(&d, get);
    for (int i = 0; i < 10; i++) {
        mesh_wait(&m, 100 * USEC_PER_MSEC);
    }
    cr_expect(eq(sz, d.got.len, strlen("END\r\n")), "%zu", len);
    cr_expect(zero(sz, m.node[0].worker->replyq.pinned_bytes));
    cr_expect(zero(i64, drive_metric(&m.node[0], M_RESP_BUF_BYTES)));
    m.held[0][1] = false;
}

Test(conditional_read, copy_is_not_served_without_its_primary)
{
    for_each_copy(check_timeout);
}

static void
check_coalesced(size_t len)
{
    send_only(&d, get);
    send_only(&other, get);
    cr_expect(eq(i64, drive_metric(&m.node[0], M_COALESCED), 1), "%zu", len);
    drive_fini(&d);
    mesh_client(&m, 0, &d);
    mesh_pump(&m);
    cr_expect(got_reply_to(&other, get), "%zu", len);
}

Test(conditional_read, coalesced_get_has_its_own_copy_when_the_first_client_closes)
{
    for_each_copy(check_coalesced);
}

static void
check_local_retry(size_t len)
{
    m.held[0][1] = true;
    send_only(&d, get);
    m.place[1] = RING_SYNCING;
    m.dead[1] = true;
    mesh_view(&m, 0, (const bool[MESH_MAX]){ true, true });
    mesh_break(&m, 0, 1);
    for (int i = 0; i < 40; i++) {
        mesh_wait(&m, 10 * USEC_PER_MSEC);
    }
    cr_expect(m.replicas == 2 ? got_reply_to(&d, get) : d.got.len == strlen("END\r\n"), "%zu", len);
}

Test(conditional_read, command_that_runs_here_after_a_failover_drops_its_copy)
{
    for_each_copy(check_local_retry);
}

static void
check_slow_client(size_t len)
{
    struct buf many = { 0 };
    size_t one = d.got.len;

    while (m.wire[0][1].link->read_credit < 100) {
        say(&d, get);
    }
    for (int i = 0; i < 100; i++) {
        cr_assert(buf_add(&many, get, strlen(get)));
    }
    m.slow = &d;
    d.got.len = 0;
    (void)drive_turn(&d, many.ptr, many.len, DRIVE_ALL, 0);
    mesh_pump(&m);
    cr_expect(lt(i64, drive_metric(&m.node[0], M_RESP_BUF_BYTES), 2 * WORKER_OWES_MAX), "%zu", len);
    cr_expect(lt(sz, m.node[0].worker->replyq.pinned_bytes, 2 * WORKER_OWES_MAX), "%zu", len);
    m.slow = NULL;
    for (int i = 0; i < 200 && d.got.len < 100 * one; i++) {
        (void)drive_turn(&d, "", 0, DRIVE_ALL, DRIVE_ALL);
        mesh_pump(&m);
    }
    cr_expect(eq(sz, d.got.len, 100 * one));
    cr_expect(ge(i64, confirmed(), 100), "%zu", len);
    buf_free(&many);
}

Test(conditional_read, client_that_does_not_read_holds_few_copies, LONG_ONLY)
{
    for_each_copy(check_slow_client);
}

Test(conditional_read, short_values_end_the_lookups)
{
    begin_with(2, NULL);
    warm(2000);
    cr_assert(ne(u32, m.wire[0][1].link->read_credit, 0));
    set(200, 1);
    for (int64_t before = confirmed(), i = 0; i < 200; i++) {
        say(&d, get);
        cr_assert(eq(i64, confirmed(), before));
    }
    cr_expect(zero(u32, m.wire[0][1].link->read_credit));
    end();
}

Test(conditional_read, flag_j_of_a_client_is_no_tag)
{
    char text[100];

    begin_with(1, NULL);
    set(2000, 1);
    snprintf(text, sizeof text, "mg %s v J1\r\n", far);
    for (int i = 0; i < 4; i++) {
        say(&d, text);
        cr_expect(got_reply_to(&d, text));
    }
    cr_expect(zero(i64, drive_metric(&m.node[0], M_KEPT_BYTES)));
    end();
}

Test(conditional_read, values_with_equal_cas_differ)
{
    begin_with(1, "cas=no");
    warm(2000);
    check_changes(2000);
    end();
}

Test(conditional_read, only_links_between_zones_count_bytes_and_confirm_medium_values)
{
    static const struct {
        const char *own, *peer;
        bool crosses;
    } rows[] = { { "zone=a", "b", true },
                 { "zone=a", "a", false },
                 { "zone=a", "", false },
                 { NULL, "b", false } };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        begin_with(2, rows[i].own);
        struct view *v = m.node[0].node->view;

        snprintf(v->node[1].info.zone, sizeof v->node[1].info.zone, "%s", rows[i].peer);
        v->number = ++m.view;
        warm(300);
        cr_expect(eq(i64, confirmed(), rows[i].crosses ? 2 : 0), "%zu", i);
        cr_expect(eq(int, drive_metric(&m.node[0], M_CROSS_ZONE_IN) > 300, rows[i].crosses));
        cr_expect(eq(int, drive_metric(&m.node[0], M_CROSS_ZONE_OUT) > 100, rows[i].crosses));
        end();
    }
}
