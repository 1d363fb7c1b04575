#define _GNU_SOURCE /* accept4() */
#include "net/listener.h"
#include "net/socket.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

/* Per loop iteration, so that a connection storm cannot starve other work. */
#define LISTENER_ACCEPTS_MAX 64
#define SHORT_BACKLOG        8
#define SHORT_SECONDS        10
#define LATE_MS              50u
/* Bytes that TCP sends without waiting (RFC 6928).  A client that closes at once may rely on it. */
#define FIRST_FLIGHT (16 << 10)

static void
listener_on_event(struct ev_loop *ev, struct ev_io *w, int events)
{
    struct listener *l = w->data;

    (void)ev;
    (void)events;
    for (int i = 0; i < LISTENER_ACCEPTS_MAX && ev_is_active(&l->io); i++) {
        struct sockaddr_storage peer = { .ss_family = AF_UNSPEC };
        socklen_t len = sizeof peer;
        int fd = accept4(l->io.fd, (struct sockaddr *)&peer, &len, SOCK_NONBLOCK | SOCK_CLOEXEC);

        if (fd >= 0) {
            l->ops->accepted(l->arg, l, fd, &peer);
            continue;
        }
        if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
            l->ops->starved(l->arg, l, errno);
            return;
        }
        if (errno == EAGAIN || errno == EWOULDBLOCK) {
            return;
        }
        /* The client closed while in the backlog (ECONNABORTED or similar); continue. */
    }
}

/* Returns the backlog, which a service manager may have set, or 0 for a Unix socket. */
static int
backlog_of(const struct listener *l)
{
    struct tcp_info info = { 0 };
    socklen_t len = sizeof info;

    (void)getsockopt(l->io.fd, IPPROTO_TCP, TCP_INFO, &info, &len);
    return (int)info.tcpi_sacked;
}

static void
listener_set_backlog(struct listener *l, int backlog)
{
    (void)listen(l->io.fd, backlog < l->usual_backlog ? backlog : l->usual_backlog);
    l->backlog = backlog;
    if (backlog < l->usual_backlog) {
        l->regrow.repeat = backlog == SHORT_BACKLOG ? SHORT_SECONDS : 1;
        ev_timer_again(l->loop->ev, &l->regrow);
    } else {
        ev_timer_stop(l->loop->ev, &l->regrow);
        l->backlog = l->usual_backlog = 0;
    }
}

static void
listener_on_regrow(struct ev_loop *ev, struct ev_timer *w, int events)
{
    struct listener *l = w->data;

    (void)ev;
    (void)events;
    listener_set_backlog(l, 2 * l->backlog);
}

/* Returns the size as socket_size_input() takes it; the kernel has doubled it. */
static int
input_of(const struct listener *l)
{
    int bytes = 2 * SOCKET_INPUT_USUAL;
    socklen_t len = sizeof bytes;

    (void)getsockopt(l->io.fd, SOL_SOCKET, SO_RCVBUF, &bytes, &len);
    return bytes / 2;
}

static void
listener_set_input(struct listener *l, int bytes)
{
    l->usual_input = l->input_max == 0 ? input_of(l) : l->usual_input;
    /* With a fixed size, its connections would never get the window scale for a larger one. */
    if (socket_size_input(l->io.fd, bytes > 0 ? bytes : l->usual_input, true)) {
        l->input_max = bytes;
    }
}

bool
listener_limit_input(struct listener *l, int bytes, int fd, int fd_bytes)
{
    bool has_inherited = l->input_max > 0;

    if (l->local.ss_family == AF_UNIX) {
        return false;
    }
    bytes = bytes > 0 && bytes < FIRST_FLIGHT ? FIRST_FLIGHT : bytes;
    if (bytes != l->input_max) {
        listener_set_input(l, bytes);
    }
    if (fd_bytes > 0) {
        return socket_size_input(fd, fd_bytes, false);
    }
    if (has_inherited) {
        (void)socket_size_input(fd, SOCKET_INPUT_USUAL, true);
    }
    return false;
}

void
listener_recover(struct listener *l, int backlog)
{
    if (l->local.ss_family != AF_UNIX && input_of(l) < SOCKET_INPUT_USUAL / 2) {
        (void)socket_size_input(l->io.fd, SOCKET_INPUT_USUAL, true);
    }
    if (backlog_of(l) == SHORT_BACKLOG) {
        (void)listen(l->io.fd, backlog);
    }
}

bool
listener_shed(struct listener *l, int fd)
{
    struct tcp_info info = { 0 };
    socklen_t len = sizeof info;

    /* Nothing has been sent since the handshake. */
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) < 0 ||
        info.tcpi_last_data_sent < LATE_MS) {
        return false;
    }
    l->usual_backlog = l->usual_backlog > 0 ? l->usual_backlog : backlog_of(l);
    if (l->usual_backlog > 0) {
        listener_set_backlog(l, SHORT_BACKLOG);
    }
    return true;
}

/* Sets the options that must precede bind(). */
static err_t
listener_set_options(int fd, int family, struct err_detail *d)
{
    err_t e = socket_enable(fd, SOL_SOCKET, SO_REUSEADDR, d, "setsockopt(SO_REUSEADDR)");

    if (!e && family == AF_INET6) {
        e = socket_enable(fd, IPPROTO_IPV6, IPV6_V6ONLY, d, "setsockopt(IPV6_V6ONLY)");
    }
    return e;
}

