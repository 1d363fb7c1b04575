#include "daemon/client/acceptor.h"
#include "base/log.h"
#include "daemon/client/client_certs.h"
#include "daemon/client/client_conns.h"
#include "daemon/client/held_sockets.h"
#include "daemon/client/sockaddr_conv.h"
#include "daemon/client/worker_threads.h"
#include "daemon/os/systemd.h"
#include "net/listen_addr.h"
#include "node/core/node.h"
#include "node/core/overload_log.h"
#include "node/stats/watch.h"

#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define ACCEPT_RETRY_SECONDS 1.

static struct conn_addr
addr_of(const struct sockaddr_storage *sa, const struct listener *l)
{
    if (l->local.ss_family == AF_UNIX) {
        /* Clients of a Unix socket have no name; memcached shows the server's. */
        return (struct conn_addr){ .kind = CONN_UNIX, .path = l->path };
    }
    return sockaddr_conv_of(sa);
}

/* -- accepting --------------------------------------------------------------------------------- */

static void
acceptor_pause(struct acceptor *acceptor)
{
    for (size_t i = 0; i < acceptor->count; i++) {
        listener_pause(&acceptor->listener[i]);
    }
    if (!atomic_load(&acceptor->paused)) {
        acceptor->paused_at = clock_now();
    }
    atomic_store(&acceptor->paused, true);
    atomic_store_explicit(&acceptor->node->accepting, 0, memory_order_relaxed);
    metric_add(&acceptor->node->shared, M_LISTEN_DISABLED, 1);
}

static bool
acceptor_is_full(const struct acceptor *acceptor)
{
    return atomic_load(&acceptor->inside) >=
           SETTINGS_LIVE(acceptor->node->settings->net.max_connections);
}

/* True if clients above the limit are refused. Under overload they wait in the backlog: the limit
 * is then reached by clients that write and close at once, and those would never see the error. */
static bool
acceptor_refuses(const struct acceptor *acceptor)
{
    return acceptor->node->settings->net.maxconns_fast &&
           !overload_log_holds_clients(acceptor->node, clock_now());
}

static bool
acceptor_must_wait(const struct acceptor *acceptor)
{
    return acceptor_is_full(acceptor) && !acceptor_refuses(acceptor);
}

void
acceptor_resume(struct acceptor *acceptor)
{
    bool moved = atomic_load(&acceptor->left) != acceptor->left_before || acceptor->retry_due;

    if (!atomic_load(&acceptor->paused) || !moved || acceptor_must_wait(acceptor)) {
        return;
    }
    acceptor->retry_due = false;
    ev_timer_stop(acceptor->loop->ev, &acceptor->retry);
    atomic_store(&acceptor->paused, false);
    metric_add(&acceptor->node->shared, M_LISTEN_DISABLED_USEC, clock_now() - acceptor->paused_at);
    atomic_store_explicit(&acceptor->node->accepting, 1, memory_order_relaxed);
    for (size_t i = 0; i < acceptor->count; i++) {
        listener_resume(&acceptor->listener[i]);
    }
}

void
acceptor_client_closed(struct acceptor *acceptor)
{
    atomic_fetch_sub(&acceptor->inside, 1);
    atomic_fetch_add(&acceptor->left, 1);
    if (atomic_load(&acceptor->paused)) {
        loop_wake(acceptor->loop);
    }
}

static void
acceptor_refuse(struct acceptor *acceptor, const struct listener *l, int fd)
{
    const char *answer = l->tag == SESSION_RESP ? "-ERR max number of clients reached\r\n"
                                                : "ERROR Too many open connections\r\n";

    /* Best effort: the message fits into a new socket's buffer.  A TLS client could not read it. */
    if (acceptor->tls[l - acceptor->listener] == LISTEN_ADDR_TLS_OFF) {
        (void)send(fd, answer, strlen(answer), MSG_NOSIGNAL | MSG_DONTWAIT);
    }
    (void)close(fd);
    metric_add(&acceptor->node->shared, M_REJECTED_CONNS, 1);
}

