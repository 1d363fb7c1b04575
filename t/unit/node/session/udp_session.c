/* memcached over datagrams, without a socket. */
#include "drive.h"
#include "effort.h"
#include "node/auth/rate_limit.h"
#include "udp_client.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct drive_node n;

static void
setup(void)
{
    static const char *const options[] = { "item_size_max=8m", "memory_limit=64m",
                                           "shutdown_command=yes", NULL };

    drive_node_init(&n, options);
    mail = udp_session_new(n.worker, NULL);
    cr_assert(ne(ptr, mail, NULL));
    mail_now = &n.now;
}

static void
teardown(void)
{
    udp_session_free(mail);
    drive_node_fini(&n);
}

TestSuite(udp_session, .init = setup, .fini = teardown);

static void
store(const char *key, size_t len)
{
    struct buf in = { 0 };
    struct drive d;

    drive_init(&d, &n, SESSION_AUTO);
    cr_assert(buf_printf(&in, "set %s 0 0 %zu\r\n", key, len));
    cr_assert(buf_reserve(&in, len));
    memset(in.ptr + in.len, 'v', len);
    in.len += len;
    cr_assert(buf_add(&in, "\r\n", 2));
    drive_say(&d, in.ptr, in.len, DRIVE_ALL);
    cr_assert(eq(sz, d.got.len, strlen("STORED\r\n")), "%.*s", (int)d.got.len, d.got.ptr);
    drive_fini(&d);
    buf_free(&in);
}

/* A client finds its answer by the id, and puts it together by number and total. */
Test(udp_session, an_answer_has_the_id_of_its_request)
{
    ask("version\r\n", 9);
    cr_assert(eq(u32, sent_count, 1));
    cr_expect(eq(u32, sent[0].id, 0x1234));
    cr_expect(eq(u32, sent[0].number, 0));
    cr_expect(eq(u32, sent[0].total, 1));
    cr_expect(eq(u32, sent[0].reserved, 0));
    cr_expect(eq(int, strncmp(sent[0].data, "VERSION ", 8), 0));
}

/* What is not a request is no reason to answer anything. */
Test(udp_session, incomplete_request_is_dropped)
{
    static const struct {
        const char *why, *datagram;
        size_t len;
    } row[] = {
        { "nothing", "", 0 },
        { "half a header", "\0\1\0\0", 4 },
        { "a header", "\0\1\0\0\0\1\0\0", 8 },
        { "the first of two", "\0\1\0\0\0\2\0\0version\r\n", 17 },
        { "one of none", "\0\1\0\0\0\0\0\0version\r\n", 17 },
        { "one of 256", "\0\1\0\0\1\0\0\0version\r\n", 17 },
        { "one of 257", "\0\1\0\0\1\1\0\0version\r\n", 17 },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        ask_raw(row[i].datagram, row[i].len);
        cr_expect(eq(u32, sent_count, 0), "%s", row[i].why);
    }
    ask_raw("\0\1\0\7\0\1\0\7version\r\n", 17);
    cr_expect(eq(u32, sent_count, 1), "sequence and reserved bytes are not looked at");
}

/* The count of datagrams is that of 1392 bytes each, not of 1400: a client waits for the last. */
Test(udp_session, answers_are_cut_at_1392_bytes)
{
    static const size_t frame = sizeof "VALUE k 0 1000\r\n" - 1 + sizeof "\r\nEND\r\n" - 1;
    static const struct {
        size_t answer;
        unsigned datagrams;
    } row[] = {
        { 1391, 1 }, { 1392, 1 }, { 1393, 2 }, { 1400, 2 }, { 1401, 2 },
        { 2784, 2 }, { 2785, 3 }, { 7000, 6 }, { 97440, 70 },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        size_t value = row[i].answer - frame - (row[i].answer > 90000), total = 0;

        store("k", value);
        ask("get k\r\n", 7);
        cr_assert(eq(u32, sent_count, row[i].datagrams), "%zu bytes", row[i].answer);
        for (unsigned j = 0; j < sent_count; j++) {
            cr_expect(eq(u32, sent[j].number, j));
            cr_expect(eq(u32, sent[j].total, row[i].datagrams));
            cr_expect(eq(u32, sent[j].id, 0x1234));
            cr_expect(j + 1 == sent_count || sent[j].len == UDP_SESSION_DATA);
            total += sent[j].len;
        }
        cr_expect(eq(sz, total, row[i].answer));
    }
}

