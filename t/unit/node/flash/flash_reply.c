/*
 * flash_reply.c - tests the commands of a standalone node's clients on values that are on flash.
 */
#include "flash_rig.h"
#include "node/flash/flash_admit.h"
#include "node/peer/peers.h"
#include "node/replication/resync/page_pull.h"
#include "node/wal/wal_buffer.h"
#include "store/store_flash.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>

#define LEN  8000u /* bytes */
#define MSEC USEC_PER_MSEC

static const char *const options[] = { "memory_limit=8m", NULL };
static struct drive_node n;
static struct flash_rig r;
static struct drive d;

static void
begin(void)
{
    flash_rig_init(&r, &n, 16 << 20, options);
    drive_init(&d, &n, SESSION_AUTO);
}

static void
end(void)
{
    drive_fini(&d);
    flash_rig_audit(&r);
    flash_rig_fini(&r);
}

TestSuite(flash_reply, .init = begin, .fini = end);

/* Returns the start of what the client has received since the last call. */
static const char *
say(const char *text)
{
    static char got[256];

    (void)flash_rig_say(&r, &d, slice_of(text, strlen(text)));
    snprintf(got, sizeof got, "%.*s", (int)d.got.len, d.got.len > 0 ? d.got.ptr : "");
    d.got.len = 0;
    return got;
}

static void
put_on_flash(uint32_t number, uint32_t len)
{
    cr_assert_eq(flash_rig_put(&r, number, 1, len), 1);
    flash_rig_move(&r, flash_rig_key(&r, number));
}

static int64_t
metric(enum metric id)
{
    return drive_metric(&n, id);
}

/* -- all commands ------------------------------------------------------------------------------ */

/* Returns the replies of a new node, which has k0 and k1.  The caller frees them. */
static struct buf
replies_to(const char *request, uint32_t len, bool is_on_flash)
{
    struct buf got;

    end();
    begin();
    r.ttl = 1000;
    flash_rig_put(&r, 0, 2, len);
    for (uint32_t i = 0; is_on_flash && i < 2; i++) {
        flash_rig_move(&r, flash_rig_key(&r, i));
    }
    (void)flash_rig_say(&r, &d, slice_of(request, strlen(request)));
    (void)flash_rig_say(&r, &d, SLICE("gets k0 k1\r\nmg k0 t s f\r\n"));
    got = d.got;
    d.got = (struct buf){ 0 };
    return got;
}

Test(flash_reply, replies_equal_those_from_memory)
{
    static const uint32_t len[] = { 200, 5000, FLASH_READ_SMALL + 1 };
    static const char *const request[] = {
        "get k0 none k1 k0\r\nversion\r\n",
        "get k0\r\ndelete k0\r\nget k0 k1\r\n",
        "get k0\r\nset k0 0 0 1\r\nx\r\nget k0\r\n",
        "get k0\r\nflush_all\r\nget k0\r\n",
        "gat 50 k0 none k1\r\n",
        "touch k0 50\r\ntouch k1 -1\r\n",
        "add k0 0 0 1\r\nx\r\nreplace k1 5 0 1\r\nx\r\n",
        "cas k0 0 0 1 1\r\nx\r\n",
        "incr k0 1\r\ndecr k1 1\r\nma k0\r\n",
        "get k0\r\nappend k0 0 0 1 noreply\r\nx\r\nprepend k1 0 0 1\r\ny\r\n",
        "mg k0 v k f c s t O7\r\nmg k1 v q u\r\nmg none v q\r\nmn\r\n",
        "mg k0 s\r\nmg k1 v N30\r\nmg azA= b v k\r\n",
        "mg k0 v T50 t\r\nmg k1 T60\r\n",
        "mg k0 v R2000\r\nmg k0 v R2000\r\nmg k1 v R10\r\n",
        "mg k0 R2000\r\n",
        "md k0 I T30\r\nmg k0 v\r\nmd k1 x\r\n",
        "md k0 C1\r\nmd k1 q\r\n",
        "ms k0 1 MA\r\nx\r\nms k1 1 MP N50\r\ny\r\n",
        "ms k0 1 I C1\r\nx\r\nms k1 1 ME\r\ny\r\n",
    };

    for (size_t i = 0; i < sizeof request / sizeof *request; i++) {
        for (size_t k = 0; k < sizeof len / sizeof *len; k++) {
            struct buf want = replies_to(request[i], len[k], false);
            struct buf got = replies_to(request[i], len[k], true);

            cr_expect(slice_eq(slice_of(got.ptr, got.len), slice_of(want.ptr, want.len)),
                      "%u bytes: %s", len[k], request[i]);
            cr_expect_eq(metric(M_FLASH_MISSES), 0, "%s", request[i]);
            buf_free(&want);
            buf_free(&got);
        }
    }
}

