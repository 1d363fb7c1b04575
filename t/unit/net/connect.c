/* Connections to listeners, refusals and silence, all on the loopback. */
#include "net/connect.h"
#include "net/sockaddr.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#define TIMEOUT (60 * USEC_PER_SEC)

#define LOOPBACK(number) (&(struct addr){ { ADDR_V4(127, 0, 0, 1) }, (number) })

static struct loop loop;
static struct connect c;
static int listening = -1, waiting = -1;
static uint16_t port;
static int done_count, done_fd, done_error;

static bool connects_to_itself;

int __real_connect(int fd, const struct sockaddr *to, socklen_t len);
int __wrap_connect(int fd, const struct sockaddr *to, socklen_t len);

/* Takes the destination as the source address, as the kernel does once in thousands of calls. */
int
__wrap_connect(int fd, const struct sockaddr *to, socklen_t len)
{
    struct sockaddr_in peer;
    int one = 1;

    if (!connects_to_itself) {
        return __real_connect(fd, to, len);
    }
    cr_assert(zero(int, setsockopt(listening, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one)));
    cr_assert(zero(int, setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one)));
    cr_assert(zero(int, bind(fd, to, len)));
    cr_assert(__real_connect(fd, to, len) == 0 || errno == EINPROGRESS);
    cr_assert(eq(int, poll(&(struct pollfd){ .fd = fd, .events = POLLOUT }, 1, -1), 1));
    cr_assert(zero(int, getpeername(fd, (struct sockaddr *)&peer, &len)), "it is not connected");
    return 0;
}

static void
on_done(void *arg, int fd, int error)
{
    cr_expect(arg == &loop);
    cr_expect(not(connect_is_under_way(&c)));
    done_count++;
    done_fd = fd;
    done_error = error;
    loop_stop(&loop);
}

/* A socket bound to some port of 127.0.0.1. */
static int
bound(void)
{
    struct sockaddr_in sa = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    socklen_t len = sizeof sa;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    cr_assert(ge(int, fd, 0));
    cr_assert(zero(int, bind(fd, (struct sockaddr *)&sa, sizeof sa)));
    cr_assert(zero(int, getsockname(fd, (struct sockaddr *)&sa, &len)));
    port = ntohs(sa.sin_port);
    return fd;
}

static void
setup(void)
{
    cr_assert(eq(int, loop_init(&loop), ERR_OK));
    listening = bound();
    done_fd = -1;
}

static void
teardown(void)
{
    connect_cancel(&c);
    if (done_fd >= 0) {
        close(done_fd);
    }
    close(listening);
    if (waiting >= 0) {
        close(waiting);
    }
    loop_fini(&loop);
}

TestSuite(connect, .init = setup, .fini = teardown, .timeout = 120);

static int
start(usec_t timeout)
{
    int error = connect_start(&c, &loop, LOOPBACK(port), timeout, on_done, &loop);

    cr_expect(zero(int, done_count), "done() from within");
    return error;
}

/* What a link needs: it is connected, and nothing waits for Nagle or blocks. */
Test(connect, a_listener_is_reached)
{
    socklen_t len = sizeof(int);
    int flag = 0;
    char got[4];

    cr_assert(zero(int, listen(listening, 4)));
    cr_assert(zero(int, start(TIMEOUT)));
    cr_expect(connect_is_under_way(&c));
    loop_run(&loop);
    cr_expect(eq(int, done_count, 1));
    cr_expect(zero(int, done_error));
    cr_assert(ge(int, done_fd, 0));
    cr_expect(ne(int, fcntl(done_fd, F_GETFL) & O_NONBLOCK, 0));
    cr_expect(ne(int, fcntl(done_fd, F_GETFD) & FD_CLOEXEC, 0));
    cr_expect(zero(int, getsockopt(done_fd, IPPROTO_TCP, TCP_NODELAY, &flag, &len)));
    cr_expect(ne(int, flag, 0));
    waiting = accept(listening, NULL, NULL);
    cr_assert(eq(int, (int)send(done_fd, "hey", 3, 0), 3));
    cr_expect(eq(int, (int)recv(waiting, got, sizeof got, 0), 3));
}

/* No process listens: the kernel reports that at once, and so do we. */
Test(connect, refusal_is_reported)
{
    int error = start(TIMEOUT);

    if (error == 0) {
        loop_run(&loop);
        cr_expect(eq(int, done_fd, -1));
        error = done_error;
    }
    cr_expect(eq(int, error, ECONNREFUSED));
    cr_expect(not(connect_is_under_way(&c)));
}

