#include "daemon/client/acceptor.h"
#include "base/log.h"
#include "daemon/client/client_certs.h"
#include "daemon/client/client_conns.h"
#include "daemon/client/sockaddr_conv.h"
#include "daemon/client/worker_threads.h"
#include "daemon/os/systemd.h"
#include "net/listen_addr.h"
#include "node/core/node.h"
#include "node/stats/watch.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define DOOR_RETRY_SECONDS 1.

static struct conn_addr
addr_of(const struct sockaddr_storage *sa, const struct listener *l)
{
    if (l->local.ss_family == AF_UNIX) {
        /* Clients of a Unix socket have no name; memcached shows the server's. */
        return (struct conn_addr){ .kind = CONN_UNIX, .u.path = l->path };
    }
    return sockaddr_conv_of(sa);
}

/* -- accepting --------------------------------------------------------------------------------- */

static void
acceptor_pause(struct acceptor *door)
{
    for (size_t i = 0; i < door->count; i++) {
        listener_pause(&door->listener[i]);
    }
    if (!atomic_load(&door->paused)) {
        door->paused_at = clock_now();
    }
    atomic_store(&door->paused, true);
    atomic_store_explicit(&door->node->accepting, 0, memory_order_relaxed);
    metric_add(&door->node->shared, M_LISTEN_DISABLED, 1);
}

static bool
acceptor_is_full(const struct acceptor *door)
{
    return atomic_load(&door->inside) >= door->node->settings->net.max_connections;
}

void
acceptor_resume(struct acceptor *door)
{
    bool moved = atomic_load(&door->left) != door->left_before || door->retry_due;

    if (!atomic_load(&door->paused) || !moved || acceptor_is_full(door)) {
        return;
    }
    door->retry_due = false;
    ev_timer_stop(door->loop->ev, &door->retry);
    atomic_store(&door->paused, false);
    metric_add(&door->node->shared, M_LISTEN_DISABLED_USEC, clock_now() - door->paused_at);
    atomic_store_explicit(&door->node->accepting, 1, memory_order_relaxed);
    for (size_t i = 0; i < door->count; i++) {
        listener_resume(&door->listener[i]);
    }
}

void
acceptor_client_closed(struct acceptor *door)
{
    atomic_fetch_sub(&door->inside, 1);
    atomic_fetch_add(&door->left, 1);
    if (atomic_load(&door->paused)) {
        loop_wake(door->loop);
    }
}

static void
acceptor_refuse(struct acceptor *door, const struct listener *l, int fd)
{
    const char *answer = l->tag == SESSION_RESP ? "-ERR max number of clients reached\r\n"
                                                : "ERROR Too many open connections\r\n";

    /* Best effort: the message fits into a new socket's buffer.  A TLS client could not read it. */
    if (door->tls[l - door->listener] == LISTEN_ADDR_TLS_OFF) {
        (void)send(fd, answer, strlen(answer), MSG_NOSIGNAL | MSG_DONTWAIT);
    }
    (void)close(fd);
    metric_add(&door->node->shared, M_REJECTED_CONNS, 1);
}

/* Hands a client, which comes from that network queue, to a worker; false: its mailbox is full. */
static bool
acceptor_deal(struct acceptor *door, unsigned queue, struct client_conn **c)
{
    struct node *n = door->node;
    bool unexpected;
    unsigned worker;

    if (n->settings->net.napi_ids == 0) {
        return worker_threads_assign(door->workers, c);
    }
    if (queue == 0) {
        metric_add(&n->shared, M_ROUND_ROBIN_FALLBACK, 1);
        return worker_threads_assign(door->workers, c);
    }
    worker = napi_thread(&door->napi, (unsigned)n->settings->net.threads, queue, &unexpected);
    metric_add(&n->shared, M_UNEXPECTED_NAPI_IDS, unexpected);
    return worker_threads_assign_to(door->workers, worker, c);
}

/* Wraps the connection in TLS if the listener uses it.  The worker arranges the handshake. */
static bool
acceptor_secure(const struct acceptor *door, const struct listener *l, struct channel *channel)
{
    enum listen_addr_tls tls = door->tls[l - door->listener];
    struct tls_context *context;

    if (tls == LISTEN_ADDR_TLS_OFF) {
        return true;
    }
    context = client_certs_context(door->certs, tls);
    channel->tls = tls_new(context, channel->fd);
    tls_context_free(context);
    return channel->tls != NULL;
}