/* Options that accepted sockets inherit, so that a connection costs no setsockopt(). */
static err_t
listener_set_inherited(int fd, int family, struct err_detail *d)
{
    static const int on = 1, unsent_max = LISTENER_UNSENT_MAX;

    if (family == AF_UNIX) {
        return ERR_OK;
    }
    if (setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on) < 0) {
        return socket_fail(-1, d, "setsockopt(SO_KEEPALIVE)");
    }
    if (setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) < 0) {
        return socket_fail(-1, d, "setsockopt(TCP_NODELAY)");
    }
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent_max, sizeof unsent_max);
    return ERR_OK;
}

err_t
listener_adopt(struct listener *l, int fd, struct err_detail *d)
{
    socklen_t len = sizeof l->local, listens_len = sizeof(int);
    int listens = 0;
    err_t e;

    assert(!l->is_open);
    memset(&l->local, 0, sizeof l->local);
    if (getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &listens_len) < 0) {
        return socket_fail(fd, d, "getsockopt(SO_ACCEPTCONN)");
    }
    if (!listens) {
        (void)close(fd);
        return err_set(d, ERR_INVALID, "descriptor %d is not a listening stream socket", fd);
    }
    if (fcntl(fd, F_SETFL, O_NONBLOCK) < 0 || fcntl(fd, F_SETFD, FD_CLOEXEC) < 0) {
        return socket_fail(fd, d, "fcntl()");
    }
    if (getsockname(fd, (struct sockaddr *)&l->local, &len) < 0) {
        return socket_fail(fd, d, "getsockname()");
    }
    e = listener_set_inherited(fd, l->local.ss_family, d);
    if (e) {
        (void)close(fd);
        return e;
    }
    l->path[0] = '\0';
    if (l->local.ss_family == AF_UNIX) {
        memcpy(l->path, ((struct sockaddr_un *)&l->local)->sun_path, sizeof l->path - 1);
    }
    ev_io_init(&l->io, listener_on_event, fd, EV_READ);
    ev_timer_init(&l->regrow, listener_on_regrow, 1., 1.);
    l->io.data = l->regrow.data = l;
    l->backlog = l->usual_backlog = l->input_max = 0;
    l->loop = NULL;
    l->is_open = true;
    return ERR_OK;
}

err_t
listener_open_tcp(struct listener *l, const struct sockaddr *sa, socklen_t len, int backlog,
                  struct err_detail *d)
{
    int fd = socket(sa->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    err_t e;

    if (fd < 0) {
        return socket_fail(-1, d, "socket()");
    }
    e = listener_set_options(fd, sa->sa_family, d);
    if (e) {
        (void)close(fd);
        return e;
    }
    if (bind(fd, sa, len) < 0) {
        return socket_fail(fd, d, "bind()");
    }
    if (listen(fd, backlog) < 0) {
        return socket_fail(fd, d, "listen()");
    }
    return listener_adopt(l, fd, d);
}

/* Removes the file at sa if it is a socket without a listener. */
static err_t
listener_unlink_stale(const struct sockaddr_un *sa, struct err_detail *d)
{
    struct stat st;
    int fd;

    if (lstat(sa->sun_path, &st) < 0 || !S_ISSOCK(st.st_mode)) {
        return ERR_OK;
    }
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return socket_fail(-1, d, "socket()");
    }
    if (connect(fd, (const struct sockaddr *)sa, sizeof *sa) == 0 || errno == EAGAIN) {
        (void)close(fd);
        return err_set(d, ERR_INUSE, "another process listens at %s", sa->sun_path);
    }
    (void)close(fd);
    (void)unlink(sa->sun_path);
    return ERR_OK;
}

err_t
listener_open_unix(struct listener *l, const char *path, unsigned mode, int backlog,
                   struct err_detail *d)
{
    struct sockaddr_un sa = { .sun_family = AF_UNIX };
    mode_t umask_before;
    int fd, rc;
    err_t e;

    if (strlen(path) >= sizeof sa.sun_path) {
        return err_set(d, ERR_INVALID, "the Unix socket path is longer than %zu characters",
                       sizeof sa.sun_path - 1);
    }
    strcpy(sa.sun_path, path);
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return socket_fail(-1, d, "socket()");
    }
    e = listener_set_options(fd, AF_UNIX, d);
    if (!e) {
        e = listener_unlink_stale(&sa, d);
    }
    if (e) {
        (void)close(fd);
        return e;
    }
    /* Use the umask, so that the file never has wider permissions than mode. */
    umask_before = umask((mode_t)(~mode & 0777));
    rc = bind(fd, (struct sockaddr *)&sa, sizeof sa);
    umask(umask_before);
    if (rc < 0) {
        return socket_fail(fd, d, "bind()");
    }
    if (listen(fd, backlog) < 0) {
        return socket_fail(fd, d, "listen()");
    }
    return listener_adopt(l, fd, d);
}

int
listener_fd(const struct listener *l)
{
    return l->io.fd;
}

void
listener_start(struct listener *l, struct loop *loop, const struct listener_ops *ops, void *arg)
{
    assert(l->is_open && l->loop == NULL);
    l->loop = loop;
    l->ops = ops;
    l->arg = arg;
    ev_io_start(loop->ev, &l->io);
}

void
listener_pause(struct listener *l)
{
    if (l->is_open && l->loop != NULL) {
        ev_io_stop(l->loop->ev, &l->io);
    }
}

void
listener_resume(struct listener *l)
{
    if (l->is_open && l->loop != NULL) {
        ev_io_start(l->loop->ev, &l->io);
    }
}

void
listener_close(struct listener *l)
{
    if (!l->is_open) {
        return;
    }
    listener_pause(l);
    if (l->usual_backlog > 0) { /* another process may inherit the socket */
        listener_set_backlog(l, l->usual_backlog);
    }
    if (l->input_max > 0) {
        listener_set_input(l, 0);
    }
    (void)close(l->io.fd);
    l->is_open = false;
    l->loop = NULL;
}
