#include "daemon/http/http_listener.h"
#include "base/log.h"
#include "daemon/client/client_certs.h"
#include "daemon/client/sockaddr_conv.h"
#include "node/core/node.h"

#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define RETRY_SECONDS 1.

_Static_assert((int)SETTINGS_TLS_OFF == (int)LISTEN_ADDR_TLS_OFF &&
                   (int)SETTINGS_TLS_ON == (int)LISTEN_ADDR_TLS_ON &&
                   (int)SETTINGS_TLS_MUTUAL == (int)LISTEN_ADDR_TLS_MUTUAL,
               "one prefix, two tables");

/* -- connections ------------------------------------------------------------------------------- */

struct conn_addr
http_listener_from(struct MHD_Connection *connection)
{
    const union MHD_ConnectionInfo *peer =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
    struct sockaddr_storage from = { .ss_family = AF_UNSPEC };

    if (peer != NULL && peer->client_addr != NULL) {
        memcpy(&from, peer->client_addr,
               peer->client_addr->sa_family == AF_INET6 ? sizeof(struct sockaddr_in6)
                                                        : sizeof(struct sockaddr_in));
    }
    return sockaddr_conv_of(&from);
}

/* The TLS proxy hides the destination address.  A client that connected to its own address is
 * local, so its address is rewritten to loopback. */
static void
peer_settle(int fd, struct sockaddr_storage *peer)
{
    struct conn_row row = { .peer = sockaddr_conv_of(peer), .local = sockaddr_conv_local(fd) };

    if (!conn_is_local(&row)) {
        return;
    }
    if (peer->ss_family == AF_INET6) {
        ((struct sockaddr_in6 *)peer)->sin6_addr = in6addr_loopback;
    } else {
        ((struct sockaddr_in *)peer)->sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    }
}

static void
port_on_accepted(void *arg, struct listener *l, int fd, const struct sockaddr_storage *peer)
{
    struct http_listener *p = arg;
    struct sockaddr_storage from = *peer;
    struct tls_context *context =
        p->tls != LISTEN_ADDR_TLS_OFF ? client_certs_context(p->certs, p->tls) : NULL;
    int64_t sent_away = atomic_load_explicit(&p->conns.sent_away, memory_order_relaxed);
    socklen_t len =
        peer->ss_family == AF_INET6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);

    (void)l;
    metric_set(&p->node->shared, M_HTTP_CROWDED, sent_away);
    if (context != NULL) {
        peer_settle(fd, &from);
        fd = http_tls_proxy_begin(&p->relays, context, fd);
        tls_context_free(context);
    }
    if (fd >= 0) {
        /* Takes fd, also on failure. */
        (void)MHD_add_connection(p->server, fd, (const struct sockaddr *)&from, len);
    }
}

static void
port_on_starved(void *arg, struct listener *l, int error)
{
    struct http_listener *p = arg;

    log_line(LOG_LEVEL_WARNING, "http: cannot accept: %s", strerror(error));
    listener_pause(l);
    ev_timer_again(p->loop->ev, &p->retry);
}

static void
port_on_retry(struct ev_loop *ev, struct ev_timer *w, int events)
{
    struct http_listener *p = w->data;

    (void)events;
    ev_timer_stop(ev, w);
    for (unsigned i = 0; i < p->count; i++) {
        listener_resume(&p->listener[i]);
    }
}

void
http_listener_on_connection(void *arg, struct MHD_Connection *connection, void **context,
                            enum MHD_ConnectionNotificationCode what)
{
    struct http_listener *p = arg;
    struct conn_addr from = http_listener_from(connection);

    (void)context;
    if (what == MHD_CONNECTION_NOTIFY_STARTED) {
        http_conns_enter(
            &p->conns, connection,
            MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd,
            &from, clock_now());
    } else {
        http_conns_leave(&p->conns, connection);
    }
}

static const struct listener_ops port_ops = {
    .accepted = port_on_accepted,
    .starved = port_on_starved,
};

/* -- opening ----------------------------------------------------------------------------------- */

static bool
is_loopback(const struct sockaddr_storage *sa)
{
    struct conn_row row = { .peer = sockaddr_conv_of(sa) };

    return conn_is_local(&row);
}

err_t
http_listener_open(struct http_listener *p, struct node *n, struct client_certs *certs,
                   const struct settings_http *place, struct err_detail *d)
{
    struct listen_addr_spec spec = { .port = (int)place->port };
    struct addrinfo *found = NULL;
    err_t e;

    *p = (struct http_listener){ .node = n,
                                 .certs = certs,
                                 .tls = (enum listen_addr_tls)place->tls };
    http_conns_init(&p->conns);
    http_tls_proxy_init(&p->relays);
    snprintf(spec.host, sizeof spec.host, "%s", place->host);
    e = listen_addr_resolve(&spec, spec.port, AF_UNSPEC, &found, d);
    snprintf(p->host, sizeof p->host, "%s", e ? "" : spec.host);
    p->is_loopback = true;
    for (struct addrinfo *ai = found; ai != NULL && !e && p->count < HTTP_LISTENERS_MAX;
         ai = ai->ai_next) {
        struct listener *l = &p->listener[p->count];

        e = listener_open_tcp(l, ai->ai_addr, ai->ai_addrlen, HTTP_CONNECTIONS_MAX, d);
        if (!e) {
            p->is_loopback = p->is_loopback && is_loopback(&l->local);
            p->count++;
        } else if (e != ERR_INUSE && e != ERR_DENIED && (ai->ai_next != NULL || p->count > 0)) {
            e = ERR_OK; /* unsupported address family */
        }
    }
    if (found != NULL) {
        freeaddrinfo(found);
    }
    if (e) {
        http_listener_close(p);
    }
    return e;
}

unsigned
http_listener_number(const struct http_listener *p, unsigned which)
{
    return which < p->count ? listen_addr_port((const struct sockaddr *)&p->listener[which].local)
                            : 0;
}

void
http_listener_start(struct http_listener *p, struct loop *loop, struct MHD_Daemon *server)
{
    p->loop = loop;
    p->server = server;
    ev_timer_init(&p->retry, port_on_retry, RETRY_SECONDS, RETRY_SECONDS);
    p->retry.data = p;
    for (unsigned i = 0; i < p->count; i++) {
        listener_start(&p->listener[i], loop, &port_ops, p);
    }
}

void
http_listener_close(struct http_listener *p)
{
    if (p->loop != NULL) {
        ev_timer_stop(p->loop->ev, &p->retry);
    }
    for (unsigned i = 0; i < p->count; i++) {
        listener_close(&p->listener[i]);
    }
    p->count = 0;
}