/* Hands a client, which comes from that network queue, to a worker; false: its mailbox is full. */
static bool
acceptor_deal(struct acceptor *acceptor, unsigned queue, struct client_conn **c)
{
    struct node *n = acceptor->node;
    bool unexpected;
    unsigned worker;

    if (n->settings->net.napi_ids == 0) {
        return worker_threads_assign(acceptor->workers, c);
    }
    if (queue == 0) {
        metric_add(&n->shared, M_ROUND_ROBIN_FALLBACK, 1);
        return worker_threads_assign(acceptor->workers, c);
    }
    worker = napi_thread(&acceptor->napi, (unsigned)n->settings->net.threads, queue, &unexpected);
    metric_add(&n->shared, M_UNEXPECTED_NAPI_IDS, unexpected);
    return worker_threads_assign_to(acceptor->workers, worker, c);
}

/* Wraps the connection in TLS if the listener uses it.  The worker arranges the handshake. */
static bool
acceptor_secure(const struct acceptor *acceptor, const struct listener *l, struct channel *channel)
{
    enum listen_addr_tls tls = acceptor->tls[l - acceptor->listener];
    struct tls_context *context;

    if (tls == LISTEN_ADDR_TLS_OFF) {
        return true;
    }
    context = client_certs_context(acceptor->certs, tls);
    channel->tls = tls_new(context, channel->fd);
    tls_context_free(context);
    return channel->tls != NULL;
}

/* Tells the log and the watchers of a new client. */
static void
client_announce(struct node *n, const struct conn_addr *from, int fd, usec_t now)
{
    if (log_wants(LOG_LEVEL_DEBUG)) {
        char text[160];

        conn_addr_print(from, text, sizeof text);
        log_line(LOG_LEVEL_DEBUG, "listener: <%d new client %s", fd, text);
    }
    if (watches_streams(n->watches) & WATCH_CONNEVENTS) {
        struct watch_from here = { n->watches, &n->shared, node_time(n, now) };

        watch_connected(&here, from, fd);
    }
}

static void
acceptor_on_accepted(void *arg, struct listener *l, int fd, const struct sockaddr_storage *peer)
{
    struct acceptor *acceptor = arg;
    struct node *n = acceptor->node;
    const struct conn_addr *local = &acceptor->local[l - acceptor->listener];
    struct conn_addr from = addr_of(peer, l);
    usec_t now = clock_now();
    struct channel channel = channel_of(fd);
    struct client_conn *c;
    unsigned queue;

    acceptor->starved = false;
    /* Clients that wait too long reconnect, and that alone can keep the workers busy. */
    if (worker_threads_are_behind(acceptor->workers, now) && listener_shed(l, fd)) {
        overload_log_add_storm(n, now);
    }
    if (acceptor_is_full(acceptor) && acceptor_refuses(acceptor)) {
        acceptor_refuse(acceptor, l, fd);
        return;
    }
    client_announce(n, &from, fd, now);
    queue = n->settings->net.napi_ids > 0 ? napi_of(fd) : 0;
    c = acceptor_secure(acceptor, l, &channel)
            ? client_new(n, &channel, (enum session_accepts)l->tag, &from, local, now)
            : NULL;
    if (c == NULL) {
        metric_add(&n->shared, M_MALLOC_FAILS, 1);
        channel_close(&channel);
        return;
    }
    client_limit_input(c, n, l, now);
    metric_add(&n->shared, M_TOTAL_CONNS, 1);
    metric_add(&n->shared, M_CURR_CONNS, 1);
    atomic_fetch_add(&acceptor->inside, 1);
    if (!acceptor_deal(acceptor, queue, &c)) {
        log_line(LOG_LEVEL_WARNING,
                 "listener: connection queue of a worker thread is full; new connection closed");
        client_free(n, c);
        metric_add(&n->shared, M_CURR_CONNS, -1);
        metric_add(&n->shared, M_REJECTED_CONNS, 1);
        atomic_fetch_sub(&acceptor->inside, 1);
    }
    /* In this order, a concurrent close is either seen here or wakes the loop. */
    acceptor->left_before = atomic_load(&acceptor->left);
    if (acceptor_must_wait(acceptor)) {
        acceptor_pause(acceptor);
        ev_timer_again(acceptor->loop->ev, &acceptor->retry);
        if (!acceptor_is_full(acceptor)) {
            loop_wake(acceptor->loop);
        }
    }
}

