#include "daemon/peer/cluster_conns.h"
#include "daemon/peer/cluster_conn.h"
#include "daemon/peer/peer_auth.h"
#include "daemon/peer/tls_handshakes.h"
#include "net/conn_evict.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#define READS_MAX  8    /* per loop iteration */
#define EVENTS_MAX 64   /* per loop iteration, for all connections */
#define TLS_BEGINS 0x16 /* first byte of a handshake, RFC 8446 5.1 */

/* -- I/O --------------------------------------------------------------------------------------- */

/* Waits for these events; false: the kernel has no memory for it. */
static bool
tcp_watch(struct cluster_conn *k, uint32_t events)
{
    struct epoll_event e = { .events = events, .data.ptr = k };
    int op = k->events == 0 ? EPOLL_CTL_ADD : EPOLL_CTL_MOD;

    if (k->events != events && epoll_ctl(k->all->epoll, op, k->channel.fd, &e) < 0) {
        return false;
    }
    k->events = events;
    return true;
}

/* Reads once.  *ret_more is true if more may be available. */
static bool
tcp_read(struct cluster_conn *k, bool *ret_more)
{
    size_t room = cluster_conn_room(k);
    ssize_t n;

    *ret_more = false;
    if (room == 0) {
        return true;
    }
    if (!buf_reserve(&k->in, room)) {
        cluster_conn_end(k, CLUSTER_CONNS_FAILED, ENOMEM);
        return false;
    }
    n = channel_recv(&k->channel, k->in.ptr + k->in.len, room);
    if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)) {
        return true;
    }
    if (n <= 0) {
        cluster_conn_break(k, n < 0 ? errno : 0);
        return false;
    }
    *ret_more = true;
    return cluster_conn_received(k, (size_t)n);
}

static bool
tcp_write(struct cluster_conn *k)
{
    int gone;

    while (k->sent < k->out.len) {
        struct iovec iov = { k->out.ptr + k->sent, k->out.len - k->sent };
        ssize_t n = channel_send(&k->channel, &iov, 1);

        if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)) {
            return true;
        }
        if (n < 0) {
            cluster_conn_break(k, errno);
            return false;
        }
        k->sent += (size_t)n;
    }
    gone = channel_flush(&k->channel);
    if (gone < 0) {
        cluster_conn_break(k, errno);
    }
    if (gone <= 0) {
        return gone == 0; /* a non-empty out marks pending output */
    }
    k->out.len = k->sent = 0;
    return cluster_conn_sent(k);
}

/* Hands the channel to the TLS thread; continues in cluster_conns_on_shaken().  Always returns
 * false. */
static bool
tcp_handshake(struct cluster_conn *k)
{
    struct cluster_conns *t = k->all;
    struct channel c = cluster_conn_release(k);

    c.tls = peer_auth_answer(t->peer_auth, c.fd);
    k->step = CLUSTER_CONN_SHAKING;
    k->handshakes_fd = c.fd;
    if (c.tls == NULL) {
        channel_close(&c);
        cluster_conn_end(k, CLUSTER_CONNS_FAILED, ENOMEM);
    } else if (!tls_handshakes_begin(t->handshakes, &c, t->timeout, k)) {
        cluster_conn_end(k, CLUSTER_CONNS_FAILED, ENOMEM);
    }
    return false;
}

/* Sends a TLS alert (RFC 8446 6), so that the peer knows that a node is here.  Reads first:
 * closing with unread input would reset the connection and discard the alert. */
static void
tls_turn_away(int fd)
{
    static const char handshake_failure[] = { 0x15, 3, 3, 0, 2, 2, 40 };
    char hello[2048];

    (void)!recv(fd, hello, sizeof hello, MSG_DONTWAIT);
    (void)!send(fd, handshake_failure, sizeof handshake_failure, MSG_DONTWAIT | MSG_NOSIGNAL);
}