Test(flash_reply, commands_without_the_value_read_nothing)
{
    put_on_flash(0, LEN);
    put_on_flash(2, LEN);
    r.holds_reads = true;
    cr_expect_str_eq(say("mg k0 s\r\nadd k0 0 0 1\r\nx\r\ncas k0 0 0 1 1\r\nx\r\nmd k0\r\n"
                         "set k2 0 0 1\r\nx\r\n"),
                     "HD s8000\r\nNOT_STORED\r\nEXISTS\r\nHD\r\nSTORED\r\n");
    cr_expect_null(r.held);
}

/* -- gets -------------------------------------------------------------------------------------- */

Test(flash_reply, failed_read_sends_the_miss_of_its_command)
{
    for (uint32_t i = 0; i < 3; i++) {
        put_on_flash(i, LEN);
    }
    r.read_error = EIO;
    cr_expect_str_eq(say("get k0\r\nmg k1 v O5\r\nmg k2 v q\r\nmn\r\n"), "END\r\nEN O5\r\nMN\r\n");
    cr_expect(metric(M_CMD_GET) == 3 && metric(M_GET_MISSES) == 3 && metric(M_GET_HITS) == 0);
}

Test(flash_reply, hanging_device_costs_one_timeout_and_then_none)
{
    put_on_flash(0, LEN);
    r.holds_reads = true;
    cr_expect_str_eq(say("get k0\r\nmn\r\n"), "");
    flash_rig_pass(&r, FLASH_READ_TIMEOUT + MSEC);
    cr_expect_str_eq(say(""), "END\r\nMN\r\n");
    cr_expect_str_eq(say("get k0\r\n"), "END\r\n");
    r.holds_reads = false;
    (void)say("");
    cr_expect(strncmp(say("get k0\r\n"), "VALUE k0 0 8000\r\n", 17) == 0);
}

Test(flash_reply, client_may_close_while_it_waits)
{
    static const char *const request[] = { "get k0 k1\r\n", "md k0 I\r\n", "md k1 I\r\n" };

    put_on_flash(0, LEN);
    put_on_flash(1, 100000);
    for (size_t i = 0; i < sizeof request / sizeof *request; i++) {
        r.holds_reads = true;
        cr_expect_str_eq(say(request[i]), "");
        drive_fini(&d);
        drive_init(&d, &n, SESSION_AUTO);
        r.holds_reads = false;
        cr_expect_str_eq(say("mn\r\n"), "MN\r\n");
        cr_expect_eq(flash_rig_count(&r, 0, 2), 2);
    }
    cr_expect_eq(metric(M_FLASH_ABORTED), 2);
}

Test(flash_reply, get_of_many_large_values_proceeds_in_parts)
{
    struct buf get = { 0 };

    put_on_flash(0, 500000);
    for (int i = 0; i < 60; i++) {
        cr_assert(buf_printf(&get, "%s k0%s", i == 0 ? "get" : "", i == 59 ? "\r\n" : ""));
    }
    r.holds_reads = true;
    (void)flash_rig_say(&r, &d, slice_of(get.ptr, get.len));
    cr_expect_leq(metric(M_FLASH_READS_PENDING), 4);
    r.holds_reads = false;
    (void)flash_rig_say(&r, &d, SLICE(""));
    cr_expect_eq(d.got.len, 60 * (500002 + strlen("VALUE k0 0 500000\r\n")) + strlen("END\r\n"));
    buf_free(&get);
}

