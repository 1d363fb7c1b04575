#include "daemon/peer/relay.h"
#include "base/log.h"
#include "daemon/peer/link_io.h"
#include "net/connect.h"
#include "node/core/worker.h"
#include "node/peer/link_route.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#define COPY_BYTES   (32u << 10)
#define REQUESTS_MAX 1024u /* that wait for one worker */
#define IDLE_SECONDS 60.   /* a link sends pings much more often */
#define LOG_EVERY    (10 * USEC_PER_SEC)

/* One of the two sockets. */
struct side {
    struct relay_conn *conn;
    struct side *other;
    int fd; /* -1: not connected yet */
    struct ev_io io;
    bool is_full; /* bytes for it wait in the other socket */
};

struct relay_conn {
    struct relay *all;
    struct relay_conn *next;
    node_id target;
    bool is_tenant;
    struct connect connect;
    struct ev_timer idle;
    bool has_copied; /* since the timer last ran */
    struct side caller, callee;
};

/* -- closing ----------------------------------------------------------------------------------- */

/* A reset discards what the kernel has not delivered. Those commands may have failed by now. */
static void
side_close(struct side *s, struct loop *loop, bool resets)
{
    struct linger at_once = { .l_onoff = 1, .l_linger = 0 };

    if (s->fd < 0) {
        return;
    }
    ev_io_stop(loop->ev, &s->io);
    if (resets) {
        (void)setsockopt(s->fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
    }
    (void)close(s->fd);
}

static void
conn_end(struct relay_conn *c, bool resets)
{
    struct relay *r = c->all;
    struct relay_conn **at = &r->first;

    while (*at != c) {
        at = &(*at)->next;
    }
    *at = c->next;
    r->worker->node->relayed--;
    connect_cancel(&c->connect);
    ev_timer_stop(r->loop->ev, &c->idle);
    side_close(&c->caller, r->loop, resets);
    side_close(&c->callee, r->loop, resets);
    free(c);
}

/* Frees a connection that is on no list. */
static void
conn_refuse(struct relay_conn *c)
{
    (void)close(c->caller.fd);
    free(c);
}

static void
conn_on_idle(struct ev_loop *ev, struct ev_timer *w, int events)
{
    struct relay_conn *c = w->data;

    (void)ev;
    (void)events;
    if (c->has_copied) {
        c->has_copied = false;
    } else {
        conn_end(c, true);
    }
}

/* -- copying ----------------------------------------------------------------------------------- */

/* Reads only while the other side takes bytes. */
static void
side_watch(struct side *s)
{
    struct ev_loop *ev = s->conn->all->loop->ev;
    int events = (s->other->is_full ? 0 : EV_READ) | (s->is_full ? EV_WRITE : 0);

    if (ev_is_active(&s->io) && (s->io.events & (EV_READ | EV_WRITE)) == events) {
        return;
    }
    ev_io_stop(ev, &s->io);
    ev_io_set(&s->io, s->fd, events);
    if (events != 0) {
        ev_io_start(ev, &s->io);
    }
}

/* Consumes only the bytes that the other socket has taken, so a connection needs no buffer. */
static void
side_on_ready(struct ev_loop *ev, struct ev_io *w, int events)
{
    struct side *s = w->data, *to = s->other;
    char bytes[COPY_BYTES];

    (void)ev;
    s->is_full &= (events & EV_WRITE) == 0;
    if ((events & EV_READ) != 0) {
        ssize_t got = recv(s->fd, bytes, sizeof bytes, MSG_PEEK);
        ssize_t sent = got > 0 ? send(to->fd, bytes, (size_t)got, MSG_NOSIGNAL) : got;

        if (got == 0 || (sent < 0 && errno != EAGAIN && errno != EINTR) ||
            (sent > 0 && recv(s->fd, bytes, (size_t)sent, MSG_TRUNC) != sent)) {
            conn_end(s->conn, got != 0);
            return;
        }
        s->conn->has_copied |= sent > 0;
        to->is_full = sent < got;
    }
    side_watch(s);
    side_watch(to);
}

static void
side_start(struct side *s, struct relay_conn *c, struct side *other)
{
    const int unsent_max = LINK_IO_UNSENT_MAX;

    s->conn = c;
    s->other = other;
    (void)setsockopt(s->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent_max, sizeof unsent_max);
    ev_io_init(&s->io, side_on_ready, s->fd, 0);
    s->io.data = s;
    side_watch(s);
}

/* -- opening ----------------------------------------------------------------------------------- */

static void
conn_on_connected(void *arg, int fd, int error)
{
    struct relay_conn *c = arg;

    (void)error;
    if (fd < 0) {
        conn_end(c, true);
        return;
    }
    c->callee.fd = fd;
    side_start(&c->caller, c, &c->callee);
    side_start(&c->callee, c, &c->caller);
}

static bool
relay_has_room(struct relay *r, bool is_tenant)
{
    unsigned count = r->worker->node->relayed, most = r->worker->node->facts.relays_max;

    if (count >= most && loop_is_due(r->loop, &r->log_next, LOG_EVERY)) {
        log_line(LOG_LEVEL_WARNING, "links: this node relays %u connections; refusing more", count);
    }
    return count < (is_tenant ? most / 2 : most);
}

static void
relay_on_request(void *arg, void *message)
{
    struct relay *r = arg;
    struct relay_conn *c = message;
    struct addr to;

    if (!link_route_find_target(r->worker->peers, c->target, r->loop->now, &to) ||
        !relay_has_room(r, c->is_tenant) ||
        connect_start(&c->connect, r->loop, &to, LINK_IO_CALL_TIMEOUT, conn_on_connected, c) != 0) {
        conn_refuse(c);
        return;
    }
    c->next = r->first;
    r->first = c;
    r->worker->node->relayed++;
    ev_timer_init(&c->idle, conn_on_idle, IDLE_SECONDS, IDLE_SECONDS);
    c->idle.data = c;
    ev_timer_start(r->loop->ev, &c->idle);
}

err_t
relay_init(struct relay *r, const struct worker *worker, struct loop *loop)
{
    *r = (struct relay){ .worker = worker, .loop = loop };
    return mailbox_init(&r->requests, loop, REQUESTS_MAX, relay_on_request, r);
}

void
relay_post(struct relay *r, int fd, node_id target, bool is_tenant)
{
    struct relay_conn *c = calloc(1, sizeof *c);

    if (c == NULL) {
        (void)close(fd);
        return;
    }
    c->all = r;
    c->target = target;
    c->is_tenant = is_tenant;
    c->caller.fd = fd;
    c->callee.fd = -1;
    if (!mailbox_put(&r->requests, c)) {
        conn_refuse(c);
    }
}

void
relay_fini(struct relay *r)
{
    struct relay_conn *c;

    while (r->first != NULL) {
        conn_end(r->first, true);
    }
    while (r->requests.ring != NULL && (c = mailbox_take(&r->requests)) != NULL) {
        conn_refuse(c);
    }
    mailbox_fini(&r->requests);
}
