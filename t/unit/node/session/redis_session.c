#include "drive.h"
#include "node/session/session.h"
#include "node/wal/wal_buffer.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

/* A client of Redis at a node of its own. */
struct talk {
    struct drive_node n;
    struct drive d;
};

static void
talk_init(struct talk *t)
{
    drive_node_init(&t->n, NULL);
    drive_init(&t->d, &t->n, SESSION_RESP);
}

static void
talk_fini(struct talk *t)
{
    drive_fini(&t->d);
    drive_node_fini(&t->n);
}

/* Says it, and compares what is answered to all of it. */
static void
talk_expect(struct talk *t, const char *in, size_t cut, const char *want)
{
    t->d.got.len = 0;
    drive_say(&t->d, in, strlen(in), cut);
    cr_expect(t->d.got.len == strlen(want) &&
                  (t->d.got.len == 0 || memcmp(t->d.got.ptr, want, t->d.got.len) == 0),
              "%s (cut %zu): %.*s", in, cut, (int)t->d.got.len, t->d.got.ptr ? t->d.got.ptr : "");
}

/* A sitting, in reads of any size. */
Test(redis_session, a_conversation)
{
    for (size_t cut = 1; cut < 40; cut += 3) {
        struct talk t;

        talk_init(&t);
        talk_expect(&t, "MSET a 1 b 2 c 'three words'\r\nMGET a x c\r\n", cut,
                    "+OK\r\n*3\r\n$1\r\n1\r\n$-1\r\n$11\r\nthree words\r\n");
        talk_expect(&t, "GET a\r\nDEL a b x\r\nEXISTS a c c\r\nPING\r\n", cut,
                    "$1\r\n1\r\n:2\r\n:2\r\n+PONG\r\n");
        talk_expect(&t, "SET c new GET\r\nINCR n\r\nINCR c\r\nAPPEND n 0\r\nDECRBY n 15\r\n", cut,
                    "$11\r\nthree words\r\n:1\r\n"
                    "-ERR value is not an integer or out of range\r\n:2\r\n:-5\r\n");
        talk_expect(&t, "DBSIZE\r\nFLUSHALL\r\nGET c\r\nSELECT 0\r\nSELECT 1\r\n", cut,
                    ":2\r\n+OK\r\n$-1\r\n+OK\r\n-ERR DB index is out of range\r\n");
        talk_fini(&t);
    }
}

/* A command with more keys than there are reply slots, queued behind unread replies. */
Test(redis_session, any_number_of_keys_has_one_answer)
{
    const unsigned keys = 200000;
    struct buf in = { 0 };
    struct talk t;
    bool ok = buf_printf(&in, "SET big %0*d\r\n", 60000, 0);

    for (int i = 0; i < 20; i++) {
        ok = ok && buf_printf(&in, "GET big\r\n");
    }
    ok = ok && buf_printf(&in, "*%u\r\n$6\r\nEXISTS\r\n", keys + 1);
    for (unsigned i = 0; i < keys; i++) {
        ok = ok && buf_printf(&in, i % 2 ? "$3\r\nbig\r\n" : "$1\r\nx\r\n");
    }
    cr_assert(ok && buf_printf(&in, "PING\r\n"));
    talk_init(&t);
    for (size_t at = 0, idle = 0; at < in.len || idle < 100; idle++) {
        size_t n = drive_turn(&t.d, in.ptr + at, in.len - at, DRIVE_ALL, 30000);

        at += n;
        idle = n > 0 ? 0 : idle;
        cr_assert(t.d.session != NULL);
    }
    cr_expect_eq(t.d.got.len, 5 + 20 * (60000 + 10) + 9 + 7);
    cr_expect(memcmp(t.d.got.ptr + t.d.got.len - 16, ":100000\r\n+PONG\r\n", 16) == 0);
    buf_free(&in);
    talk_fini(&t);
}

/* The session does not wait for the rest of a command after the client has half-closed. */
Test(redis_session, eof_within_a_multi_key_command_ends_the_session)
{
    static const char in[] = "*5\r\n$4\r\nMSET\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n";

    for (size_t len = 1; len < sizeof in; len++) {
        struct talk t;

        talk_init(&t);
        drive_say(&t.d, in, len, DRIVE_ALL);
        session_rx_end(t.d.session);
        cr_expect(session_is_over(t.d.session), "%zu", len);
        talk_fini(&t);
    }
}

/* One store for all clients, whatever they speak. */
Test(redis_session, shares_data_with_memcached_clients)
{
    struct talk t;
    struct drive other;

    talk_init(&t);
    drive_init(&other, &t.n, SESSION_TEXT);
    drive_say(&other, "set n 5 0 2\r\n10\r\ndecr n 1\r\n", 27, DRIVE_ALL);
    talk_expect(&t, "GET n\r\nINCR n\r\nTTL n\r\n", DRIVE_ALL, "$2\r\n9 \r\n:10\r\n:-1\r\n");
    other.got.len = 0;
    drive_say(&other, "get n\r\n", 7, DRIVE_ALL);
    cr_expect(memcmp(other.got.ptr, "VALUE n 5 2\r\n10\r\nEND\r\n", 22) == 0);
    drive_fini(&other);
    talk_fini(&t);
}

/* With fsync=always one reply covers all keys, and comes when the last is on disk. A command that
 * changed nothing does not wait. */
Test(redis_session, one_answer_waits_for_the_disk)
{
    struct talk t;
    uint64_t position;

    drive_node_init_log(&t.n, NULL, true);
    drive_init(&t.d, &t.n, SESSION_RESP);
    talk_expect(&t, "MSET a 1 b 2\r\n", DRIVE_ALL, "");
    position = wal_buffer_position(t.n.node->wal, 0);
    cr_assert(position > 0);
    wal_buffer_release(t.n.node->wal, 0, position, t.n.worker->ctx);
    wal_buffer_synced(t.n.node->wal, 0, position);
    session_poll(t.n.worker);
    cr_expect(session_next_woken(t.n.worker) == t.d.session);
    talk_expect(&t, "", DRIVE_ALL, "+OK\r\n");
    talk_expect(&t, "EXISTS a b x\r\n", DRIVE_ALL, ":2\r\n");
    talk_fini(&t);
}
