/*
 * wal_wait.c - tests a node with a write-ahead log: replies that wait for the disk, commands that
 * wait for room, and refused writes. The test is the log writer.
 */
#include "node/wal/wal_wait.h"
#include "drive.h"
#include "node/core/app_stats.h"
#include "node/core/client.h"
#include "node/core/own_wait.h"
#include "udp_client.h"
#include "node/session/session.h"
#include "node/wal/wal_buffer.h"
#include "node/wal/wal_upkeep.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct drive_node n;

static void
begin(bool always)
{
    static const char *const options[] = { "memory_limit=64m", "item_size_max=8m", NULL };

    drive_node_init_log(&n, options, always);
}

static void
client(struct drive *d)
{
    drive_init(d, &n, SESSION_AUTO);
    session_set_driver(d->session, d);
}

/* Has sessions go on that need not wait any more; returns how many. */
static unsigned
push(void)
{
    struct session *s;
    unsigned count = 0;

    session_poll(n.worker);
    for (; (s = session_next_woken(n.worker)) != NULL; count++) {
        if (session_is_datagram(s)) {
            turn();
        } else {
            (void)drive_turn(session_driver(s), "", 0, DRIVE_ALL, DRIVE_ALL);
        }
    }
    return count;
}

/* Marks the log buffer as synced up to this position. */
static unsigned
sync_to(uint64_t position)
{
    wal_buffer_release(n.node->wal, 0, position, n.worker->ctx);
    wal_buffer_synced(n.node->wal, 0, position);
    return push();
}

static unsigned
sync_all(void)
{
    return sync_to(wal_buffer_position(n.node->wal, 0));
}

static void
say(struct drive *d, const char *text)
{
    drive_say(d, text, strlen(text), DRIVE_ALL);
}

/* What the client has got since the last time. */
#define EXPECT_GOT(d, text)                                                                       \
    do {                                                                                          \
        cr_expect(slice_is(slice_of((d)->got.ptr, (d)->got.len), text), "got '%.*s', not '%s'",    \
                  (int)(d)->got.len, (d)->got.ptr, text);                                         \
        (d)->got.len = 0;                                                                         \
    } while (0)

/* An acknowledged value survives a power failure. */
Test(wal_wait, an_answer_waits_for_the_disk)
{
    static char too_large[9000100];
    static const char *const row[][2] = {
        { "set k 0 0 1\r\nv\r\n", "STORED\r\n" },
        { "append k 0 0 1\r\nw\r\n", "STORED\r\n" },
        { "touch k 100\r\n", "TOUCHED\r\n" },
        { "gat 0 k\r\n", "VALUE k 0 2\r\nvw\r\nEND\r\n" },
        { "mg k N10 t\r\n", "HD t-1\r\n" },
        { "mg new N10 t\r\n", "HD t10 W\r\n" },
        { "ms k 1 T0\r\n5\r\n", "HD\r\n" },
        { "ma k\r\n", "HD\r\n" },
        { "incr k 1\r\n", "7\r\n" },
        { "md k I\r\n", "HD\r\n" },
        { "mg k\r\n", "HD X W\r\n" }, /* a token is handed out: that is a change */
        { "delete k\r\n", "DELETED\r\n" },
        { "delete k\r\n", "NOT_FOUND\r\n" }, /* an evicted one may lie on the disk */
        { too_large, "SERVER_ERROR object too large for cache\r\n" },
    };
    struct drive d;

    snprintf(too_large, sizeof too_large, "set k 0 0 9000000\r\n%9000000s\r\n", "");
    begin(true);
    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        bool changes = strcmp(row[i][0], "mg k N10 t\r\n") != 0;

        client(&d);
        say(&d, row[i][0]);
        cr_expect(eq(sz, d.got.len, changes ? 0 : strlen(row[i][1])), "%s", row[i][0]);
        cr_expect(eq(u32, sync_all(), changes), "%s", row[i][0]);
        EXPECT_GOT(&d, row[i][1]);
        drive_fini(&d);
    }
    client(&d);
    say(&d, "flush_all\r\n");
    cr_expect(eq(sz, d.got.len, 0));
    cr_expect(eq(u32, sync_all(), 1));
    EXPECT_GOT(&d, "OK\r\n");
    drive_fini(&d);
    drive_node_fini(&n);
}