/* Each datagram starts anew: its first byte chooses the protocol. */
Test(udp_session, every_datagram_chooses_its_protocol)
{
    static const char noop[24] = { '\x80', '\x0a' };

    for (int i = 0; i < 2; i++) {
        ask(noop, sizeof noop);
        cr_assert(eq(u32, sent_count, 1));
        cr_expect(eq(sz, sent[0].len, 24));
        cr_expect(eq(chr, sent[0].data[0], '\x81'));
        ask("mn\r\n", 4);
        cr_assert(eq(u32, sent_count, 1));
        cr_expect(eq(str, sent[0].data, "MN\r\n"));
    }
    ask("nonsense\r\n\x80", 11);
    cr_assert(eq(u32, sent_count, 1));
    cr_expect(eq(str, sent[0].data, "ERROR\r\n"));
}

/* memcached answers each command, and each value of a multiget, by itself. */
Test(udp_session, all_commands_of_a_datagram_are_answered_each_by_itself)
{
    store("a", 1);
    store("b", 3000);
    ask("set c 0 0 1\r\n1\r\nget a none b a\r\nmn\r\n", 36);
    cr_assert(eq(u32, sent_count, 7));
    cr_expect(eq(str, sent[0].data, "STORED\r\n"));
    cr_expect(eq(str, sent[1].data, "VALUE a 0 1\r\nv\r\n"));
    for (unsigned i = 0; i < 3; i++) {
        cr_expect(eq(u32, sent[2 + i].number, i));
        cr_expect(eq(u32, sent[2 + i].total, 3));
    }
    cr_expect(eq(str, sent[5].data, "VALUE a 0 1\r\nv\r\nEND\r\n"));
    cr_expect(eq(u32, sent[5].total, 1));
    cr_expect(eq(str, sent[6].data, "MN\r\n"));
}

/* A command without an answer sends nothing, not even an empty datagram. */
Test(udp_session, empty_reply_sends_no_datagram)
{
    static const struct {
        const char *why, *text;
        size_t len;
    } row[] = {
        { "noreply", "set q 0 0 1 noreply\r\n1\r\n", 0 },
        { "quiet meta", "mg none v q\r\n", 0 },
        { "quit", "quit\r\n", 0 },
        { "quiet binary get", "\x80\x09\0\1\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0\0\0\0\0\0x", 25 },
        { "quiet binary quit", "\x80\x17\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0", 24 },
        { "an HTTP request", "GET / HTTP/1.0\r\n", 0 },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        ask(row[i].text, row[i].len ? row[i].len : strlen(row[i].text));
        cr_expect(eq(u32, sent_count, 0), "%s", row[i].why);
    }
    ask("get q\r\n", 7);
    cr_expect(eq(str, sent[0].data, "VALUE q 0 1\r\n1\r\nEND\r\n"));
}