static void
read_until_it_is_in_memory(void)
{
    for (int i = 0; flash_rig_place(&r, SLICE("k0")) != 0; i++) {
        cr_assert_lt(i, 5000);
        flash_rig_pass(&r, 10 * MSEC);
        (void)say("get k0\r\n");
    }
}

Test(flash_reply, only_a_hot_value_returns_to_memory)
{
    put_on_flash(0, LEN);
    (void)say("get k0 k0\r\n");
    cr_expect_eq(metric(M_FLASH_RECACHED), 0);
    read_until_it_is_in_memory();
    cr_expect(metric(M_FLASH_RECACHED) == 1 && flash_rig_count(&r, 0, 1) == 1);
}

/* Snapshots skip stubs, and the live map forgets a value that returns. */
Test(flash_reply, value_that_returns_to_memory_is_logged)
{
    drive_fini(&d);
    flash_rig_kill(&r);
    r.has_log = true;
    cr_assert(flash_rig_start(&r, options, (struct flash_load){ 0 }));
    drive_init(&d, &n, SESSION_AUTO);
    put_on_flash(0, LEN);
    put_on_flash(1, 1000);
    read_until_it_is_in_memory();
    cr_expect_gt(wal_buffer_position(n.node->wal, 0), LEN);
    cr_expect(strncmp(say("incr k1 1\r\n"), "CLIENT_ERROR", 12) == 0);
    cr_expect_gt(wal_buffer_position(n.node->wal, 0), LEN + 1000);
}

/* -- commands that wait for their value -------------------------------------------------------- */

Test(flash_reply, change_of_an_unreadable_value_finds_no_key)
{
    put_on_flash(0, LEN);
    put_on_flash(1, LEN);
    r.read_error = EIO;
    cr_expect_str_eq(say("append k0 0 0 1\r\nx\r\nmg k0\r\n"), "NOT_STORED\r\nEN\r\n");
    r.read_error = 0;
    r.holds_reads = true;
    cr_expect_str_eq(say("incr k1 1\r\nmn\r\n"), "");
    flash_rig_pass(&r, FLASH_READ_TIMEOUT + MSEC);
    cr_expect_str_eq(say(""), "NOT_FOUND\r\nMN\r\n");
    cr_expect_str_eq(say("mg k1\r\n"), "EN\r\n", "the outdated value is gone");
}

Test(flash_reply, hanging_device_removes_only_keys_that_a_command_outdates)
{
    static const struct {
        const char *request, *reply;
        bool stays;
    } row[] = {
        { "mg k0 v R2000\r\n", "EN\r\n", true },
        { "append k0 0 0 1\r\nx\r\n", "NOT_STORED\r\n", false },
        { "md k0 I\r\n", "NF\r\n", false },
    };

    r.ttl = 1000;
    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        for (int is_stalled = 0; is_stalled < 2; is_stalled++) {
            put_on_flash(0, LEN);
            r.holds_reads = true;
            if (!is_stalled) {
                cr_expect_str_eq(say(row[i].request), "");
                flash_rig_pass(&r, FLASH_READ_TIMEOUT + MSEC);
            }
            cr_expect_str_eq(say(is_stalled ? row[i].request : ""), row[i].reply);
            cr_expect_eq(flash_rig_place(&r, SLICE("k0")) != 0, row[i].stays, "%s", row[i].request);
            flash_rig_pass(&r, 2 * USEC_PER_SEC); /* the next read is a probe */
        }
        r.holds_reads = false;
        (void)say("");
    }
}

Test(flash_reply, pipeline_of_changes_reads_its_values_together)
{
    for (uint32_t i = 0; i < 4; i++) {
        put_on_flash(i, LEN);
    }
    r.holds_reads = true;
    cr_expect_str_eq(say("md k0 I\r\nmd k1 I\r\nmd k2\r\nappend k3 0 0 1\r\nx\r\n"), "");
    cr_expect_eq(metric(M_FLASH_READS_PENDING), 3);
    r.holds_reads = false;
    cr_expect_str_eq(say(""), "HD\r\nHD\r\nHD\r\nSTORED\r\n");
    cr_expect_eq(metric(M_FLASH_OBJECTS_READ), 3);
}

