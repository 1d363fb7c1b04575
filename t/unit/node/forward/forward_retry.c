/*
 * forward_retry.c - tests commands on a node that dies before it replies. Another node replies, and
 * an executed command does not run again.
 */
#include "node/forward/forward_retry.h"
#include "cluster/start_plan.h"
#include "mesh.h"
#include "node/replication/replicate.h"
#include "node/replication/request_dedup.h"
#include "store/store_replication.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <string.h>

static struct mesh  m;
static struct drive d; /* a client of node 0 */
static char         key[64]; /* of node 1 */

static void
begin(void)
{
    mesh_init(&m, 3, (const char *const[]){ "peer_timeout=250ms", NULL });
    m.replicas = 2;
    mesh_settle(&m);
    mesh_key(&m, 1, "k", 0, key);
    mesh_client(&m, 0, &d);
}

static void
end(void)
{
    drive_fini(&d);
    mesh_fini(&m);
}

TestSuite(forward_retry, .init = begin, .fini = end);

/* Says "before key after" and returns what has come since. */
static const char *
say(const char *before, const char *after)
{
    static char got[4096];
    char line[512];
    int n = snprintf(line, sizeof line, "%s %s%s", before, key, after);

    d.got.len = 0;
    mesh_say(&m, &d, line, (size_t)n, DRIVE_ALL);
    snprintf(got, sizeof got, "%.*s", (int)d.got.len, d.got.ptr ? d.got.ptr : "");
    return got;
}

/* What came since the last say(). */
static const char *
answer(void)
{
    static char got[4096];

    snprintf(got, sizeof got, "%.*s", (int)d.got.len, d.got.ptr ? d.got.ptr : "");
    return got;
}

#define EXPECT_TEXT(got, want, ...) \
    cr_expect(eq(int, strcmp((got), (want)), 0), __VA_ARGS__)

/* Node 1 is gone for all others; they do not know yet. */
static void
kill_it(void)
{
    for (unsigned i = 0; i < m.count; i++) {
        if (i != 1) {
            m.cut[i][1] = m.cut[1][i] = true;
            m.held[i][1] = m.held[1][i] = m.mute[i][1] = false;
            mesh_break(&m, i, 1);
            mesh_break(&m, 1, i);
        }
    }
}

static void
depose_it(void)
{
    m.place[1] = RING_SYNCING;
    mesh_settle(&m);
    mesh_wait(&m, 20000);
}

static void
pass(usec_t time)
{
    for (usec_t step = 100 * USEC_PER_MSEC; time > 0; time -= step) {
        mesh_wait(&m, step);
        mesh_pump(&m);
    }
}

/* A client sees only a pause when the primary of its key fails. */
Test(forward_retry, a_command_whose_node_dies_is_answered_by_the_next)
{
    static const struct {
        const char *before, *after, *want;
    } row[] = {
        { "mg", " v\r\n", "VA 2\r\n10\r\n" },
        { "incr", " 5\r\n", "15\r\n" },
        { "append", " 0 0 1\r\nx\r\n", "STORED\r\n" },
        { "delete", "\r\n", "DELETED\r\n" },
        { "touch", " 50\r\n", "TOUCHED\r\n" },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        EXPECT_TEXT(say("set", " 0 0 2\r\n10\r\n"), "STORED\r\n", "%s", row[i].before);
        m.held[0][1] = true; /* it never hears of it */
        EXPECT_TEXT(say(row[i].before, row[i].after), "", "%s waits", row[i].before);
        kill_it();
        mesh_pump(&m);
        EXPECT_TEXT(answer(), "", "%s: the new primary is not known yet", row[i].before);
        depose_it();
        EXPECT_TEXT(answer(), row[i].want, "%s", row[i].before);
        end();
        begin();
    }
}

/* Node 0 has served alone. Then node 2 returns, and the ring names the absent node 1 again. */
static void
return_beside_an_absent_primary(bool has_stopped)
{
    end();
    mesh_init(&m, 3, (const char *const[]){ NULL });
    m.replicas = 2;
    mesh_settle(&m);
    mesh_key(&m, 1, "k", 0, key);
    mesh_client(&m, 0, &d);
    kill_it();
    m.dead[1] = m.dead[2] = true;
    m.has_left[2] = has_stopped;
    depose_it();
    mesh_view(&m, 0, (const bool[MESH_MAX]){ true, true, has_stopped });
    pass(2 * USEC_PER_SEC);
    m.dead[2] = m.has_left[2] = false;
    m.place[1] = RING_UP;
    mesh_settle(&m);
    (void)say("set", " 0 0 1\r\nx\r\n");
    if (has_stopped) {
        EXPECT_TEXT(answer(), "", "it waits");
    }
}