static void
acceptor_on_accepted(void *arg, struct listener *l, int fd, const struct sockaddr_storage *peer)
{
    struct acceptor *door = arg;
    struct node *n = door->node;
    const struct conn_addr *local = &door->local[l - door->listener];
    struct conn_addr from = addr_of(peer, l);
    usec_t now = clock_now();
    struct channel channel = channel_of(fd);
    struct client_conn *c;
    unsigned queue;

    door->starved = false;
    if (n->settings->net.maxconns_fast && acceptor_is_full(door)) {
        acceptor_refuse(door, l, fd);
        return;
    }
    if (log_wants(LOG_LEVEL_DEBUG)) {
        char text[160];

        conn_addr_print(&from, text, sizeof text);
        log_line(LOG_LEVEL_DEBUG, "listener: <%d new client %s", fd, text);
    }
    if (watches_streams(n->watches) & WATCH_CONNEVENTS) {
        struct watch_from here = { n->watches, &n->shared, node_time(n, now) };

        watch_connected(&here, &from, fd);
    }
    queue = n->settings->net.napi_ids > 0 ? napi_of(fd) : 0;
    c = acceptor_secure(door, l, &channel)
            ? client_new(n, &channel, (enum session_accepts)l->tag, &from, local, now)
            : NULL;
    if (c == NULL) {
        metric_add(&n->shared, M_MALLOC_FAILS, 1);
        channel_close(&channel);
        return;
    }
    metric_add(&n->shared, M_TOTAL_CONNS, 1);
    metric_add(&n->shared, M_CURR_CONNS, 1);
    atomic_fetch_add(&door->inside, 1);
    if (!acceptor_deal(door, queue, &c)) {
        log_line(LOG_LEVEL_WARNING,
                 "listener: connection queue of a worker thread is full; new connection closed");
        client_free(n, c);
        metric_add(&n->shared, M_CURR_CONNS, -1);
        metric_add(&n->shared, M_REJECTED_CONNS, 1);
        atomic_fetch_sub(&door->inside, 1);
    }
    /* In this order, a concurrent close is either seen here or wakes the loop. */
    door->left_before = atomic_load(&door->left);
    if (!n->settings->net.maxconns_fast && acceptor_is_full(door)) {
        acceptor_pause(door);
        if (!acceptor_is_full(door)) {
            loop_wake(door->loop);
        }
    }
}

static void
acceptor_on_starved(void *arg, struct listener *l, int error)
{
    struct acceptor *door = arg;

    (void)l;
    if (!door->starved) {
        log_line(LOG_LEVEL_WARNING,
                 "listener: cannot accept: %s; waiting until a connection closes, %lld are open",
                 strerror(error), (long long)atomic_load(&door->inside));
    }
    door->starved = true;
    door->left_before = atomic_load(&door->left);
    acceptor_pause(door);
    ev_timer_again(door->loop->ev, &door->retry);
}

static void
acceptor_on_retry(struct ev_loop *ev, struct ev_timer *w, int events)
{
    struct acceptor *door = w->data;

    (void)ev;
    (void)events;
    door->retry_due = true;
    acceptor_resume(door);
}

static const struct listener_ops door_ops = {
    .accepted = acceptor_on_accepted,
    .starved = acceptor_on_starved,
};

void
acceptor_start(struct acceptor *door, struct worker_threads *workers)
{
    door->workers = workers;
    for (size_t i = 0; i < door->count; i++) {
        listener_start(&door->listener[i], door->loop, &door_ops, door);
    }
}

void
acceptor_close(struct acceptor *door)
{
    ev_timer_stop(door->loop->ev, &door->retry);
    for (size_t i = 0; i < door->count; i++) {
        listener_close(&door->listener[i]);
        if (door->row[i] != NULL) {
            conn_table_close(door->node->conns, door->row[i]);
            door->row[i] = NULL;
        }
    }
    atomic_store_explicit(&door->node->accepting, 0, memory_order_relaxed);
}

/* -- opening ------------------------------------------------------------------------------- */

/* Adds the open listener at door->count to the list.  tls: the prefix of its address. */
static err_t
acceptor_keep(struct acceptor *door, enum session_accepts accepts, enum listen_addr_tls tls,
              struct err_detail *d)
{
    struct listener *l = &door->listener[door->count];
    char text[160];

