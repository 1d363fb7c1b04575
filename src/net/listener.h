/*
 * listener.h - accepts TCP and Unix socket connections and passes them to a callback.
 *
 * All calls: the thread of the loop; the open functions may be called before it starts.
 */
#pragma once
#include "base/err.h"
#include "net/loop.h"
#include <stdbool.h>
#include <sys/socket.h>
#include <sys/un.h>

/* Limit of unsent bytes in the kernel per connection (TCP_NOTSENT_LOWAT).  Without it, each
 * client that stops reading pins several MiB.  It has no measurable cost. */
#define LISTENER_UNSENT_MAX (256 << 10)

struct listener;

struct listener_ops {
    /* The callback owns fd: connected, non-blocking, close-on-exec.  It may pause or close the
     * listener. */
    void (*accepted)(void *arg, struct listener *l, int fd, const struct sockaddr_storage *peer);
    /* accept() ran out of descriptors or memory.  The owner must pause until some are free. */
    void (*starved)(void *arg, struct listener *l, int error);
};

/* Zeroed: closed. */
struct listener {
    struct ev_io               io;
    struct ev_timer            regrow;
    int                        backlog, usual_backlog; /* while it is shortened; else 0 */
    int                        input_max, usual_input; /* of listener_limit_input() */
    bool                       is_open;
    struct loop               *loop; /* NULL until started */
    const struct listener_ops *ops;
    void                      *arg;
    int                        tag;   /* for the owner's use */
    struct sockaddr_storage    local; /* bound address */
    char                       path[sizeof((struct sockaddr_un *)0)->sun_path]; /* Unix: its file */
};

/* Binds and listens with SO_REUSEADDR and IPV6_V6ONLY.  Connections inherit TCP_NODELAY and
 * SO_KEEPALIVE.  ERR_INUSE: the address is in use. */
MUST_CHECK err_t listener_open_tcp(struct listener *l, const struct sockaddr *sa, socklen_t len,
                                   int backlog, struct err_detail *d);
/* The same for a Unix socket.  Removes a stale socket file first, but no other file.  Changes
 * the umask briefly: call before starting threads. */
MUST_CHECK err_t listener_open_unix(struct listener *l, const char *path, unsigned mode,
                                    int backlog, struct err_detail *d);
/* Takes ownership of a listening socket; closes it on failure. */
MUST_CHECK err_t listener_adopt(struct listener *l, int fd, struct err_detail *d);
int listener_fd(const struct listener *l);

/* Starts accepting.  Stores the pointers ops and arg. */
void listener_start(struct listener *l, struct loop *loop, const struct listener_ops *ops,
                    void *arg);
/* Connections wait in the kernel's backlog until listener_resume(). */
void listener_pause(struct listener *l);
void listener_resume(struct listener *l);
/* Shortens the backlog and returns true if fd, just accepted by TCP, has waited long in it.  The
 * kernel then ignores further clients at no cost, instead of queueing them until they give up.
 * After ten seconds the backlog doubles each second, up to its usual length. */
bool listener_shed(struct listener *l, int fd);
/* Lets later TCP clients start with a receive buffer of so many bytes, at least 16 KiB; 0: the
 * usual one.  Then gives fd, just accepted, fd_bytes; 0: the usual size.
 * Returns true if fd has a fixed size now, until socket_size_input(). */
bool listener_limit_input(struct listener *l, int bytes, int fd, int fd_bytes);
/* Gives an adopted socket this backlog, and the usual receive buffer, if a process has crashed
 * while they were reduced. */
void listener_recover(struct listener *l, int backlog);
/* Closes the socket; a Unix socket's file stays, as in memcached.  No-op if closed. */
void listener_close(struct listener *l);