Test(forward_retry, command_waits_beyond_peer_timeout_for_the_failover_after_a_start)
{
    return_beside_an_absent_primary(true);
    pass(3 * USEC_PER_SEC);
    EXPECT_TEXT(answer(), "", "it still waits");
    depose_it();
    EXPECT_TEXT(answer(), "STORED\r\n", "the next primary replies");
}

Test(forward_retry, wait_after_a_start_ends_without_a_failover)
{
    return_beside_an_absent_primary(true);
    pass((START_SECONDS + 1) * USEC_PER_SEC);
    EXPECT_TEXT(answer(), "SERVER_ERROR the owner of the key is not reachable\r\n", "it fails");
}

Test(forward_retry, return_of_a_replaced_node_from_a_split_is_no_start)
{
    return_beside_an_absent_primary(false);
    pass(3 * USEC_PER_SEC);
    EXPECT_TEXT(answer(), "SERVER_ERROR the owner of the key is not reachable\r\n", "it fails");
}

Test(forward_retry, node_that_keeps_restarting_does_not_hold_a_command_for_ever)
{
    return_beside_an_absent_primary(true);
    for (unsigned i = 0; i < 2 * START_SECONDS; i++) {
        m.dead[2] = m.has_left[2] = i % 2 == 0;
        mesh_settle(&m);
        pass(USEC_PER_SEC);
    }
    EXPECT_TEXT(answer(), "SERVER_ERROR the owner of the key is not reachable\r\n", "it fails");
}

/* The node died after it did what was asked, and before it said so: a counter counts once. */
Test(forward_retry, retry_does_not_execute_twice)
{
    static const struct {
        const char *value, *before, *after, *answer, *then;
    } row[] = {
        { "10", "incr", " 5\r\n", "15\r\n", "15" },
        { "10", "decr", " 5\r\n", "5\r\n", "5 " },
        { "10", "append", " 0 0 1\r\nx\r\n", "STORED\r\n", "10x" },
        { "10", "prepend", " 0 0 1\r\nx\r\n", "STORED\r\n", "x10" },
        { "10", "ma", " v\r\n", "VA 2\r\n11\r\n", "11" },
        { "10", "ms", " 1 MA\r\nx\r\n", "HD\r\n", "10x" },
        { "10", "delete", "\r\n", "DELETED\r\n", NULL },
        { "10", "md", "\r\n", "HD\r\n", NULL },
        { NULL, "add", " 0 0 1\r\nx\r\n", "STORED\r\n", "x" },
        { "10", "touch", " 100\r\n", "TOUCHED\r\n", "10" },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        char set[64], want[200];

        if (row[i].value) {
            snprintf(set, sizeof set, " 0 0 %zu\r\n%s\r\n", strlen(row[i].value), row[i].value);
            EXPECT_TEXT(say("set", set), "STORED\r\n", "%s", row[i].before);
        }
        m.mute[0][1] = true; /* it receives the command and replicates it */
        EXPECT_TEXT(say(row[i].before, row[i].after), "", "%s waits", row[i].before);
        kill_it();
        depose_it();
        EXPECT_TEXT(answer(), row[i].answer, "%s", row[i].before);
        if (row[i].then) {
            snprintf(want, sizeof want, "VALUE %s 0 %zu\r\n%s\r\nEND\r\n", key,
                     strlen(row[i].then), row[i].then);
        } else {
            snprintf(want, sizeof want, "END\r\n");
        }
        EXPECT_TEXT(say("get", "\r\n"), want, "%s", row[i].before);
        end();
        begin();
    }
}