    l->tag = (int)accepts;
    if (tls == LISTEN_ADDR_TLS_UNSAID &&
        (!door->node->settings->tls.tls || l->local.ss_family == AF_UNIX)) {
        /* A Unix socket needs no encryption, as in memcached. */
        tls = LISTEN_ADDR_TLS_OFF;
    }
    door->tls[door->count] = tls;
    door->local[door->count] = addr_of(&l->local, l);
    door->row[door->count] = conn_table_open(door->node->conns, listener_fd(l),
                                             &door->local[door->count], &door->local[door->count],
                                             clock_now());
    if (door->row[door->count] == NULL) {
        listener_close(l);
        return err_set(d, ERR_NOMEM, "out of memory for a listener");
    }
    atomic_store_explicit(&door->row[door->count]->state, CONN_LISTENING, memory_order_relaxed);
    if (log_wants(LOG_LEVEL_INFO)) {
        conn_addr_print(&door->local[door->count], text, sizeof text);
        log_line(LOG_LEVEL_INFO, "listener: <%d server listening at %s", listener_fd(l), text);
    }
    door->count++;
    return ERR_OK;
}

static enum session_accepts
accepts_of(const struct settings *s, enum listen_addr_proto proto)
{
    static const enum session_accepts by_setting[] = {
        [SETTINGS_PROTOCOL_AUTO] = SESSION_AUTO,
        [SETTINGS_PROTOCOL_ASCII] = SESSION_TEXT,
        [SETTINGS_PROTOCOL_BINARY] = SESSION_BINARY,
    };

    switch (proto) {
    case LISTEN_ADDR_PROTO_AUTO:
        return SESSION_AUTO;
    case LISTEN_ADDR_PROTO_TEXT:
        return SESSION_TEXT;
    case LISTEN_ADDR_PROTO_BINARY:
        return SESSION_BINARY;
    case LISTEN_ADDR_PROTO_UNSAID:
        break;
    }
    return s->auth.sasl ? SESSION_BINARY : by_setting[s->net.protocol];
}

struct binding {
    struct acceptor     *door;
    enum session_accepts accepts;
    enum listen_addr_tls tls;
};

static err_t
acceptor_bind(void *arg, const struct addrinfo *ai, struct err_detail *d)
{
    const struct binding *b = arg;
    struct acceptor *door = b->door;
    err_t e;

    if (door->count == ACCEPTOR_LISTENERS_MAX) {
        return err_set(d, ERR_RANGE, "more than %d addresses", ACCEPTOR_LISTENERS_MAX);
    }
    e = listener_open_tcp(&door->listener[door->count], ai->ai_addr, ai->ai_addrlen,
                          (int)door->node->settings->net.backlog, d);
    return e ? e : acceptor_keep(door, b->accepts, b->tls, d);
}

/* Listens on all addresses of one entry.  port is used if the entry has none. */
static err_t
acceptor_open_spec(struct acceptor *door, const struct listen_addr_spec *spec, int port,
                   enum session_accepts accepts, struct err_detail *d)
{
    return listen_addr_each(spec, port, acceptor_bind,
                            &(struct binding){ door, accepts, spec->tls }, d);
}

static err_t
acceptor_open_tcp(struct acceptor *door, struct err_detail *d)
{
    const struct settings *s = door->node->settings;
    const char *rest = s->net.listen;

    while (rest != NULL) {
        struct listen_addr_spec spec;
        struct err_detail why = { "" };
        err_t e = listen_addr_parse(rest, &spec, &rest, &why);

        if (!e) {
            e = acceptor_open_spec(door, &spec, s->net.port < 0 ? 0 : (int)s->net.port,
                                   accepts_of(s, spec.proto), &why);
        }
        if (e && s->net.listen[0] != '\0') {
            return err_set(d, e, "failed to listen on one of interface(s) %.100s: %.140s",
                           s->net.listen, why.text);
        }
        if (e) {
            return err_set(d, e, "failed to listen on TCP port %lld: %.200s",
                           (long long)s->net.port, why.text);
        }
    }
    return ERR_OK;
}

/* True if this host already has a RESP listener; the list may name it twice with different
 * ports. */
static bool
acceptor_has_resp(const char *list, const char *before, const char *host)
{
    struct err_detail why;
    struct listen_addr_spec spec;

    while (list != NULL && list != before) {
        if (listen_addr_parse(list, &spec, &list, &why) || strcmp(spec.host, host) == 0) {
            return true;
        }
    }
    return false;
}

