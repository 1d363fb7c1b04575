/*
 * Tests which HTTP connection is evicted when all slots are in use.
 */
#include "daemon/http/http_conns.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <sys/socket.h>
#include <unistd.h>

enum { VISITORS = HTTP_CONNECTIONS_MAX + 8 };

static struct http_conns conns;
static int here[VISITORS], there[VISITORS];

static void
setup(void)
{
    http_conns_init(&conns);
    for (int i = 0; i < VISITORS; i++) {
        int end[2];

        cr_assert(zero(int, socketpair(AF_UNIX, SOCK_STREAM, 0, end)));
        here[i] = end[0];
        there[i] = end[1];
    }
}

static void
teardown(void)
{
    for (int i = 0; i < VISITORS; i++) {
        close(here[i]);
        close(there[i]);
    }
}

TestSuite(http_conns, .init = setup, .fini = teardown);

/* Visitor i comes from that host at the time i + 1. */
static void
enter(int i, uint8_t host)
{
    struct conn_addr from = { .kind = CONN_TCP, .addr.ip = { ADDR_V4(192, 0, 2, host) } };

    http_conns_enter(&conns, &here[i], here[i], &from, i + 1);
}

static bool
is_gone(int i)
{
    char c;

    return recv(there[i], &c, 1, MSG_DONTWAIT) == 0;
}

static int
gone(void)
{
    int n = 0;

    for (int i = 0; i < VISITORS; i++) {
        n += is_gone(i);
    }
    return n;
}

Test(http_conns, oldest_connection_is_evicted)
{
    for (int i = 0; i < HTTP_CONNECTIONS_MAX; i++) {
        enter(i, 1);
    }
    cr_expect(zero(int, gone()));
    http_conns_note(&conns, &here[0], 1000); /* it has just said something */
    enter(HTTP_CONNECTIONS_MAX, 1);
    cr_expect(is_gone(1));
    cr_expect(eq(int, gone(), 1));
    /* A connection that closes frees its slot. An evicted one does not free it twice. */
    http_conns_leave(&conns, &here[1]);
    http_conns_leave(&conns, &here[2]);
    enter(HTTP_CONNECTIONS_MAX + 1, 1);
    cr_expect(eq(int, gone(), 1));
    enter(HTTP_CONNECTIONS_MAX + 2, 1);
    cr_expect(is_gone(3));
    cr_expect(eq(i64, conns.sent_away, 2));
}

Test(http_conns, busiest_address_is_evicted_first)
{
    for (int i = 0; i < 4; i++) {
        enter(i, 1);
    }
    for (int i = 4; i < VISITORS; i++) {
        enter(i, 2);
    }
    for (int i = 0; i < VISITORS; i++) {
        cr_expect(eq(int, is_gone(i), i >= 4 && i < 12), "visitor %d", i);
    }
}

Test(http_conns, connection_being_served_is_not_evicted)
{
    for (int i = 0; i < HTTP_CONNECTIONS_MAX; i++) {
        enter(i, 1);
        http_conns_note(&conns, &here[i], i == 9 ? 5 : 0);
    }
    enter(HTTP_CONNECTIONS_MAX, 2);
    cr_expect(is_gone(9));
    http_conns_note(&conns, &here[HTTP_CONNECTIONS_MAX], 0);
    enter(HTTP_CONNECTIONS_MAX + 1, 2);
    cr_expect(is_gone(HTTP_CONNECTIONS_MAX + 1), "the new connection gets no slot");
    cr_expect(eq(int, gone(), 2));
}
