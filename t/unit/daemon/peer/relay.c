/*
 * relay.c - tests a relay between sockets of this test.  The member TARGET is a listener of it.
 */
#include "daemon/peer/relay.h"
#include "net/connect.h"
#include "node/core/worker.h"
#include "node/peer/link_route.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#define TARGET     7u
#define RELAYS_MAX 200u

static struct loop loop;
static struct node node = { .facts.relays_max = RELAYS_MAX };
static struct worker worker = { .node = &node };
static struct relay relay;
static struct addr target;
static int listening;

bool
link_route_find_target(const struct peers *p, node_id id, usec_t now, struct addr *ret)
{
    (void)p;
    (void)now;
    *ret = target;
    return id == TARGET;
}

typeof(connect_start) __real_connect_start, __wrap_connect_start;

/* Replaces the relay's connect timeout by one that no busy machine reaches. */
int
__wrap_connect_start(struct connect *c, struct loop *l, const struct addr *to, usec_t timeout,
                     void (*done)(void *arg, int fd, int error), void *arg)
{
    return __real_connect_start(c, l, to, timeout + 60 * USEC_PER_SEC, done, arg);
}

static void
setup(void)
{
    struct sockaddr_in sa = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    socklen_t len = sizeof sa;

    listening = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    cr_assert(zero(int, bind(listening, (struct sockaddr *)&sa, sizeof sa)));
    cr_assert(zero(int, listen(listening, 2 * RELAYS_MAX)));
    cr_assert(zero(int, getsockname(listening, (struct sockaddr *)&sa, &len)));
    target = (struct addr){ .ip = { ADDR_V4(127, 0, 0, 1) }, .port = ntohs(sa.sin_port) };
    cr_assert(eq(int, loop_init(&loop), ERR_OK));
    cr_assert(eq(int, relay_init(&relay, &worker, &loop), ERR_OK));
}

static void
teardown(void)
{
    relay_fini(&relay);
    loop_fini(&loop);
    close(listening);
}

TestSuite(relay, .init = setup, .fini = teardown, .timeout = 120);

/* Returns the caller's socket. */
static int
call(node_id id)
{
    int end[2];

    cr_assert(zero(int, socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, end)));
    relay_post(&relay, end[1], id, false);
    ev_run(loop.ev, EVRUN_NOWAIT);
    return end[0];
}

/* Returns the target's socket. */
static int
answer(void)
{
    int fd;

    while ((fd = accept(listening, NULL, NULL)) < 0) {
        ev_run(loop.ev, EVRUN_NOWAIT);
    }
    return fd;
}

/* As recv(), but runs the relay while it waits. */
static ssize_t
receive(int fd, void *room, size_t size)
{
    ssize_t n;

    while ((n = recv(fd, room, size, MSG_DONTWAIT)) < 0 && errno == EAGAIN) {
        ev_run(loop.ev, EVRUN_NOWAIT);
    }
    return n;
}

/* Sends numbered bytes until the relay takes no more.  Returns their number. */
static size_t
fill(int fd)
{
    unsigned char bytes[251 * 65];
    size_t sent = 0;

    for (size_t i = 0; i < sizeof bytes; i++) {
        bytes[i] = (unsigned char)(i % 251);
    }
    for (unsigned refused = 0; refused < 100;) {
        ssize_t n = send(fd, bytes + sent % 251, sizeof bytes - 251, MSG_DONTWAIT);

        sent += n > 0 ? (size_t)n : 0;
        refused = n > 0 ? 0 : refused + 1;
        cr_assert(lt(sz, sent, 64u << 20), "the relay buffers without a limit");
        ev_run(loop.ev, EVRUN_NOWAIT);
    }
    return sent;
}

static void
drain(int fd, size_t total)
{
    unsigned char bytes[5000];
    size_t got = 0, wrong = 0;

    while (got < total) {
        ssize_t n = receive(fd, bytes, sizeof bytes);

        cr_assert(n > 0);
        for (ssize_t i = 0; i < n; i++) {
            wrong += bytes[i] != got++ % 251;
        }
    }
    cr_expect(zero(sz, wrong));
}

Test(relay, full_direction_does_not_block_the_other_and_loses_no_byte)
{
    int caller = call(TARGET), callee = answer();
    size_t out = fill(caller), back = fill(callee);
    char byte;

    drain(caller, back);
    drain(callee, out);
    close(callee);
    cr_expect(zero(i64, receive(caller, &byte, 1)));
    cr_expect(zero(uint, node.relayed));
}

Test(relay, reset_of_the_caller_resets_the_target)
{
    int caller = call(TARGET), callee = answer();
    char bytes[2];

    cr_assert(eq(i64, send(callee, "ab", 2, 0), 2));
    cr_assert(eq(i64, receive(caller, bytes, 1), 1));
    close(caller); /* with unread input */
    cr_expect(receive(callee, bytes, 1) < 0 && errno == ECONNRESET);
}

Test(relay, unknown_target_is_refused)
{
    char byte;

    cr_expect(zero(i64, receive(call(TARGET + 1), &byte, 1)));
    cr_expect(accept(listening, NULL, NULL) < 0, "nothing is dialed");
}

Test(relay, connection_beyond_the_limit_is_refused)
{
    char byte;

    for (unsigned i = 0; i < RELAYS_MAX; i++) {
        (void)call(TARGET);
    }
    cr_expect(zero(i64, receive(call(TARGET), &byte, 1)));
    cr_expect(eq(uint, node.relayed, RELAYS_MAX));
}