Test(wal_wait, slow_fsync_is_a_delay_of_this_node)
{
    struct app_delay delay[APP_STATS_DELAYS];
    struct drive d;

    begin(true);
    client(&d);
    say(&d, "set k 0 0 1\r\nv\r\n");
    n.worker->now = n.now += USEC_PER_SEC;
    sync_all();
    cr_assert(eq(u32, app_stats_delays(n.node->apps, "self", n.now, delay), 1));
    cr_expect(eq(i64, delay[0].took, USEC_PER_SEC));
    cr_expect(eq(u64, hist_sum(&n.worker->latency->waited), USEC_PER_SEC));
    drive_fini(&d);
    drive_node_fini(&n);
}

Test(wal_wait, time_blocked_by_the_log_counts_for_the_command)
{
    struct drive d;

    begin(false);
    client(&d);
    struct client blocked = { .worker = n.worker, .protocol = CLIENT_TEXT };

    n.worker->now = n.now;
    blocked_begin(&blocked, BLOCKED_WAL);
    n.worker->now = n.now += USEC_PER_SEC;
    blocked_end(&blocked);
    say(&d, "set k 0 0 1\r\nv\r\n");
    own_wait_unblocked(n.worker, 7);
    cr_expect(eq(u64, hist_sum(&n.worker->latency->waited), USEC_PER_SEC + 7));
    cr_expect(eq(u32, worker_direct_commands(n.worker), 0));
    drive_fini(&d);
    drive_node_fini(&n);
}

/* Reads wait for nothing, unless they stand behind a write of the same client. */
Test(wal_wait, order_is_kept)
{
    struct drive writer, reader;
    uint64_t first;

    begin(true);
    client(&writer);
    client(&reader);
    say(&writer, "get a\r\nset a 0 0 1\r\n1\r\nget a\r\n");
    EXPECT_GOT(&writer, ""); /* the answers to one read leave in one piece */
    say(&reader, "get a\r\n");
    EXPECT_GOT(&reader, "VALUE a 0 1\r\n1\r\nEND\r\n");
    first = wal_buffer_position(n.node->wal, 0);
    say(&writer, "set a 0 0 1\r\n2\r\n");
    say(&writer, "get a\r\n");
    cr_expect(eq(u32, sync_to(first - 1), 0), "not all of it");
    EXPECT_GOT(&writer, "");
    cr_expect(eq(u32, sync_to(first), 1));
    EXPECT_GOT(&writer, "END\r\nSTORED\r\nVALUE a 0 1\r\n1\r\nEND\r\n");
    cr_expect(eq(u32, sync_all(), 1));
    EXPECT_GOT(&writer, "STORED\r\nVALUE a 0 1\r\n2\r\nEND\r\n");
    drive_fini(&writer);
    drive_fini(&reader);
    drive_node_fini(&n);
}

/* A command without an answer is waited for by the next one that has one. */
Test(wal_wait, reply_after_quiet_writes_waits_for_the_disk)
{
    struct drive d;

    begin(true);
    client(&d);
    say(&d, "set a 0 0 1 noreply\r\n1\r\n");
    say(&d, "get b\r\n");
    EXPECT_GOT(&d, "");
    cr_expect(eq(u32, sync_all(), 1));
    EXPECT_GOT(&d, "END\r\n");
    say(&d, "ms a 1 q\r\n2\r\nms b 1 q\r\n2\r\nmn\r\n");
    EXPECT_GOT(&d, "");
    (void)sync_all();
    EXPECT_GOT(&d, "MN\r\n");
    drive_fini(&d);
    drive_node_fini(&n);
}

/* Long answers do not slip through because there is a lot of them. */
Test(wal_wait, large_replies_also_wait_for_fsync)
{
    struct drive d;
    char line[64], value[3001];

    begin(true);
    client(&d);
    memset(value, 'v', 3000);
    value[3000] = '\0';
    say(&d, "set a 0 0 3000\r\n");
    say(&d, value);
    say(&d, "\r\n");
    (void)sync_all();
    d.got.len = 0;
    for (int i = 0; i < 10; i++) {
        snprintf(line, sizeof line, "gat %d a\r\n", i + 1);
        say(&d, line);
        snprintf(line, sizeof line, "get a a a a a a a a a a\r\n");
        say(&d, line);
    }
    cr_expect(eq(sz, d.got.len, 0));
    while (sync_all() > 0) {
    }
    cr_expect(lt(sz, 10 * 11 * 3000, d.got.len));
    drive_fini(&d);
    drive_node_fini(&n);
}