/* Distinguishes TLS from a plaintext hello by the first byte. */
static bool
tcp_open(struct cluster_conn *k)
{
    struct cluster_conns *t = k->all;
    unsigned char first;
    ssize_t n = recv(k->channel.fd, &first, 1, MSG_PEEK);

    if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)) {
        return false;
    }
    if (n <= 0) {
        cluster_conn_end(k, CLUSTER_CONNS_FAILED, n < 0 ? errno : 0);
        return false;
    }
    if (first != TLS_BEGINS) {
        k->step = CLUSTER_CONN_GREETING;
        return true;
    }
    if (t->peer_auth != NULL) {
        return tcp_handshake(k);
    }
    t->ops->odd(t->arg, &k->addr, NULL, PEER_WELCOME,
                "requires encryption, but this node has no cluster_keys");
    tls_turn_away(k->channel.fd);
    cluster_conn_end(k, CLUSTER_CONNS_FOREIGN, 0);
    return false;
}

static void
tcp_turn(struct cluster_conn *k)
{
    bool more = true;
    uint32_t events;

    if (k->step == CLUSTER_CONN_OPENING && !tcp_open(k)) {
        return;
    }
    for (int i = 0; i < READS_MAX && more; i++) {
        more = false;
        if (!tcp_write(k) || (k->out.len == 0 && !tcp_read(k, &more))) {
            return;
        }
    }
    events = k->out.len > 0 ? EPOLLOUT : EPOLLIN;
    if (channel_has_more(&k->channel)) {
        events |= EPOLLOUT; /* forces an event: epoll cannot see input buffered by TLS */
    }
    if (!tcp_watch(k, events)) {
        cluster_conn_end(k, CLUSTER_CONNS_FAILED, errno);
    }
}

static void
cluster_conns_on_shaken(void *arg, void *conn, const struct channel *channel, int error)
{
    struct cluster_conns *t = arg;
    struct cluster_conn *k = conn;

    k->channel = *channel;
    k->step = CLUSTER_CONN_GREETING;
    if (k->leaves) {
        cluster_conn_free(k);
        return;
    }
    if (error != 0) {
        cluster_conn_break(k, error);
        return;
    }
    cluster_conn_allow(k, t->timeout);
    tcp_turn(k); /* the handshake may have buffered input */
}

/* Fetches one event at a time, because handling it may free another connection. */
static void
cluster_conns_on_ready(struct ev_loop *ev, struct ev_io *w, int events)
{
    struct cluster_conns *t = w->data;
    struct epoll_event e;

    (void)ev;
    (void)events;
    for (int i = 0; i < EVENTS_MAX && t->epoll >= 0 && epoll_wait(t->epoll, &e, 1, 0) == 1; i++) {
        tcp_turn(e.data.ptr);
    }
}

/* -- opening ----------------------------------------------------------------------------------- */

/* Returns NULL if out of memory. */
static struct cluster_conn *
tcp_new(struct cluster_conns *t, const struct addr *addr, bool calls)
{
    struct cluster_conn *k = calloc(1, sizeof *k);

    if (k == NULL) {
        return NULL;
    }
    k->all = t;
    k->addr = *addr;
    k->calls = calls;
    k->next = t->first;
    if (t->first != NULL) {
        t->first->prev = k;
    }
    t->first = k;
    if (calls) {
        t->out++;
    } else {
        t->in++;
    }
    k->channel = channel_of(-1);
    return k;
}

err_t
cluster_conns_open(struct cluster_conns *t, struct loop *loop, struct peer_auth *peer_auth,
                   const struct cluster_conns_ops *ops, void *arg)
{
    *t = (struct cluster_conns){ .loop = loop, .peer_auth = peer_auth, .ops = ops, .arg = arg };
    t->epoll = epoll_create1(EPOLL_CLOEXEC);
    if (t->epoll < 0) {
        return ERR_NOMEM;
    }
    ev_io_init(&t->ready, cluster_conns_on_ready, t->epoll, EV_READ);
    t->ready.data = t;
    ev_io_start(loop->ev, &t->ready);
    return peer_auth != NULL ? tls_handshakes_start(loop, 3 * CLUSTER_CONNS_MAX,
                                                cluster_conns_on_shaken, t, &t->handshakes)
                         : ERR_OK;
}

/* True if an incoming connection has sent no hello yet.  A real node sends it at once.  A tenant
 * must not be able to keep the nodes out either. */
static bool
is_unidentified(const struct cluster_conn *k)
{
    return !k->calls && !k->leaves &&
           (k->step == CLUSTER_CONN_OPENING || k->step == CLUSTER_CONN_SHAKING ||
            k->step == CLUSTER_CONN_GREETING || k->hello.tenant != NULL);
}