/* An incomplete command is dropped, because the next datagram may come from another client. */
Test(udp_session, a_command_that_is_not_whole_is_dropped_and_leaves_nothing)
{
    static char large[65000];
    static const struct {
        const char *why, *text;
        size_t len;
    } row[] = {
        { "no line end", "get k", 0 },
        { "a value cut", "set k 0 0 10\r\nabc", 0 },
        { "a value without its line end", "set k 0 0 3\r\nabc", 0 },
        { "half a line end", "set k 0 0 3\r\nabc\r", 0 },
        { "no value", "set k 0 0 3\r\n", 0 },
        { "a long value cut", "set k 0 0 1000000\r\nabc", 0 },
        { "a value that is too large", "set k 0 0 100000000\r\nabc", 0 },
        { "a bad line and a value cut", "set k x 0 1000\r\nabc", 0 },
        { "a meta value cut", "ms k 3\r\nab", 0 },
        { "half a binary header", "\x80\x0a\0\0\0\0\0\0", 8 },
        { "a binary value cut",
          "\x80\1\0\1\x08\0\0\0\0\0\0\x14\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0k", 33 },
        { "a line that does not end", large, sizeof large },
    };

    memset(large, 'x', sizeof large);
    store("k", 1);
    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        int64_t items = drive_metric(&n, M_TOTAL_ITEMS);

        ask(row[i].text, row[i].len ? row[i].len : strlen(row[i].text));
        cr_expect(eq(u32, sent_count, 0), "%s", row[i].why);
        ask("get k\r\n", 7);
        cr_assert(eq(u32, sent_count, 1), "%s", row[i].why);
        cr_expect(eq(str, sent[0].data, "VALUE k 0 1\r\nv\r\nEND\r\n"), "%s", row[i].why);
        cr_expect(eq(i64, drive_metric(&n, M_TOTAL_ITEMS), items), "%s", row[i].why);
    }
    ask("mn\r\nmn\r\nget k", 13);
    cr_expect(eq(u32, sent_count, 2), "what is whole before it is answered");
}

/* A client that quits is heard again. */
Test(udp_session, quit_ends_the_datagram_only)
{
    ask("mn\r\nquit\r\nmn\r\n", 14);
    cr_expect(eq(u32, sent_count, 1));
    ask("mn\r\n", 4);
    cr_expect(eq(u32, sent_count, 1));
}

/* 65,535 is the highest number there is; the commands behind go on. */
Test(udp_session, an_answer_of_too_many_datagrams_is_not_sent, LONG_ONLY)
{
    static const size_t most = (size_t)UDP_SESSION_MAX * UDP_SESSION_DATA;
    static const char *const options[] = { "item_size_max=128m", "memory_limit=512m", NULL };
    static const char head[] = "VALUE big 0 12345678\r\n"; /* as long */
    const size_t fits = most - (sizeof head - 1) - 7;
    struct iovec iov[UDP_SESSION_SPANS];
    unsigned count = 0;

    teardown();
    drive_node_init(&n, options);
    mail = udp_session_new(n.worker, NULL);
    cr_assert(eq(sz, fits, 91224691));
    store("big", fits);
    udp_session_rx_space(mail, iov);
    memcpy(iov[0].iov_base, "\0\1\0\0\0\1\0\0", 8);
    memcpy(iov[1].iov_base, "get big\r\n", 9);
    udp_session_rx(mail, 17, n.now);
    while (udp_session_tx(mail, iov) > 0) {
        udp_session_tx_done(mail);
        count++;
    }
    cr_expect(eq(u32, count, UDP_SESSION_MAX));
    udp_session_park(mail);
    store("big", fits + 1);
    ask("get big\r\nmn\r\n", 13);
    cr_assert(eq(u32, sent_count, 1));
    cr_expect(eq(str, sent[0].data, "MN\r\n"));
}

/* Senders can be forged: a datagram of many gets must not send a large value for each. */
Test(udp_session, values_per_request_are_limited)
{
    struct iovec iov[UDP_SESSION_SPANS];
    unsigned count = 0;

    store("big", 1000000); /* 719 datagrams */
    udp_session_rx_space(mail, iov);
    memcpy(iov[0].iov_base, "\0\1\0\0\0\1\0\0", 8);
    memcpy(iov[1].iov_base, "get big big big big big big big big big big big big\r\n", 53);
    udp_session_rx(mail, 61, n.now);
    do {
        udp_session_resume(mail, n.now);
        while (udp_session_tx(mail, iov) > 0) {
            udp_session_tx_done(mail);
            count++;
        }
    } while (udp_session_has_work(mail));
    udp_session_park(mail);
    cr_expect(eq(u32, count, 2 * 719));
    ask("mn\r\n", 4);
    cr_expect(eq(u32, sent_count, 1));
}

