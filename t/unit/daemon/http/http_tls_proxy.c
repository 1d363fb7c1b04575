/*
 * TLS in front of HTTP: a client of this test on one side, a server of it on the other, and one
 * thread between them that has to end, whatever the client does.
 */
#include "daemon/http/http_tls_proxy.h"
#include "base/clock.h"
#include "net/channel.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define DEADLINE (60 * USEC_PER_SEC)
#define PIECE    20000 /* bytes: more than the relay reads at once */

static struct http_relays relays;
static struct tls_context *contexts[2]; /* of the client and of the server */
static char piece[PIECE], answer[5 * PIECE];

static bool
key_find(void *arg, uint64_t id, const char *tenant, unsigned char key[TLS_KEY])
{
    (void)tenant;
    (void)arg;
    memset(key, 'k', TLS_KEY);
    return id == 1;
}

static bool
key_first(void *arg, uint64_t *ret_id, unsigned char key[TLS_KEY])
{
    *ret_id = 1;
    return key_find(arg, 1, "", key);
}

static void
setup(void)
{
    struct tls_config config = { .keys = { key_find, key_first, NULL } };

    http_tls_proxy_init(&relays);
    for (int i = 0; i < 2; i++) {
        config.serves = i == 1;
        cr_assert(eq(int, tls_context_new(&config, &contexts[i], NULL), ERR_OK));
    }
}

static void
teardown(void)
{
    http_tls_proxy_wait(&relays);
    cr_expect(zero(uint, relays.count));
    tls_context_free(contexts[0]);
    tls_context_free(contexts[1]);
}

TestSuite(http_tls_proxy, .init = setup, .fini = teardown, .timeout = 120);

static void
wait_for(int fd, short events)
{
    struct pollfd at = { .fd = fd, .events = events };

    cr_assert(eq(int, poll(&at, 1, DEADLINE / USEC_PER_MSEC), 1));
}

/* A client that is connected; *ret_server: where it is heard. */
static struct channel
begin(int *ret_server)
{
    static const int little = 4096;
    struct channel c;
    int end[2];

    cr_assert(zero(int, socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, end)));
    cr_assert(zero(int, setsockopt(end[1], SOL_SOCKET, SO_SNDBUF, &little, sizeof little)));
    c = (struct channel){ .fd = end[0], .tls = tls_new(contexts[0], end[0]) };
    *ret_server = http_tls_proxy_begin(&relays, contexts[1], end[1]);
    cr_assert(c.tls != NULL && *ret_server >= 0);
    while (tls_handshake(c.tls) != 1) {
        cr_assert(eq(int, errno, EAGAIN));
        wait_for(c.fd, POLLIN);
    }
    return c;
}

static void
say(struct channel *c, size_t len)
{
    struct iovec iov = { piece, len };

    (void)channel_send(c, &iov, 1);
    (void)channel_flush(c);
}

/* The server says more than the client's socket has room for, and is gone. */
static void
answer_much(int server)
{
    cr_assert(eq(int, (int)send(server, answer, sizeof answer, 0), (int)sizeof answer));
    (void)close(server);
}

static unsigned
count(void)
{
    unsigned n;

    (void)pthread_mutex_lock(&relays.lock);
    n = relays.count;
    (void)pthread_mutex_unlock(&relays.lock);
    return n;
}

static void
expect_count(unsigned most)
{
    usec_t end = clock_now() + DEADLINE;

    while (count() > most && clock_now() < end) {
        (void)poll(NULL, 0, 10);
    }
    cr_expect(le(uint, count(), most));
}

Test(http_tls_proxy, data_flows_in_both_directions)
{
    char got[8] = "";
    struct iovec question = { "ping", 4 };
    int server;
    struct channel c = begin(&server);

    cr_assert(eq(int, (int)channel_send(&c, &question, 1), 4));
    cr_assert(eq(int, (int)recv(server, got, sizeof got, 0), 4));
    cr_assert(eq(int, (int)send(server, "answer", 6, 0), 6));
    (void)close(server);
    wait_for(c.fd, POLLIN);
    cr_expect(eq(int, (int)channel_recv(&c, got, sizeof got), 6));
    expect_count(0);
    channel_close(&c);
}

/* Data for a closed server stays unread in the proxy's TLS layer. */
Test(http_tls_proxy, client_that_never_reads_times_out)
{
    struct channel c;
    int server;

    relays.timeout = USEC_PER_SEC / 10;
    c = begin(&server);
    answer_much(server);
    say(&c, sizeof piece);
    expect_count(0);
    channel_close(&c);
}

/* A client that is gone is not looked at again and again while the server does not read. */
Test(http_tls_proxy, disconnected_client_is_released)
{
    int server;
    struct channel c = begin(&server);
    struct pollfd at = { .fd = c.fd, .events = POLLOUT };

    while (poll(&at, 1, 100) == 1) {
        say(&c, sizeof piece);
    }
    channel_close(&c);
    expect_count(0);
    (void)close(server);
}

/* A client may be slow to close, until too many others are too. */
Test(http_tls_proxy, slow_closing_clients_are_limited)
{
    enum { MANY = HTTP_PARTING_MAX + 4 };
    struct channel c[MANY];
    int server;

    relays.timeout = 10 * DEADLINE;
    for (int i = 0; i < MANY; i++) {
        c[i] = begin(&server);
        answer_much(server);
    }
    expect_count(HTTP_PARTING_MAX);
    cr_expect(eq(uint, count(), HTTP_PARTING_MAX), "none is closed unnecessarily");
    for (int i = 0; i < MANY; i++) {
        channel_close(&c[i]);
    }
}

static size_t taken; /* bytes */

static void *
take_slowly(void *arg)
{
    char some[256];
    ssize_t n;

    while ((n = recv(*(int *)arg, some, sizeof some, MSG_DONTWAIT)) != 0) {
        taken += n > 0 ? (size_t)n : 0;
        (void)poll(NULL, 0, 50);
    }
    return NULL;
}

/* ... or until the node ends. */
Test(http_tls_proxy, slow_client_does_not_delay_shutdown)
{
    pthread_t id;
    int server;
    struct channel c = begin(&server);

    answer_much(server);
    cr_assert(zero(int, pthread_create(&id, NULL, take_slowly, &c.fd)));
    http_tls_proxy_wait(&relays);
    cr_assert(zero(int, pthread_join(id, NULL)));
    cr_expect(lt(sz, taken, sizeof answer), "the shutdown has waited for the whole answer");
    channel_close(&c);
}
