#include "daemon/client/held_sockets.h"
#include "base/log.h"
#include "daemon/client/sockaddr_conv.h"

#include <poll.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

union address {
    struct sockaddr_storage any;
    struct sockaddr_un file;
};

/* The bytes after the address are 0. */
static union address
address_of(int fd)
{
    union address a;
    socklen_t len = sizeof a;

    memset(&a, 0, sizeof a);
    (void)getsockname(fd, (struct sockaddr *)&a, &len);
    return a;
}

/* systemd may still pass a socket that an earlier process has shut down. */
static bool
is_shut_down(int fd)
{
    return poll(&(struct pollfd){ .fd = fd }, 1, 0) != 0;
}

/* Returns -1 if no socket listens at that address. */
static int
socket_take(struct systemd_sockets *held, const void *address, size_t len, int backlog)
{
    for (unsigned i = 0; i < held->count; i++) {
        int fd = held->fd[i];
        union address own = address_of(fd);

        if (memcmp(&own, address, len) == 0 && !is_shut_down(fd) && listen(fd, backlog) == 0) {
            held->fd[i] = held->fd[--held->count];
            return fd;
        }
    }
    return -1;
}

void
held_sockets_close(struct systemd_sockets *held)
{
    while (held->count > 0) {
        int fd = held->fd[--held->count];
        union address own = address_of(fd);
        struct conn_addr shown = { .kind = CONN_UNIX, .path = own.file.sun_path };
        char text[160];

        if (own.any.ss_family != AF_UNIX) {
            shown = sockaddr_conv_of(&own.any);
        }
        conn_addr_print(&shown, text, sizeof text);
        log_line(LOG_LEVEL_WARNING, "listener: closing systemd's socket %s, the settings differ",
                 text);
        (void)shutdown(fd, SHUT_RDWR); /* systemd closes its descriptor when it sees that */
        (void)close(fd);
    }
}

err_t
held_sockets_open_tcp(struct systemd_sockets *held, struct listener *l, const struct addrinfo *ai,
                      int backlog, struct err_detail *d)
{
    int fd = socket_take(held, ai->ai_addr, ai->ai_addrlen, backlog);
    err_t e;

    if (fd >= 0) {
        if ((e = listener_adopt(l, fd, d)) == ERR_OK) {
            listener_recover(l, backlog);
        }
        return e;
    }
    e = listener_open_tcp(l, ai->ai_addr, ai->ai_addrlen, backlog, d);
    if (e == ERR_INUSE && held->count > 0) { /* 127.0.0.1 is in the way of 0.0.0.0, for example */
        held_sockets_close(held);
        e = listener_open_tcp(l, ai->ai_addr, ai->ai_addrlen, backlog, d);
    }
    if (!e) {
        systemd_hold(listener_fd(l));
    }
    return e;
}

err_t
held_sockets_open_unix(struct systemd_sockets *held, struct listener *l,
                       const struct settings_net *s, struct err_detail *d)
{
    struct sockaddr_un sa = { .sun_family = AF_UNIX };
    size_t len = strlen(s->unix_socket);
    struct stat st;

    /* The file may be gone, or admit more users than the settings do now. */
    if (len < sizeof sa.sun_path && lstat(s->unix_socket, &st) == 0 && S_ISSOCK(st.st_mode) &&
        (st.st_mode & 0777) == (s->unix_mode & 0777)) {
        memcpy(sa.sun_path, s->unix_socket, len);
        int fd = socket_take(held, &sa, sizeof sa, (int)s->backlog);
        if (fd >= 0) {
            return listener_adopt(l, fd, d);
        }
    }
    err_t e = listener_open_unix(l, s->unix_socket, s->unix_mode, (int)s->backlog, d);
    if (e == ERR_INUSE && held->count > 0) {
        held_sockets_close(held);
        e = listener_open_unix(l, s->unix_socket, s->unix_mode, (int)s->backlog, d);
    }
    if (!e) {
        systemd_hold(listener_fd(l));
    }
    return e;
}