/* Two servers that answer each other would never stop, and execute each other's values. */
Test(udp_session, server_replies_are_not_answered)
{
    static const char *const request[] = {
        "what?\r\n", "get x x\r\n", "get none\r\n", "set a 0 0 1\r\n1\r\n", "incr a 1\r\n",
        "set a 0 0 5\r\n123456\r\n", "incr x 1\r\n", "mg x v\r\n", "mg x\r\n", "mg none\r\n",
        "me x\r\n", "mn\r\n", "version\r\n", "stats\r\n", "stats settings\r\n", "flush_all 9\r\n",
        "lru_crawler metadump all\r\n", "lru_crawler mgdump all\r\n", "watch\r\n",
        "shutdown x\r\n", "refresh_certs\r\n", "cache_memlimit 1\r\n", "config get cluster\r\n",
    };
    static const char get[] = "\x80\0\0\1\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0\0\0\0\0\0x";

    ask("set x 0 0 8\r\n\r\nget x\n\r\n", 24);
    cr_assert(eq(str, sent[0].data, "STORED\r\n"));
    for (size_t i = 0; i <= sizeof request / sizeof *request; i++) {
        bool is_text = i < sizeof request / sizeof *request;
        char answer[UDP_SESSION_DATA];
        size_t len;

        ask(is_text ? request[i] : get, is_text ? strlen(request[i]) : sizeof get - 1);
        cr_assert(ge(u32, sent_count, 1), "%s", is_text ? request[i] : "binary");
        len = sent[0].len;
        memcpy(answer, sent[0].data, len);
        ask(answer, len);
        cr_expect(eq(u32, sent_count, 0), "%.*s", (int)len, answer);
    }
}

/* Another server may be less careful: it is sent nothing that it could take for commands. */
Test(udp_session, another_server_is_not_answered)
{
    struct conn_addr from = { .kind = CONN_TCP, .addr.port = 11211,
                              .addr.ip = { ADDR_V4(192, 0, 2, 1) } };

    n.settings.net.udp_port = 11211;
    udp_session_from(mail, &from);
    ask("mn\r\n", 4);
    cr_expect(eq(u32, sent_count, 0));
    from.addr.port++;
    udp_session_from(mail, &from);
    ask("mn\r\n", 4);
    cr_expect(eq(u32, sent_count, 1));
}

/* A source address can be forged. No address gets more than udp_rate, except for one large
 * reply. */
Test(udp_session, replies_per_address_are_rate_limited)
{
    static const struct conn_addr victim = { CONN_TCP, .addr.port = 9,
                                             .addr.ip = { ADDR_V4(192, 0, 2, 1) } };
    static const struct conn_addr other = { CONN_TCP, .addr.port = 9,
                                            .addr.ip = { ADDR_V4(192, 0, 2, 2) } };
    struct rate_limit *limiters = calloc(UDP_SESSION_SHARES, sizeof *limiters);
    unsigned answered = 0;

    cr_assert(ne(ptr, limiters, NULL));
    n.settings.net.udp_rate = 100000;
    udp_session_limit(mail, limiters);
    store("b", 50000);
    for (unsigned i = 0; i < 100; i++) { /* in a tenth of a second */
        udp_session_from(mail, &victim);
        ask("get b\r\n", 7);
        answered += sent_count > 0;
        n.now += 1000;
    }
    cr_expect(eq(u32, answered, 3));
    cr_expect(eq(i64, drive_metric(&n, M_UDP_REFUSED), 97));
    udp_session_from(mail, &other);
    ask("get b\r\n", 7);
    cr_expect(ne(u32, sent_count, 0));
    udp_session_from(mail, NULL);
    ask("get b\r\n", 7);
    cr_expect(ne(u32, sent_count, 0));
    n.now += USEC_PER_SEC;
    udp_session_from(mail, &victim);
    ask("get b\r\n", 7);
    cr_expect(ne(u32, sent_count, 0), "a second later the address gets replies again");
    udp_session_limit(mail, NULL);
    free(limiters);
}