Test(forward_retry, retry_fails_if_other_writes_have_pushed_its_id_out)
{
    EXPECT_TEXT(say("set", " 0 0 2\r\n10\r\n"), "STORED\r\n", "on node 1");
    m.mute[0][1] = true;
    EXPECT_TEXT(say("incr", " 5\r\n"), "", "its reply is lost");
    for (unsigned i = 0; i < 600000; i++) {
        struct record other = { .version = 1, .request = request_dedup_id(9, i, 0) };

        request_dedup_add(m.node[1].node->requests, &other, m.node[1].now);
    }
    m.mute[0][1] = false;
    mesh_break(&m, 0, 1);
    mesh_wait(&m, 100 * USEC_PER_MSEC);
    mesh_wait(&m, 100 * USEC_PER_MSEC);
    EXPECT_TEXT(answer(), "SERVER_ERROR the owner of the key did not answer in time\r\n", "%s",
                answer());
    EXPECT_TEXT(say("mg", " v\r\n"), "VA 2\r\n15\r\n", "counted once");
}

/* The first command has changed nothing, and so has left no id. */
Test(forward_retry, retry_does_not_undo_a_later_command_of_its_pipeline)
{
    for (unsigned door = 0; door < 3; door += 2) { /* one of them is the next primary */
        char rest[128];

        drive_fini(&d);
        mesh_client(&m, door, &d);
        snprintf(rest, sizeof rest, " 0 0 1\r\nx\r\nset %s 0 0 1\r\ny\r\n", key);
        m.mute[door][1] = true;
        EXPECT_TEXT(say("replace", rest), "", "the replies are lost");
        kill_it();
        depose_it();
        cr_expect(strstr(answer(), "\r\nSTORED\r\n") != NULL, "%s", answer());
        EXPECT_TEXT(say("mg", " v\r\n"), "VA 1\r\ny\r\n", "through node %u", door);
        end();
        begin();
    }
}

/* The next primary has missed updates, and got the result without the command's id. */
Test(forward_retry, retry_fails_if_the_record_may_include_the_first_attempt)
{
    for (unsigned next = 0; next < 3; next += 2) { /* the client's node, and another */
        m.place[2 - next] = RING_SYNCING;
        m.replicas = 3;
        mesh_settle(&m);
        EXPECT_TEXT(say("set", " 0 0 2\r\n10\r\n"), "STORED\r\n", "on node 1");
        m.mute[0][1] = m.dead[next] = true;
        m.place[next] = RING_SYNCING;
        mesh_view(&m, 1, (const bool[MESH_MAX]){ true, true, true });
        EXPECT_TEXT(say("incr", " 5\r\n"), "", "its reply is lost, and it is not replicated");
        m.dead[next] = false;
        m.place[next] = RING_UP;
        mesh_view(&m, 1, (const bool[MESH_MAX]){ true, true, true });
        replicate_relay_stored(m.node[1].worker, store_hash(slice_of(key, strlen(key))));
        peers_finish(m.node[1].worker->peers);
        mesh_pump(&m);
        kill_it();
        depose_it();
        EXPECT_TEXT(answer(), "SERVER_ERROR the owner of the key did not answer in time\r\n",
                    "node %u", next);
        EXPECT_TEXT(say("mg", " v\r\n"), "VA 2\r\n15\r\n", "counted once by node %u", next);
        end();
        begin();
    }
}

/* The new primary replicates the key again, and must not take a hidden record for a deleted one. */
Test(forward_retry, retry_keeps_a_record_that_is_unverified_at_the_new_primary)
{
    struct slice name;

    end();
    mesh_init(&m, 3, (const char *const[]){ "write_level=all", NULL });
    m.replicas = 3;
    m.keeps_deletions = true;
    mesh_settle(&m);
    mesh_client(&m, 0, &d);
    name = slice_of(key, strlen(key));
    m.mute[0][1] = true;
    EXPECT_TEXT(say("add", " 0 0 1\r\nx\r\n"), "", "its reply is lost");
    kill_it();
    for (unsigned i = 0; i < 3; i += 2) {
        cr_assert(store_mark_unverified(m.node[i].worker->ctx, name, store_hash(name), UINT64_MAX));
    }
    m.dead[1] = true;
    depose_it();
    EXPECT_TEXT(answer(), "STORED\r\n", "by the new primary");
    EXPECT_TEXT(say("mg", " v\r\n"), "VA 1\r\nx\r\n", "the acknowledged value");
}