/* A client that says goodbye, or just goes, while it waits. */
Test(wal_wait, waiting_client_may_quit_or_disconnect)
{
    struct drive d, gone;

    begin(true);
    client(&d);
    client(&gone);
    say(&gone, "set b 0 0 1\r\n1\r\n");
    say(&d, "set a 0 0 1\r\n1\r\nquit\r\n");
    cr_expect(ne(ptr, d.session, NULL), "it has not heard that a is stored");
    drive_fini(&gone);
    cr_expect(eq(u32, sync_all(), 1));
    EXPECT_GOT(&d, "STORED\r\n");
    cr_expect(eq(ptr, d.session, NULL));
    drive_fini(&d);
    drive_node_fini(&n);
}

/* More pipelined turns than a client may be owed answers: it waits, and loses nothing. */
Test(wal_wait, long_pipeline_waits_and_loses_nothing)
{
    static const char line[] = "set a 0 0 1\r\n1\r\n";
    struct drive d;
    unsigned said = 0, heard;

    begin(true);
    client(&d);
    cr_expect(eq(int, wal_upkeep_turn_end(n.worker), 0));
    for (unsigned i = 0; i < 1000; i++) {
        said += drive_turn(&d, line, sizeof line - 1, DRIVE_ALL, DRIVE_ALL) > 0;
    }
    cr_expect(wal_upkeep_turn_end(n.worker), "the writer is to be woken");
    cr_expect(said > 10 && said < 1000, "%u", said);
    for (unsigned i = 0; i < 1000; i++) {
        (void)sync_all();
        said += drive_turn(&d, line, sizeof line - 1, DRIVE_ALL, DRIVE_ALL) > 0;
    }
    while (sync_all() > 0) {
    }
    cr_expect(wal_buffer_take_awaited(n.node->wal, 0) && !wal_upkeep_turn_end(n.worker));
    heard = (unsigned)(d.got.len / strlen("STORED\r\n"));
    cr_expect(said > 900);
    cr_expect(eq(u32, heard, said));
    drive_fini(&d);
    drive_node_fini(&n);
}

/* The outcome is unknown, so the client is disconnected without a reply instead of waiting. */
Test(wal_wait, disk_failure_closes_waiting_connections)
{
    struct drive d, other, reader;

    begin(true);
    client(&d);
    client(&other);
    client(&reader);
    say(&d, "set a 0 0 1\r\n1\r\n");
    say(&d, "set a 0 0 1\r\n2\r\n");
    cr_expect(eq(u32, push(), 0));
    say(&other, "delete a\r\n");
    mail = udp_session_new(n.worker, NULL);
    mail_now = &n.now;
    ask("set c 0 0 1\r\n1\r\n", strlen("set c 0 0 1\r\n1\r\n"));
    wal_buffer_set_read_only(n.node->wal, true);
    cr_expect(eq(u32, push(), 3));
    EXPECT_GOT(&d, "");
    EXPECT_GOT(&other, "");
    cr_expect(d.session == NULL && other.session == NULL, "their connections end");
    cr_expect(eq(int, udp_session_is_waiting(mail), 0));
    cr_expect(eq(u32, sent_count, 0));
    say(&reader, "get a\r\n");
    EXPECT_GOT(&reader, "END\r\n");
    udp_session_free(mail);
    drive_fini(&d);
    drive_fini(&other);
    drive_fini(&reader);
    drive_node_fini(&n);
}

/* Datagrams are answered when the disk has what they changed, one after the other. */
Test(wal_wait, udp_replies_wait_for_the_disk)
{
    static const char request[] = "mg a\r\nset a 0 0 1\r\n1\r\nget a\r\n";

    begin(true);
    mail = udp_session_new(n.worker, NULL);
    mail_now = &n.now;
    ask(request, sizeof request - 1);
    cr_expect(eq(u32, sent_count, 1));
    cr_expect(eq(int, strncmp(sent[0].data, "EN\r\n", 4), 0));
    cr_expect(udp_session_is_waiting(mail));
    cr_expect(eq(u32, sync_all(), 1));
    cr_assert(eq(u32, sent_count, 3));
    cr_expect(eq(int, strncmp(sent[1].data, "STORED\r\n", 8), 0));
    cr_expect(eq(int, strncmp(sent[2].data, "VALUE a 0 1\r\n1\r\nEND\r\n", 22), 0));
    cr_expect(eq(int, udp_session_is_waiting(mail), 0));
    udp_session_free(mail);
    drive_node_fini(&n);
}