/* An attacker that can forge one address can forge its neighbours, and all others. */
Test(udp_session, a_network_and_the_node_have_their_limits_too)
{
    static const struct {
        const char *why;
        struct conn_addr from;
        unsigned at, values; /* which byte of it changes; how many it gets */
    } row[] = {
        { "a /24", { CONN_TCP, .addr = { { ADDR_V4(192, 0, 2, 0) }, 9 } }, 15, 8 * 2 + 1 },
        { "a /48", { CONN_TCP6, .addr.port = 9, .addr.ip = { 0x20, 1, 0xd, 0xb8 } }, 7, 8 * 2 + 1 },
        { "all", { CONN_TCP, .addr = { { ADDR_V4(10, 0, 0, 0) }, 9 } }, 13, 32 * 2 + 1 },
    };

    n.settings.net.udp_rate = 100000;
    store("b", 50000 - sizeof "VALUE b 0 49972\r\n\r\nEND\r");
    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct rate_limit *limiters = calloc(UDP_SESSION_SHARES, sizeof *limiters);
        struct conn_addr from = row[i].from;
        unsigned answered = 0;

        cr_assert(ne(ptr, limiters, NULL));
        udp_session_limit(mail, limiters);
        for (unsigned j = 0; j < 256; j++) {
            from.addr.ip[row[i].at] = (uint8_t)j;
            udp_session_from(mail, &from);
            ask("get b\r\n", 7);
            answered += sent_count > 0;
        }
        cr_expect(eq(u32, answered, row[i].values), "%s", row[i].why);
        udp_session_limit(mail, NULL);
        free(limiters);
    }
}

/* A full socket loses answers; the commands are executed all the same. */
Test(udp_session, lost_answers_do_not_stop_the_commands)
{
    store("b", 100000);
    lossy = true;
    ask("get b\r\nset x 0 0 1\r\n1\r\nget b\r\nset y 0 0 1\r\n2\r\n", 44 + 2);
    cr_expect(eq(u32, sent_count, 0));
    lossy = false;
    ask("get x y\r\n", 9);
    cr_expect(eq(u32, sent_count, 2));
}

/* The worker may serve others between two datagrams of an answer. */
Test(udp_session, an_answer_survives_the_end_of_a_turn)
{
    struct iovec iov[UDP_SESSION_SPANS];
    unsigned count = 0;
    struct drive d;

    store("b", 3000);
    udp_session_rx_space(mail, iov);
    memcpy(iov[0].iov_base, "\0\1\0\0\0\1\0\0", 8);
    memcpy(iov[1].iov_base, "get b\r\nget b\r\n", 14);
    udp_session_rx(mail, 22, n.now);
    drive_init(&d, &n, SESSION_AUTO);
    sent_count = 0;
    do {
        udp_session_park(mail);
        drive_say(&d, "mn\r\n", 4, DRIVE_ALL);
        if (!send_one()) {
            cr_assert(udp_session_has_work(mail));
            udp_session_resume(mail, n.now);
        } else {
            count++;
        }
    } while (count < 6);
    cr_expect(not(udp_session_has_work(mail)));
    for (unsigned i = 0; i < 6; i++) {
        cr_expect(eq(u32, sent[i].number, i % 3));
        cr_expect(eq(u32, sent[i].total, 3));
    }
    udp_session_park(mail);
    drive_fini(&d);
}

/* Both count whole datagrams, as memcached does. */
Test(udp_session, bytes_are_counted_with_their_headers)
{
    int64_t in = drive_metric(&n, M_BYTES_READ), out = drive_metric(&n, M_BYTES_WRITTEN);

    ask("mn\r\n", 4);
    cr_expect(eq(i64, drive_metric(&n, M_BYTES_READ) - in, 12));
    cr_expect(eq(i64, drive_metric(&n, M_BYTES_WRITTEN) - out, 12));
    ask_raw("\0\1\0\0\0\2\0\0mn\r\n", 12);
    cr_expect(eq(i64, drive_metric(&n, M_BYTES_READ) - in, 24));
    ask_raw("\0\1\0\0\0\1\0\0", 8);
    cr_expect(eq(i64, drive_metric(&n, M_BYTES_READ) - in, 24));
}