/* Fills the backlog, so that the kernel drops what comes. */
static void
backlog_fill(int *fd, int max)
{
    struct sockaddr_in sa = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
                              .sin_port = htons(port) };

    cr_assert(zero(int, listen(listening, 0)));
    for (int i = 0; i < max; i++) {
        fd[i] = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        (void)connect(fd[i], (struct sockaddr *)&sa, sizeof sa);
    }
}

/* A machine that is gone answers nothing at all: that must not take minutes. */
Test(connect, silence_times_out)
{
    usec_t before;
    int fd[4];

    backlog_fill(fd, 4);
    before = clock_now();
    ev_now_update(loop.ev); /* timers count from the loop's cached time */
    cr_assert(zero(int, start(50 * USEC_PER_MSEC)));
    loop_run(&loop);
    cr_expect(eq(int, done_count, 1));
    cr_expect(eq(int, done_fd, -1));
    cr_expect(eq(int, done_error, ETIMEDOUT));
    cr_expect(ge(i64, clock_now() - before, 40 * USEC_PER_MSEC));
    for (int i = 0; i < 4; i++) {
        close(fd[i]);
    }
}

/* The view drops a node while we dial it: nothing is heard of it, and no descriptor stays. */
Test(connect, cancelled_connect_has_no_callback)
{
    int before = dup(listening), after;

    close(before);
    cr_assert(zero(int, listen(listening, 4)));
    cr_assert(zero(int, start(TIMEOUT)));
    connect_cancel(&c);
    connect_cancel(&c);
    cr_expect(not(connect_is_under_way(&c)));
    loop_wake(&loop);
    ev_run(loop.ev, EVRUN_NOWAIT);
    cr_expect(zero(int, done_count));
    after = dup(listening);
    cr_expect(eq(int, after, before), "a descriptor is left open");
    close(after);
    cr_assert(zero(int, start(TIMEOUT)), "it can be started again");
    loop_run(&loop);
    cr_expect(ge(int, done_fd, 0));
}

/* An address that no packet can go to, and no descriptors: told at once, not by done(). */
Test(connect, immediate_failure_is_reported_at_once)
{
    static const struct addr nowhere = { { ADDR_V4(255, 255, 255, 255) }, 1 };
    struct rlimit none = { 0 }, old;

    cr_expect(ne(int, connect_start(&c, &loop, &nowhere, TIMEOUT, on_done, &loop), 0));
    cr_expect(not(connect_is_under_way(&c)));
    cr_assert(zero(int, getrlimit(RLIMIT_NOFILE, &old)));
    none.rlim_max = old.rlim_max;
    cr_assert(zero(int, setrlimit(RLIMIT_NOFILE, &none)));
    cr_expect(eq(int, start(TIMEOUT), EMFILE));
    cr_assert(zero(int, setrlimit(RLIMIT_NOFILE, &old)));
    cr_expect(not(connect_is_under_way(&c)));
    cr_expect(zero(int, done_count));
}

/*
 * The kernel may pick the port of a stopped local node as our source port. Without a check we would
 * connect to ourselves, and keep that node from binding its port again.
 */
Test(connect, self_connect_is_refused)
{
    connects_to_itself = true;
    cr_assert(zero(int, start(TIMEOUT)));
    loop_run(&loop);
    cr_expect(eq(int, done_fd, -1));
    cr_expect(eq(int, done_error, ECONNREFUSED));
}

/* The bytes of a view become what the socket library wants. */
Test(connect, addresses_convert_to_sockaddr)
{
    static const struct addr six = { { 0x20, 1, 0xd, 0xb8, [15] = 1 }, 1 };
    struct sockaddr_storage sa;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;

    cr_expect(eq(sz, sockaddr_of(LOOPBACK(11311), &sa), sizeof v4));
    memcpy(&v4, &sa, sizeof v4);
    cr_expect(eq(int, v4.sin_family, AF_INET));
    cr_expect(eq(int, ntohs(v4.sin_port), 11311));
    cr_expect(eq(u32, ntohl(v4.sin_addr.s_addr), INADDR_LOOPBACK));
    cr_expect(eq(sz, sockaddr_of(&six, &sa), sizeof v6));
    memcpy(&v6, &sa, sizeof v6);
    cr_expect(eq(int, v6.sin6_family, AF_INET6));
    cr_expect(eq(int, ntohs(v6.sin6_port), 1));
    cr_expect(zero(int, memcmp(&v6.sin6_addr, six.ip, 16)));
}