/* Opens the RESP (Redis) listeners on the same addresses. */
static err_t
acceptor_open_resp(struct acceptor *door, struct err_detail *d)
{
    const struct settings *s = door->node->settings;
    const char *rest = s->net.listen;

    while (rest != NULL) {
        const char *entry = rest;
        struct listen_addr_spec spec;
        struct err_detail why = { "" };
        err_t e = listen_addr_parse(rest, &spec, &rest, &why);

        if (!e && !acceptor_has_resp(s->net.listen, entry, spec.host)) {
            spec.port = LISTEN_ADDR_PORT_NONE;
            e = acceptor_open_spec(door, &spec, s->net.resp_port < 0 ? 0 : (int)s->net.resp_port,
                                   SESSION_RESP, &why);
        }
        if (e) {
            return err_set(d, e, "failed to listen on resp_port %lld: %.200s",
                           (long long)s->net.resp_port, why.text);
        }
    }
    return ERR_OK;
}

static err_t
acceptor_open_unix(struct acceptor *door, struct err_detail *d)
{
    const struct settings *s = door->node->settings;
    struct err_detail why = { "" };
    err_t e = listener_open_unix(&door->listener[0], s->net.unix_socket, s->net.unix_mode,
                                 (int)s->net.backlog, &why);

    if (e) {
        return err_set(d, e, "failed to listen on UNIX socket %.100s: %.140s",
                       s->net.unix_socket, why.text);
    }
    return acceptor_keep(door, accepts_of(s, LISTEN_ADDR_PROTO_UNSAID), LISTEN_ADDR_TLS_UNSAID, d);
}

/* Adopts inherited sockets, which replace the configured addresses. */
static err_t
acceptor_adopt(struct acceptor *door, int first, int count, struct err_detail *d)
{
    for (int i = 0; i < count; i++) {
        struct err_detail why = { "" };
        err_t e = listener_adopt(&door->listener[door->count], first + i, &why);

        if (e) {
            return err_set(d, e, "cannot use a socket of the service manager: %.180s", why.text);
        }
        e = acceptor_keep(door, accepts_of(door->node->settings, LISTEN_ADDR_PROTO_UNSAID),
                          LISTEN_ADDR_TLS_UNSAID, d);
        if (e) {
            return e;
        }
    }
    return ERR_OK;
}

/* Warns if passwords would cross the network unencrypted. */
static void
acceptor_warn(const struct acceptor *door)
{
    char text[160];

    for (size_t i = 0; i < door->count && door->node->auth != NULL; i++) {
        const struct conn_row alone = { .peer = door->local[i] };

        if (door->tls[i] == LISTEN_ADDR_TLS_OFF && !conn_is_local(&alone)) {
            conn_addr_print(&door->local[i], text, sizeof text);
            log_line(LOG_LEVEL_WARNING,
                     "warning: listener %s has no TLS; client passwords are sent unencrypted",
                     text);
            return;
        }
    }
}

err_t
acceptor_open(struct acceptor *door, struct node *n, struct client_certs *certs, struct loop *loop,
              struct err_detail *d)
{
    int first = -1, inherited = systemd_sockets(&first);
    err_t e;

    memset(door, 0, sizeof *door);
    door->node = n;
    door->certs = certs;
    door->loop = loop;
    ev_timer_init(&door->retry, acceptor_on_retry, DOOR_RETRY_SECONDS, DOOR_RETRY_SECONDS);
    door->retry.data = door;
    if (inherited > 0) {
        e = acceptor_adopt(door, first, inherited, d);
    } else if (n->settings->net.unix_socket[0] != '\0') {
        e = acceptor_open_unix(door, d);
    } else if (n->settings->net.port != 0) {
        e = acceptor_open_tcp(door, d);
    } else {
        e = ERR_OK;
    }
    if (!e && n->settings->net.resp_port != 0) {
        e = acceptor_open_resp(door, d);
    }
    if (e) {
        acceptor_close(door);
    } else {
        acceptor_warn(door);
    }
    return e;
}

unsigned
acceptor_port(const struct acceptor *door)
{
    for (size_t i = 0; i < door->count; i++) {
        if ((door->local[i].kind == CONN_TCP || door->local[i].kind == CONN_TCP6) &&
            door->listener[i].tag != SESSION_RESP) {
            return door->local[i].port;
        }
    }
    return 0;
}

void
acceptor_write_ports(const struct acceptor *door, FILE *out)
{
    for (size_t i = 0; i < door->count; i++) {
        const char *kind = door->listener[i].tag == SESSION_RESP ? "RESP" : "TCP";

        if (door->local[i].kind == CONN_TCP) {
            fprintf(out, "%s INET: %u\n", kind, door->local[i].port);
        } else if (door->local[i].kind == CONN_TCP6) {
            fprintf(out, "%s INET6: %u\n", kind, door->local[i].port);
        }
    }
}