/* Writers are slowed to the speed of the disk; readers are not affected. */
Test(wal_wait, full_buffer_blocks_writers)
{
    char set[2100];
    struct drive writer, reader, large, refused;
    int head = snprintf(set, sizeof set, "set a 0 0 2000\r\n");
    size_t len = (size_t)head + 2002, more;

    begin(false);
    client(&writer);
    client(&reader);
    client(&large);
    memset(set + head, 'v', 2000);
    memcpy(set + head + 2000, "\r\n", 2);
    for (unsigned i = 0; session_wants_more(writer.session); i++) {
        (void)drive_turn(&writer, set, len, DRIVE_ALL, DRIVE_ALL);
        cr_assert(i < 10000);
    }
    more = writer.got.len;
    cr_expect(lt(sz, 100 * strlen("STORED\r\n"), more));
    say(&reader, "mg a s\r\nget b\r\n");
    EXPECT_GOT(&reader, "HD s2000\r\nEND\r\n");
    (void)drive_turn(&large, "set b 0 0 100000\r\n", 18, DRIVE_ALL, DRIVE_ALL);
    cr_expect(eq(int, session_wants_more(large.session), 0));
    mail = udp_session_new(n.worker, NULL);
    mail_now = &n.now;
    ask("set c 0 0 1\r\n1\r\n", strlen("set c 0 0 1\r\n1\r\n"));
    cr_expect(udp_session_is_waiting(mail) && sent_count == 0);
    cr_expect(eq(u32, push(), 0), "there is no room yet");
    cr_expect(eq(i64, metric_get(&n.worker->metrics, M_JOURNAL_WAITS), 3));
    client(&refused);
    wal_buffer_set_read_only(n.node->wal, true);
    say(&refused, "delete a\r\n");
    EXPECT_GOT(&refused, "SERVER_ERROR the disk failed, writes are refused\r\n");
    wal_buffer_set_read_only(n.node->wal, false);
    drive_fini(&refused);
    cr_expect(eq(u32, sync_all(), 3));
    cr_expect(eq(u32, sent_count, 1));
    udp_session_free(mail);
    cr_expect(eq(sz, writer.got.len, more + strlen("STORED\r\n")));
    cr_expect(session_wants_more(writer.session) && session_wants_more(large.session));
    cr_expect(eq(u64, wal_buffer_take_missed(n.node->wal), 0));
    drive_fini(&writer);
    drive_fini(&reader);
    drive_fini(&large);
    drive_node_fini(&n);
}

/* After a disk failure a node refuses writes in every protocol, changes nothing, and still serves
 * reads. */
Test(wal_wait, refused_writes_change_nothing)
{
    static const char error[] = "SERVER_ERROR the disk failed, writes are refused\r\n";
    static const char *const row[] = {
        "set a 0 0 1\r\n2\r\n", "delete a\r\n", "incr a 1\r\n", "touch a 1\r\n", "flush_all\r\n",
        "ms a 1\r\n2\r\n", "md a\r\n", "ma a\r\n", "mg b N10\r\n", "add b 0 0 1\r\n2\r\n",
    };
    static const char binary[] = "\x80\x04\0\1\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0\0\0\0\0\0a";
    static char large[100000];
    struct drive d;

    begin(false);
    client(&d);
    say(&d, "set a 0 0 1\r\n1\r\n");
    EXPECT_GOT(&d, "STORED\r\n");
    wal_buffer_set_read_only(n.node->wal, true);
    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        say(&d, row[i]);
        EXPECT_GOT(&d, error);
    }
    say(&d, "set a 0 0 100000\r\n");
    drive_say(&d, large, sizeof large, 10000);
    say(&d, "\r\nget a\r\n");
    cr_expect(lt(sz, sizeof error - 1, d.got.len));
    cr_expect(eq(int, memcmp(d.got.ptr, error, sizeof error - 1), 0));
    d.got.len = 0;
    say(&d, "get a b\r\nmg a v\r\n");
    EXPECT_GOT(&d, "VALUE a 0 1\r\n1\r\nEND\r\nVA 1\r\n1\r\n");
    drive_fini(&d);
    client(&d);
    drive_say(&d, binary, sizeof binary - 1, DRIVE_ALL);
    cr_expect(d.got.len > 24 && d.got.ptr[7] == '\x86', "a temporary failure");
    drive_fini(&d);
    wal_buffer_set_read_only(n.node->wal, false);
    client(&d);
    say(&d, "delete a\r\n");
    EXPECT_GOT(&d, "DELETED\r\n");
    drive_fini(&d);
    drive_node_fini(&n);
}