/* Evicts an unidentified connection. */
static void
cluster_conns_make_room(struct cluster_conns *t)
{
    struct cluster_conn *conn[CLUSTER_CONNS_MAX + 1] = { NULL }, *found;
    struct conn_evict_slot slots[CLUSTER_CONNS_MAX];
    unsigned n = 0;

    for (struct cluster_conn *k = t->first; k != NULL; k = k->next) {
        if (is_unidentified(k)) {
            assert(n < CLUSTER_CONNS_MAX);
            slots[n].since = CLUSTER_CONNS_MAX - n; /* the newest is the first */
            memcpy(slots[n].ip, k->addr.ip, sizeof slots[n].ip);
            conn[n++] = k;
        }
    }
    found = conn[conn_evict_choose(slots, n)];
    if (found != NULL && found->step != CLUSTER_CONN_SHAKING) {
        cluster_conn_free(found);
    } else if (found != NULL && t->leaving < CLUSTER_CONNS_MAX) {
        (void)shutdown(found->handshakes_fd, SHUT_RDWR);
        found->leaves = true;
        t->leaving++;
        t->in--;
    }
}

void
cluster_conns_accept(struct cluster_conns *t, int fd, const struct addr *from)
{
    struct cluster_conn *k;

    assert(fd >= 0);
    if (t->in >= CLUSTER_CONNS_MAX) {
        cluster_conns_make_room(t);
    }
    k = t->in < CLUSTER_CONNS_MAX ? tcp_new(t, from, false) : NULL;
    if (k == NULL) {
        (void)close(fd);
        return;
    }
    k->channel = channel_of(fd);
    k->step = CLUSTER_CONN_OPENING;
    cluster_conn_allow(k, t->timeout);
    if (!tcp_watch(k, EPOLLIN)) {
        cluster_conn_free(k);
    }
}

/* True if such an outgoing connection is in progress. */
static bool
cluster_conns_has(const struct cluster_conns *t, enum peer_purpose purpose,
                  const struct addr *to)
{
    for (const struct cluster_conn *k = t->first; k != NULL; k = k->next) {
        if (k->calls && k->step != CLUSTER_CONN_PARTING && k->purpose == purpose &&
            memcmp(&k->addr, to, sizeof *to) == 0) {
            return true;
        }
    }
    return false;
}

static void
cluster_conns_on_dialed(void *arg, const struct channel *channel, const struct peer_hello *answer,
                        enum link_error fault)
{
    struct cluster_conn *k = arg;

    k->channel = *channel;
    if (cluster_conn_dialed(k, answer, fault)) {
        tcp_turn(k);
    }
}

void
cluster_conns_call(struct cluster_conns *t, enum peer_purpose purpose,
                   const struct addr *to, node_id id)
{
    /* With TLS, the handshake and the hellos each have the time. */
    usec_t timeout = peer_auth_sends_plain(t->peer_auth) ? t->timeout : 2 * t->timeout;
    struct peer_hello hello = t->self;
    struct cluster_conn *k;

    assert(purpose == PEER_SYNC || purpose == PEER_PROBE);
    if (t->out >= CLUSTER_CONNS_MAX || cluster_conns_has(t, purpose, to)) {
        return;
    }
    k = tcp_new(t, to, true);
    if (k == NULL) {
        return;
    }
    k->purpose = hello.purpose = purpose;
    k->id = id;
    k->step = CLUSTER_CONN_DIALING;
    k->dial.peer_auth = t->peer_auth;
    if (peer_dial_start(&k->dial, t->loop, to, &hello, id, timeout, cluster_conns_on_dialed, k)) {
        cluster_conn_end(k, CLUSTER_CONNS_FAILED, k->dial.error);
    }
}

void
cluster_conns_close(struct cluster_conns *t)
{
    tls_handshakes_stop(t->handshakes);
    t->handshakes = NULL;
    while (t->first != NULL) {
        cluster_conn_free(t->first);
    }
    if (t->epoll >= 0) {
        ev_io_stop(t->loop->ev, &t->ready);
        (void)close(t->epoll);
        t->epoll = -1;
    }
}
