#include "net/client/dial.h"
#include "net/listen_addr.h"
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#define DIAL_STAGGER      (250 * USEC_PER_MSEC) /* until the next address is tried too (RFC 8305) */
#define DIAL_ATTEMPTS_MAX 16

/* Starts to connect.  Returns a non-blocking socket, or -1 and errno. */
static int
attempt_start(const struct addrinfo *a)
{
    int fd = socket(a->ai_addr->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), error;

    if (fd < 0 || connect(fd, a->ai_addr, a->ai_addrlen) == 0 || errno == EINPROGRESS) {
        return fd;
    }
    error = errno;
    close(fd);
    errno = error;
    return -1;
}

/* Waits until one attempt ends, and removes it.  Returns its blocking socket, or -1 and errno;
 * ETIMEDOUT with an unchanged *count if none has ended. */
static int
attempts_wait(struct pollfd *attempt, size_t *count, usec_t timeout)
{
    socklen_t len = sizeof(int);
    int rc, fd, error = 0, one = 1;
    size_t i = 0;

    do {
        rc = poll(attempt, *count, (int)(timeout / USEC_PER_MSEC));
    } while (rc < 0 && errno == EINTR);
    if (rc <= 0) {
        errno = rc == 0 ? ETIMEDOUT : errno;
        return -1;
    }
    while (i + 1 < *count && attempt[i].revents == 0) {
        i++;
    }
    fd = attempt[i].fd;
    attempt[i] = attempt[--*count];
    if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len) != 0 ||
        (error == 0 && fcntl(fd, F_SETFL, 0) != 0)) {
        error = errno;
    }
    if (error != 0) {
        close(fd);
        errno = error;
        return -1;
    }
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one); /* fails for a Unix socket */
    return fd;
}

/* Returns a blocking socket to the address that accepts first, or -1 and errno. */
static int
addresses_connect(const struct addrinfo *next, usec_t timeout)
{
    struct pollfd attempt[DIAL_ATTEMPTS_MAX];
    size_t count = 0, before;
    int fd = -1, error;

    do {
        if (next && count < DIAL_ATTEMPTS_MAX) {
            attempt[count] = (struct pollfd){ .fd = attempt_start(next), .events = POLLOUT };
            next = next->ai_next;
            count += attempt[count].fd >= 0;
        }
        before = count;
        if (count > 0) {
            fd = attempts_wait(attempt, &count,
                               next && count < DIAL_ATTEMPTS_MAX ? DIAL_STAGGER : timeout);
        }
    } while (fd < 0 && (count != before || (next && count < DIAL_ATTEMPTS_MAX)));
    error = errno;
    while (count > 0) {
        close(attempt[--count].fd);
    }
    errno = error;
    return fd;
}

static err_t
path_connect(const char *path, usec_t timeout, int *ret, struct err_detail *d)
{
    struct sockaddr_un sa = { .sun_family = AF_UNIX };
    int fd;

    if (strlen(path) >= sizeof sa.sun_path) {
        return err_set(d, ERR_RANGE, "%s: socket path too long", path);
    }
    memcpy(sa.sun_path, path, strlen(path));
    fd = addresses_connect(&(struct addrinfo){ .ai_addr = (struct sockaddr *)&sa,
                                               .ai_addrlen = sizeof sa }, timeout);
    if (fd < 0) {
        return err_set(d, ERR_IO, "%s: %s", path, strerror(errno));
    }
    *ret = fd;
    return ERR_OK;
}

err_t
dial_connect(const char *address, int port, usec_t timeout, int *ret, struct err_detail *d)
{
    struct addrinfo *list;
    struct listen_addr_spec spec;
    const char *rest;
    err_t e;
    int fd;

    if (strchr(address, '/')) {
        return path_connect(address, timeout, ret, d);
    }
    e = listen_addr_parse(address, &spec, &rest, d);
    if (e) {
        return e;
    }
    if (rest || spec.host[0] == '\0') {
        return err_set(d, ERR_INVALID, "\"%s\" is not one server", address);
    }
    e = listen_addr_resolve(&spec, port, AF_UNSPEC, &list, d);
    if (e) {
        return e;
    }
    fd = addresses_connect(list, timeout);
    e = fd < 0 ? err_set(d, ERR_IO, "%s: %s", address, strerror(errno)) : ERR_OK;
    freeaddrinfo(list);
    if (!e) {
        *ret = fd;
    }
    return e;
}