Test(flash_reply, change_of_expiry_moves_no_value)
{
    drive_fini(&d);
    flash_rig_kill(&r);
    r.has_log = true;
    cr_assert(flash_rig_start(&r, options, (struct flash_load){ 0 }));
    drive_init(&d, &n, SESSION_AUTO);
    put_on_flash(0, LEN);
    uint64_t place = flash_rig_place(&r, SLICE("k0")), logged = wal_buffer_position(n.node->wal, 0);

    r.holds_reads = true;
    cr_expect_str_eq(say("touch k0 50\r\nmg k0 t\r\nmg k0 T900 t\r\n"),
                     "TOUCHED\r\nHD t50\r\nHD t900\r\n");
    drive_fini(&d);
    drive_init(&d, &n, SESSION_RESP);
    cr_expect_str_eq(say("EXPIRE k0 10 GT\r\nEXPIRE k0 20\r\nTTL k0\r\nPERSIST k0\r\n"),
                     ":0\r\n:1\r\n:20\r\n:1\r\n");
    cr_expect_null(r.held);
    cr_expect_eq(flash_rig_place(&r, SLICE("k0")), place);
    cr_expect_gt(wal_buffer_position(n.node->wal, 0), logged);
    cr_expect_lt(wal_buffer_position(n.node->wal, 0), logged + 500);
}

Test(flash_reply, late_value_of_one_client_lets_another_wait_for_its_own)
{
    r.ttl = 1000;
    put_on_flash(0, LEN);
    r.holds_reads = true;
    (void)say("mg k0 v R2000\r\n");
    flash_rig_pass(&r, FLASH_READ_TIMEOUT + MSEC);
    cr_expect_str_eq(say(""), "EN\r\n");
    r.holds_reads = false;
    (void)say("");
    drive_fini(&d);
    drive_init(&d, &n, SESSION_AUTO);
    cr_expect_str_eq(say("append k0 0 0 1\r\nx\r\n"), "STORED\r\n");
}

Test(flash_reply, nothing_is_read_ahead_that_memory_has_no_room_for)
{
    for (uint32_t i = 0; i < 3; i++) {
        put_on_flash(i, LEN);
    }
    r.holds_writer = true;
    atomic_store(&n.node->flash->makes_room, false);
    flash_rig_put(&r, 3, 1100, LEN);
    cr_assert_eq(store_room(n.node->store, LEN), STORE_ROOM_NONE);
    cr_expect_str_eq(say("md k0 I\r\nmd k1 I\r\nmd k2 I\r\n"), "HD\r\nHD\r\nHD\r\n");
    cr_expect_eq(metric(M_FLASH_OBJECTS_READ), 3);
}

Test(flash_reply, write_during_the_read_is_not_undone)
{
    for (int is_deleted = 0; is_deleted < 2; is_deleted++) {
        put_on_flash(0, LEN);
        r.holds_reads = true;
        cr_expect_str_eq(say("append k0 0 0 1\r\nx\r\nmg k0 s\r\n"), "");
        if (is_deleted) {
            flash_rig_delete(&r, 0);
        } else {
            put_on_flash(0, 500);
        }
        r.holds_reads = false;
        cr_expect_str_eq(say(""), is_deleted ? "NOT_STORED\r\nEN\r\n" : "STORED\r\nHD s501\r\n");
    }
}

Test(flash_reply, streamed_append_waits_for_the_old_value)
{
    struct buf in = { 0 };

    put_on_flash(0, 300000);
    cr_assert(buf_printf(&in, "append k0 0 0 300000\r\n%300000d\r\nmg k0 s%c", 7, '\0'));
    cr_expect_str_eq(say(in.ptr), "STORED\r\n");
    cr_expect_str_eq(say("\r\n"), "HD s600000\r\n");
    buf_free(&in);
}