static void
acceptor_on_starved(void *arg, struct listener *l, int error)
{
    struct acceptor *acceptor = arg;

    (void)l;
    if (!acceptor->starved) {
        log_line(LOG_LEVEL_WARNING,
                 "listener: cannot accept: %s; waiting until a connection closes, %lld are open",
                 strerror(error), (long long)atomic_load(&acceptor->inside));
    }
    acceptor->starved = true;
    acceptor->left_before = atomic_load(&acceptor->left);
    acceptor_pause(acceptor);
    ev_timer_again(acceptor->loop->ev, &acceptor->retry);
}

static void
acceptor_on_retry(struct ev_loop *ev, struct ev_timer *w, int events)
{
    struct acceptor *acceptor = w->data;

    (void)ev;
    (void)events;
    acceptor->retry_due = true;
    acceptor_resume(acceptor);
}

static const struct listener_ops acceptor_ops = {
    .accepted = acceptor_on_accepted,
    .starved = acceptor_on_starved,
};

void
acceptor_start(struct acceptor *acceptor, struct worker_threads *workers)
{
    acceptor->workers = workers;
    for (size_t i = 0; i < acceptor->count; i++) {
        listener_start(&acceptor->listener[i], acceptor->loop, &acceptor_ops, acceptor);
    }
}

void
acceptor_close(struct acceptor *acceptor)
{
    ev_timer_stop(acceptor->loop->ev, &acceptor->retry);
    for (size_t i = 0; i < acceptor->count; i++) {
        listener_close(&acceptor->listener[i]);
        if (acceptor->row[i] != NULL) {
            conn_table_close(acceptor->node->conns, acceptor->row[i]);
            acceptor->row[i] = NULL;
        }
    }
    atomic_store_explicit(&acceptor->node->accepting, 0, memory_order_relaxed);
}

/* -- opening ------------------------------------------------------------------------------- */

/* Adds the open listener at acceptor->count to the list.  tls: the prefix of its address. */
static err_t
acceptor_keep(struct acceptor *acceptor, enum session_accepts accepts, enum listen_addr_tls tls,
              struct err_detail *d)
{
    struct listener *l = &acceptor->listener[acceptor->count];
    char text[160];

    l->tag = (int)accepts;
    if (tls == LISTEN_ADDR_TLS_UNSAID &&
        (!acceptor->node->settings->tls.tls || l->local.ss_family == AF_UNIX)) {
        /* A Unix socket needs no encryption, as in memcached. */
        tls = LISTEN_ADDR_TLS_OFF;
    }
    acceptor->tls[acceptor->count] = tls;
    acceptor->local[acceptor->count] = addr_of(&l->local, l);
    acceptor->row[acceptor->count] =
        conn_table_open(acceptor->node->conns, listener_fd(l), &acceptor->local[acceptor->count],
                        &acceptor->local[acceptor->count], clock_now());
    if (acceptor->row[acceptor->count] == NULL) {
        listener_close(l);
        return err_set(d, ERR_NOMEM, "out of memory for a listener");
    }
    atomic_store_explicit(&acceptor->row[acceptor->count]->state, CONN_LISTENING,
                          memory_order_relaxed);
    if (log_wants(LOG_LEVEL_INFO)) {
        conn_addr_print(&acceptor->local[acceptor->count], text, sizeof text);
        log_line(LOG_LEVEL_INFO, "listener: <%d server listening at %s", listener_fd(l), text);
    }
    acceptor->count++;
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
    struct acceptor     *acceptor;
    enum session_accepts accepts;
    enum listen_addr_tls tls;
};