/* If no node replaces the dead one, the client gets an error in time. */
Test(forward_retry, retries_end_at_the_deadline)
{
    m.held[0][1] = true;
    EXPECT_TEXT(say("incr", " 5\r\n"), "", "it waits");
    kill_it();
    mesh_wait(&m, 100 * USEC_PER_MSEC);
    EXPECT_TEXT(answer(), "", "there is time yet");
    mesh_wait(&m, 200 * USEC_PER_MSEC);
    mesh_wait(&m, 20 * USEC_PER_MSEC);
    EXPECT_TEXT(answer(), "SERVER_ERROR the owner of the key did not answer in time\r\n",
                "after 250 ms");
}

/* A client that goes meanwhile is not written to, and its command is not kept. */
Test(forward_retry, disconnect_cancels_retries)
{
    m.held[0][1] = true;
    EXPECT_TEXT(say("incr", " 5\r\n"), "", "it waits");
    kill_it();
    drive_fini(&d);
    depose_it();
    mesh_client(&m, 0, &d);
    EXPECT_TEXT(say("get", "\r\n"), "END\r\n", "another client is served");
}

/* Its client has been told of the failure, and may have written the key again by another node. */
Test(forward_retry, write_that_timed_out_before_a_connection_stood_is_never_sent)
{
    struct link *l;

    EXPECT_TEXT(say("set", " 0 0 3\r\nold\r\n"), "STORED\r\n", "while connected");
    l = m.wire[0][1].link;
    mesh_break(&m, 0, 1);
    link_dialing(l, m.node[0].now);
    EXPECT_TEXT(say("set", " 0 0 4\r\nlate\r\n"), "", "it waits for the connection");
    for (unsigned i = 0; i < 20 && d.got.len == 0; i++) {
        mesh_wait(&m, 100 * USEC_PER_MSEC);
    }
    cr_assert(strncmp(answer(), "SERVER_ERROR", 12) == 0, "%s", answer());
    m.wire[0][1] = (struct mesh_wire){ l, session_new(m.node[1].worker, SESSION_PEER, NULL) };
    link_up(l, 1, m.node[0].now);
    cr_expect(strstr(say("get", "\r\n"), "old") != NULL, "%s", answer());
}

/* -- chunked values ---------------------------------------------------------------------------- */

#define LONG_LEN 100000u

/* Sends a storage command with a value of so many bytes. Returns what has come since. */
static const char *
say_long(const char *command, size_t len)
{
    struct buf line = { 0 };

    cr_assert(buf_printf(&line, "%s %s 0 0 %zu\r\n", command, key, len));
    for (size_t i = 0; i < len; i++) {
        cr_assert(buf_add(&line, "v", 1));
    }
    cr_assert(buf_add(&line, "\r\n", 2));
    d.got.len = 0;
    mesh_say(&m, &d, line.ptr, line.len, DRIVE_ALL);
    buf_free(&line);
    return answer();
}

/* Starts anew, with that node as the one that takes over from node 1. */
static void
begin_with_next(unsigned next)
{
    end();
    begin();
    m.replicas = 3;
    m.place[2 - next] = RING_SYNCING;
    mesh_settle(&m);
    EXPECT_TEXT(say("set", " 0 0 2\r\n10\r\n"), "STORED\r\n", "on node 1");
}

Test(forward_retry, chunked_value_is_stored_once_when_its_primary_dies)
{
    for (unsigned run = 0; run < 6; run++) {
        unsigned next = run % 2 * 2; /* the client's node, and another */

        begin_with_next(next);
        m.held[0][1] = run / 2 == 0;    /* it never hears of the command */
        m.mute[0][1] = run / 2 > 0;     /* its reply is lost */
        m.held[1][next] = run / 2 == 2; /* ... and its record too */
        EXPECT_TEXT(say_long("append", LONG_LEN), "", "run %u waits", run);
        kill_it();
        depose_it();
        EXPECT_TEXT(answer(), "STORED\r\n", "run %u", run);
        EXPECT_TEXT(say("mg", " s\r\n"), "HD s100002\r\n", "run %u", run);
    }
}

Test(forward_retry, chunked_value_follows_a_ring_change)
{
    for (unsigned next = 0; next < 3; next += 2) {
        begin_with_next(next);
        m.held[0][1] = true;
        EXPECT_TEXT(say_long("set", LONG_LEN), "", "it is on its way");
        depose_it();
        m.held[0][1] = false;
        mesh_wait(&m, 20000);
        EXPECT_TEXT(answer(), "STORED\r\n", "node %u", next);
        EXPECT_TEXT(say("mg", " s\r\n"), "HD s100000\r\n", "node %u", next);
    }
}

