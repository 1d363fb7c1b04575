#define _DEFAULT_SOURCE /* SO_BUF_LOCK */
#include "net/socket.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define RECEIVE_LOCK 2 /* the kernel's SOCK_RCVBUF_LOCK, which the C library does not define */
#if !defined SO_BUF_LOCK && (defined __x86_64__ || defined __aarch64__)
#define SO_BUF_LOCK 72 /* musl and older headers lack it */
#endif

err_t
socket_fail(int fd, struct err_detail *d, const char *what)
{
    int error = errno;

    if (fd >= 0) {
        (void)close(fd);
    }
    return err_set(d, error == EADDRINUSE ? ERR_INUSE : error == EACCES ? ERR_DENIED : ERR_IO,
                   "%s: %s", what, strerror(error));
}

err_t
socket_enable(int fd, int level, int name, struct err_detail *d, const char *what)
{
    static const int on = 1;

    return setsockopt(fd, level, name, &on, sizeof on) < 0 ? socket_fail(-1, d, what) : ERR_OK;
}

err_t
socket_keep_alive(int fd, int seconds, struct err_detail *d)
{
    int probes = 4, interval = (seconds + probes - 1) / probes, total_msec = 2000 * seconds;

    if (setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &seconds, sizeof seconds) < 0 ||
        setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval, sizeof interval) < 0 ||
        setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes) < 0 ||
        setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &total_msec, sizeof total_msec) < 0) {
        return socket_fail(-1, d, "setsockopt() of the keepalive times");
    }
    return socket_enable(fd, SOL_SOCKET, SO_KEEPALIVE, d, "setsockopt(SO_KEEPALIVE)");
}

bool
socket_size_input(int fd, int bytes, bool may_grow)
{
#ifdef SO_BUF_LOCK
    int locks = 0, window = 1 << 30;
    socklen_t len = sizeof locks;

    if (getsockopt(fd, SOL_SOCKET, SO_BUF_LOCK, &locks, &len) < 0 ||
        setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof bytes) < 0) {
        return false;
    }
    /* TCP remembers the window of a small buffer as its limit. */
    (void)setsockopt(fd, IPPROTO_TCP, TCP_WINDOW_CLAMP, &window, sizeof window);
    locks &= ~RECEIVE_LOCK;
    return !may_grow || setsockopt(fd, SOL_SOCKET, SO_BUF_LOCK, &locks, sizeof locks) == 0;
#else
    (void)fd;
    (void)bytes;
    (void)may_grow;
    return false;
#endif
}