static err_t
acceptor_bind(void *arg, const struct addrinfo *ai, struct err_detail *d)
{
    const struct binding *b = arg;
    struct acceptor *acceptor = b->acceptor;
    err_t e;

    if (acceptor->count == ACCEPTOR_LISTENERS_MAX) {
        return err_set(d, ERR_RANGE, "more than %d addresses", ACCEPTOR_LISTENERS_MAX);
    }
    e = held_sockets_open_tcp(&acceptor->held, &acceptor->listener[acceptor->count], ai,
                              (int)acceptor->node->settings->net.backlog, d);
    return e ? e : acceptor_keep(acceptor, b->accepts, b->tls, d);
}

/* Listens on all addresses of one entry.  port is used if the entry has none. */
static err_t
acceptor_open_spec(struct acceptor *acceptor, const struct listen_addr_spec *spec, int port,
                   enum session_accepts accepts, struct err_detail *d)
{
    return listen_addr_each(spec, port, acceptor_bind,
                            &(struct binding){ acceptor, accepts, spec->tls }, d);
}

static err_t
acceptor_open_tcp(struct acceptor *acceptor, struct err_detail *d)
{
    const struct settings *s = acceptor->node->settings;
    const char *rest = s->net.listen;

    while (rest != NULL) {
        struct listen_addr_spec spec;
        struct err_detail why = { "" };
        err_t e = listen_addr_parse(rest, &spec, &rest, &why);

        if (!e) {
            e = acceptor_open_spec(acceptor, &spec, s->net.port < 0 ? 0 : (int)s->net.port,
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
acceptor_open_resp(struct acceptor *acceptor, struct err_detail *d)
{
    const struct settings *s = acceptor->node->settings;
    const char *rest = s->net.listen;

    while (rest != NULL) {
        const char *entry = rest;
        struct listen_addr_spec spec;
        struct err_detail why = { "" };
        err_t e = listen_addr_parse(rest, &spec, &rest, &why);

        if (!e && !acceptor_has_resp(s->net.listen, entry, spec.host)) {
            spec.port = LISTEN_ADDR_PORT_NONE;
            e = acceptor_open_spec(acceptor, &spec,
                                   s->net.resp_port < 0 ? 0 : (int)s->net.resp_port, SESSION_RESP,
                                   &why);
        }
        if (e) {
            return err_set(d, e, "failed to listen on resp_port %lld: %.200s",
                           (long long)s->net.resp_port, why.text);
        }
    }
    return ERR_OK;
}

static err_t
acceptor_open_unix(struct acceptor *acceptor, struct err_detail *d)
{
    const struct settings *s = acceptor->node->settings;
    struct err_detail why = { "" };
    err_t e = held_sockets_open_unix(&acceptor->held, &acceptor->listener[0], &s->net, &why);

    if (e) {
        return err_set(d, e, "failed to listen on UNIX socket %.100s: %.140s",
                       s->net.unix_socket, why.text);
    }
    return acceptor_keep(acceptor, accepts_of(s, LISTEN_ADDR_PROTO_UNSAID), LISTEN_ADDR_TLS_UNSAID,
                         d);
}

/* Adopts inherited sockets, which replace the configured addresses. */
static err_t
acceptor_adopt(struct acceptor *acceptor, const struct systemd_sockets *given, struct err_detail *d)
{
    for (unsigned i = 0; i < given->count; i++) {
        struct err_detail why = { "" };
        err_t e = listener_adopt(&acceptor->listener[acceptor->count], given->fd[i], &why);

        if (e) {
            return err_set(d, e, "cannot use a socket of the service manager: %.180s", why.text);
        }
        listener_recover(&acceptor->listener[acceptor->count],
                         (int)acceptor->node->settings->net.backlog);
        e = acceptor_keep(acceptor, accepts_of(acceptor->node->settings, LISTEN_ADDR_PROTO_UNSAID),
                          LISTEN_ADDR_TLS_UNSAID, d);
        if (e) {
            return e;
        }
    }
    return ERR_OK;
}

/* Warns if passwords would cross the network unencrypted. */
static void
acceptor_warn(struct acceptor *acceptor)
{
    char text[160];

    acceptor->has_users = acceptor->node->auth != NULL;
    for (size_t i = 0; i < acceptor->count && acceptor->has_users; i++) {
        const struct conn_row alone = { .peer = acceptor->local[i] };

        if (acceptor->tls[i] == LISTEN_ADDR_TLS_OFF && !conn_is_local(&alone)) {
            conn_addr_print(&acceptor->local[i], text, sizeof text);
            log_line(LOG_LEVEL_WARNING,
                     "warning: listener %s has no TLS; client passwords are sent unencrypted",
                     text);
            return;
        }
    }
}

void
acceptor_follow_settings(struct acceptor *acceptor)
{
    if (!acceptor->has_users) {
        acceptor_warn(acceptor);
    }
    if (acceptor->workers != NULL && !acceptor->node->settings->net.maxconns_fast &&
        !atomic_load(&acceptor->paused) && acceptor_is_full(acceptor)) {
        acceptor_pause(acceptor);
    }
    acceptor->retry_due = atomic_load(&acceptor->paused);
    acceptor_resume(acceptor);
}

err_t
acceptor_open(struct acceptor *acceptor, struct node *n, struct client_certs *certs,
              struct loop *loop, struct err_detail *d)
{
    struct systemd_sockets given;
    err_t e;

    memset(acceptor, 0, sizeof *acceptor);
    acceptor->node = n;
    acceptor->certs = certs;
    acceptor->loop = loop;
    ev_timer_init(&acceptor->retry, acceptor_on_retry, ACCEPT_RETRY_SECONDS, ACCEPT_RETRY_SECONDS);
    acceptor->retry.data = acceptor;
    systemd_sockets(&acceptor->held, &given);
    if (given.count > 0) {
        e = acceptor_adopt(acceptor, &given, d);
    } else if (n->settings->net.unix_socket[0] != '\0') {
        e = acceptor_open_unix(acceptor, d);
    } else if (n->settings->net.port != 0) {
        e = acceptor_open_tcp(acceptor, d);
    } else {
        e = ERR_OK;
    }
    if (!e && n->settings->net.resp_port != 0) {
        e = acceptor_open_resp(acceptor, d);
    }
    if (e) {
        acceptor_close(acceptor);
    } else {
        held_sockets_close(&acceptor->held);
        acceptor_warn(acceptor);
    }
    return e;
}

unsigned
acceptor_port(const struct acceptor *acceptor)
{
    for (size_t i = 0; i < acceptor->count; i++) {
        if ((acceptor->local[i].kind == CONN_TCP || acceptor->local[i].kind == CONN_TCP6) &&
            acceptor->listener[i].tag != SESSION_RESP) {
            return acceptor->local[i].addr.port;
        }
    }
    return 0;
}

void
acceptor_write_ports(const struct acceptor *acceptor, FILE *out)
{
    for (size_t i = 0; i < acceptor->count; i++) {
        const char *kind = acceptor->listener[i].tag == SESSION_RESP ? "RESP" : "TCP";

        if (acceptor->local[i].kind == CONN_TCP) {
            fprintf(out, "%s INET: %u\n", kind, acceptor->local[i].addr.port);
        } else if (acceptor->local[i].kind == CONN_TCP6) {
            fprintf(out, "%s INET6: %u\n", kind, acceptor->local[i].addr.port);
        }
    }
}