/* The first would execute it without an id. The next may have the id without the value. */
Test(forward_retry, chunked_value_is_not_retried_if_either_primary_is_old)
{
    for (unsigned old = 1; old <= 2; old++) {
        begin_with_next(2);
        m.no_offers[old] = true;
        mesh_settle(&m);
        m.held[0][1] = true;
        EXPECT_TEXT(say_long("append", LONG_LEN), "", "it waits");
        kill_it();
        depose_it();
        cr_expect(eq(int, strncmp(answer(), "SERVER_ERROR", 12), 0), "node %u: %s", old, answer());
        m.no_offers[old] = false;
    }
}

Test(forward_retry, refused_chunked_value_is_not_sent_to_its_end)
{
    static const bool in[MESH_MAX] = { true, true, true };
    uint64_t whole;

    m.piece = PEER_PART_MAX;
    whole = m.frames;
    EXPECT_TEXT(say_long("set", 1000000), "STORED\r\n", "by node 1");
    whole = m.frames - whole;
    m.place[1] = RING_SYNCING;
    mesh_view(&m, 1, in); /* only node 1 knows */
    m.frames = 0;
    EXPECT_TEXT(say_long("set", 1000000), "", "it is retried");
    mesh_wait(&m, 20000);
    cr_expect(lt(u64, m.frames, whole / 4), "of %u for a value and its replica", (unsigned)whole);
}

Test(forward_retry, value_that_is_too_large_is_refused_by_the_next_primary)
{
    for (unsigned next = 0; next < 3; next += 2) {
        begin_with_next(next);
        m.held[0][1] = true;
        EXPECT_TEXT(say_long("set", 2u << 20), "", "it waits");
        kill_it();
        depose_it();
        EXPECT_TEXT(answer(), "SERVER_ERROR object too large for cache\r\n", "node %u: %s", next,
                    answer());
        EXPECT_TEXT(say("mg", " s\r\n"), "EN\r\n", "the old value is gone from node %u", next);
    }
}

/* -- level quorum ------------------------------------------------------------------------------ */

#define UNKNOWN "SERVER_ERROR the owner of the key did not answer in time\r\n"

/* Starts anew at level quorum, with that node as the one that takes over from node 1. */
static void
begin_quorum(unsigned next)
{
    end();
    mesh_init(&m, 3, (const char *const[]){ "write_level=quorum", NULL });
    m.replicas = 3;
    for (unsigned n = 0;; n++) {
        m.place[1] = RING_UP;
        mesh_settle(&m);
        mesh_key(&m, 1, "k", n, key);
        m.place[1] = RING_SYNCING;
        mesh_settle(&m);
        if (mesh_owner(&m, 0, key) == next) {
            break;
        }
    }
    m.place[1] = RING_UP;
    mesh_settle(&m);
    mesh_client(&m, 0, &d);
}

static void
fail_over(void)
{
    kill_it();
    m.dead[1] = true;
    depose_it();
}