Test(flash_reply, change_does_not_wait_for_the_buffers_of_slow_readers)
{
    struct drive slow[12];

    put_on_flash(0, 1000000);
    for (size_t i = 0; i < sizeof slow / sizeof slow[0]; i++) {
        drive_init(&slow[i], &n, SESSION_AUTO);
        (void)drive_turn(&slow[i], "get k0\r\n", 8, DRIVE_ALL, 0);
        (void)flash_rig_serve(&r);
        if (session_next_woken(n.worker) != NULL) {
            (void)drive_turn(&slow[i], "", 0, DRIVE_ALL, 0);
        }
    }
    cr_assert_gt(metric(M_FLASH_READS_PENDING), 0, "the buffers are used up");
    cr_expect_str_eq(say("md k0 I\r\n"), "HD\r\n");
    for (size_t i = 0; i < sizeof slow / sizeof slow[0]; i++) {
        drive_fini(&slow[i]);
    }
}

Test(flash_reply, change_fails_if_memory_is_full_and_evictions_are_off)
{
    end();
    flash_rig_init(&r, &n, 16 << 20, (const char *const[]){ options[0], "evict=no", NULL });
    drive_init(&d, &n, SESSION_AUTO);
    uint32_t stored = flash_rig_put(&r, 0, 4000, LEN);

    cr_assert_neq(flash_rig_place(&r, SLICE("k0")), 0);
    cr_expect_str_eq(say("append k0 0 0 1\r\nx\r\n"),
                     "SERVER_ERROR out of memory storing object\r\n");
    cr_expect_str_eq(say("md k0 I\r\n"), "SERVER_ERROR out of memory storing object\r\n");
    cr_expect_eq(flash_rig_count(&r, 0, 4000), stored);
}

/* -- commands that wait for room --------------------------------------------------------------- */

/* Sends sets while the flash thread stands still, until one gets no reply. */
static uint32_t
set_until_blocked(void)
{
    char set[LEN + 100];
    uint32_t count = 0;

    r.holds_writer = true;
    do {
        cr_assert_lt(count, 2000);
        snprintf(set, sizeof set, "set s%u 0 0 %u\r\n%*d\r\n", count++, LEN, (int)LEN, 1);
    } while (strcmp(say(set), "STORED\r\n") == 0);
    return count;
}

Test(flash_reply, writer_waits_for_the_next_block_and_evicts_nothing)
{
    uint64_t woken = 0;

    (void)set_until_blocked();
    cr_expect(flash_admit_take_ask(n.worker) && !flash_admit_take_ask(n.worker));
    cr_expect_eq(flash_admit_due(n.worker), n.now + FLASH_WRITER_GRACE);
    flash_rig_pass(&r, FLASH_WRITER_GRACE - 1);
    cr_expect_str_eq(say(""), "");
    (void)flash_writer_step(r.writer, &woken);
    cr_expect_eq(woken, 1);
    cr_expect_str_eq(say(""), "STORED\r\n");
    cr_expect(metric(M_EVICTIONS) == 0 && metric(M_FLASH_WRITER_WAITS) == 1);
}

Test(flash_reply, resync_that_waits_for_room_makes_the_flash_thread_free_enough)
{
    struct peers peers = { .worker = n.worker };
    struct link link = { .peers = &peers, .state = LINK_UP };
    const struct page_pull pull = { .asked = n.now };

    (void)set_until_blocked();
    atomic_store(&n.node->flash->demand, 0);
    cr_assert_not(page_pull_is_due(&link, &pull, pull.asked));
    r.holds_writer = false;
    flash_rig_settle(&r);
    cr_expect_eq(store_room(n.node->store, FLASH_ADMIT_PIECE), STORE_ROOM_AMPLE);
    cr_expect(page_pull_is_due(&link, &pull, pull.asked));
}

/* Lets a writer wait for a device that pauses for that time. */
static void
device_pause(usec_t time)
{
    (void)set_until_blocked();
    flash_rig_pass(&r, time);
    r.holds_writer = false;
    cr_expect_str_eq(say(""), "STORED\r\n");
}

Test(flash_reply, device_that_pauses_each_second_causes_no_eviction)
{
    for (int i = 0; i < 12; i++) {
        device_pause(150 * USEC_PER_MSEC);
        flash_rig_pass(&r, 850 * USEC_PER_MSEC);
    }
    cr_expect_eq(metric(M_EVICTIONS), 0);
    cr_expect_eq(flash_troubles(n.node->flash, n.now), 0);
    (void)set_until_blocked();
    cr_expect_eq(flash_admit_due(n.worker), n.now + FLASH_WRITER_GRACE);
}

Test(flash_reply, writers_wait_long_only_while_the_budget_lasts)
{
    const usec_t pause = FLASH_WRITER_GRACE - 1;
    usec_t spent = 0;

    for (;; spent += pause - FLASH_WRITER_WAIT) {
        cr_assert_lt(spent, 2 * FLASH_WRITER_BUDGET);
        (void)set_until_blocked();
        if (flash_admit_due(n.worker) < n.now + FLASH_WRITER_GRACE) {
            break;
        }
        flash_rig_pass(&r, pause);
        r.holds_writer = false;
        cr_expect_str_eq(say(""), "STORED\r\n");
    }
    cr_expect_geq(spent, FLASH_WRITER_BUDGET);
    r.holds_writer = false;
    cr_expect_str_eq(say(""), "STORED\r\n");
    flash_rig_pass(&r, FLASH_BUDGET_PERIOD / 10);
    (void)set_until_blocked();
    cr_expect_eq(flash_admit_due(n.worker), n.now + FLASH_WRITER_GRACE, "it refills");
}

Test(flash_reply, writers_evict_after_one_timeout_until_the_thread_is_back)
{
    char set[LEN + 100];

    (void)set_until_blocked();
    flash_rig_pass(&r, FLASH_WRITER_GRACE);
    cr_expect_str_eq(say(""), "STORED\r\n");
    for (int i = 0; i < 500; i++) {
        snprintf(set, sizeof set, "set t%d 0 0 %u\r\n%*d\r\n", i, LEN, (int)LEN, 1);
        cr_assert_str_eq(say(set), "STORED\r\n");
    }
    cr_expect_gt(metric(M_EVICTIONS), 0);
    r.holds_writer = false;
    flash_rig_settle(&r);
    int64_t evicted = metric(M_EVICTIONS);
    (void)set_until_blocked();
    cr_expect_eq(metric(M_EVICTIONS), evicted);
}

Test(flash_reply, timeout_of_a_writer_is_reported_if_the_device_has_caused_it)
{
    for (unsigned hangs = 0; hangs < 2; hangs++) {
        (void)set_until_blocked();
        atomic_store(&n.node->flash->busy_since, hangs ? n.now : 0);
        flash_rig_pass(&r, FLASH_WRITER_GRACE);
        cr_expect_str_eq(say(""), "STORED\r\n");
        cr_expect_eq(flash_troubles(n.node->flash, n.now), hangs << FLASH_WRITE_IS_SLOW);
        r.holds_writer = false;
        flash_rig_settle(&r);
    }
}

Test(flash_reply, upload_that_has_begun_waits_for_each_piece)
{
    enum { UPLOADS = 4, BYTES = 900000 };
    static char value[BYTES];
    struct drive up[UPLOADS];
    size_t taken = 0;

    flash_rig_put(&r, 0, 2000, LEN);
    flash_rig_settle(&r);
    r.holds_writer = true;
    for (int i = 0; i < UPLOADS; i++) {
        char line[40];
        int len = snprintf(line, sizeof line, "set u%d 0 0 %d\r\n", i, BYTES);

        drive_init(&up[i], &n, SESSION_AUTO);
        (void)drive_turn(&up[i], line, (size_t)len, DRIVE_ALL, DRIVE_ALL);
    }
    for (int i = 0; i < UPLOADS; i++) {
        taken += flash_rig_say(&r, &up[i], slice_of(value, BYTES));
    }
    cr_expect(taken > BYTES / 2 && taken < 2 * BYTES, "%zu", taken);
    cr_expect_eq(metric(M_EVICTIONS), 0);
    for (int i = 0; i < UPLOADS; i++) {
        drive_fini(&up[i]);
    }
}

Test(flash_reply, reads_and_deletes_do_not_wait_for_room)
{
    struct drive other;

    (void)set_until_blocked();
    drive_init(&other, &n, SESSION_AUTO);
    (void)flash_rig_say(&r, &other, SLICE("mg s0\r\nmd s0\r\n"));
    cr_expect(slice_is(slice_of(other.got.ptr, other.got.len), "HD\r\nHD\r\n"));
    drive_fini(&other);
}