/* The first attempt succeeds on a write that only node 1 has, where clients can read the result. */
Test(forward_retry, retry_at_quorum_does_not_deny_that_the_first_attempt_took_effect)
{
    static const struct {
        const char *why, *value, *write[2], *before, *after, *want;
    } row[] = {
        { "NOT_FOUND", NULL, { "set", "0 0 1\r\n1" }, "incr", " 5\r\n", UNKNOWN },
        { "NOT_STORED", NULL, { "set", "0 0 1\r\n1" }, "append", " 0 0 1\r\nx\r\n", UNKNOWN },
        { "NOT_STORED", "x", { "delete", "" }, "add", " 0 0 1\r\ny\r\n", UNKNOWN },
        { "EXISTS", "x", { "ms", "1 E7\r\n1" }, "cas", " 0 0 1 7\r\ny\r\n", UNKNOWN },
        { "no number", "x", { "set", "0 0 1\r\n1" }, "incr", " 5\r\n", UNKNOWN },
        { "the retry succeeds", "1", { "set", "0 0 1\r\n2" }, "incr", " 5\r\n", "6\r\n" },
        { "the key is gone", NULL, { "set", "0 0 1\r\n1" }, "delete", "\r\n", "NOT_FOUND\r\n" },
        { "a read", NULL, { "set", "0 0 1\r\n1" }, "mg", " v\r\n", "EN\r\n" },
    };

    for (size_t run = 0; run < 2 * (sizeof row / sizeof row[0]); run++) {
        size_t i = run / 2;
        struct drive other;
        char line[128];

        begin_quorum(run % 2 * 2); /* the client's node, and another */
        if (row[i].value) {
            snprintf(line, sizeof line, " 0 0 1\r\n%s\r\n", row[i].value);
            EXPECT_TEXT(say("set", line), "STORED\r\n", "row %zu", i);
        }
        m.held[1][0] = m.held[1][2] = m.mute[0][1] = true;
        mesh_client(&m, 1, &other);
        snprintf(line, sizeof line, "%s %s %s\r\n", row[i].write[0], key, row[i].write[1]);
        mesh_say(&m, &other, line, strlen(line), DRIVE_ALL);
        EXPECT_TEXT(say(row[i].before, row[i].after), "", "row %zu waits", i);
        drive_fini(&other);
        fail_over();
        EXPECT_TEXT(answer(), row[i].want, "run %zu, %s: %s", run, row[i].why, answer());
    }
}

/* The first attempt has changed the expiry time on the other side, where the key lives on. */
Test(forward_retry, retry_in_a_minority_does_not_deny_a_touch)
{
    static const struct {
        const char *why, *before, *after;
        bool        has_copy;
        const char *want;
    } row[] = {
        { "touch", "touch", " 100\r\n", false, UNKNOWN },
        { "mg", "mg", " T100\r\n", false, UNKNOWN },
        { "gat", "gat 100", "\r\n", false, UNKNOWN },
        { "a hit is right after either attempt", "mg", " T100\r\n", true, "HD\r\n" },
        { "a plain read may miss", "mg", " v\r\n", false, "EN\r\n" },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        m.held[1][0] = m.held[1][2] = !row[i].has_copy;
        EXPECT_TEXT(say("set", " 0 0 1\r\nx\r\n"), "STORED\r\n", "%s", row[i].why);
        m.mute[0][1] = true;
        EXPECT_TEXT(say(row[i].before, row[i].after), "", "%s: its reply is lost", row[i].why);
        m.minority = true;
        fail_over();
        EXPECT_TEXT(answer(), row[i].want, "%s: %s", row[i].why, answer());
        end();
        begin();
    }
}

/* The refusal for lack of a quorum means "not executed". */
Test(forward_retry, retry_without_a_quorum_has_an_unknown_outcome)
{
    begin_quorum(0);
    m.held[1][0] = true;
    EXPECT_TEXT(say("set", " 0 0 1\r\nx\r\n"), "", "only node 2 gets the record");
    m.dead[2] = true;
    fail_over();
    EXPECT_TEXT(answer(), UNKNOWN, "%s", answer());
}

Test(forward_retry, command_that_was_never_sent_gets_a_definite_reply_at_quorum)
{
    begin_quorum(2);
    kill_it();
    mesh_wait(&m, 30 * USEC_PER_MSEC);
    EXPECT_TEXT(say("incr", " 5\r\n"), "", "it waits for the failover");
    fail_over();
    EXPECT_TEXT(answer(), "NOT_FOUND\r\n", "%s", answer());
}

/* That replica may have the last copy of an acknowledged value. */
Test(forward_retry, retry_that_finds_no_key_at_quorum_deletes_no_replica)
{
    struct slice name;
    struct store_hit hit;

    begin_quorum(0);
    name = slice_of(key, strlen(key));
    EXPECT_TEXT(say("set", " 0 0 2\r\n10\r\n"), "STORED\r\n", "on node 1");
    cr_assert(store_drop_foreign(m.node[0].worker->ctx, name, store_hash(name), UINT64_MAX));
    m.held[1][0] = true;
    EXPECT_TEXT(say("incr", " 5\r\n"), "", "only node 2 gets the result");
    fail_over();
    EXPECT_TEXT(answer(), UNKNOWN, "%s", answer());
    cr_expect(store_get(m.node[2].worker->ctx, name, store_hash(name), STORE_PEEK, &hit) ==
              STORE_HIT);
}
