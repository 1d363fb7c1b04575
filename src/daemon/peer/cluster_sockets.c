#include "daemon/peer/cluster_sockets.h"
#include "net/datagram.h"
#include "net/listen_addr.h"
#include "net/sockaddr.h"
#include "settings/settings.h"

#include <assert.h>
#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#define PLACES_PORT_TRIES  32 /* to find a port free for UDP and TCP on all addresses */
#define PLACES_PACKETS_MAX 64 /* per socket and loop iteration */
#define PLACES_RCVBUF      (1 << 20) /* bytes: all nodes may send at once */

/* -- receiving --------------------------------------------------------------------------------- */

static void
place_on_datagram(struct ev_loop *ev, struct ev_io *w, int events)
{
    struct place *p = w->data;
    struct cluster_sockets *all = p->all;

    (void)ev;
    (void)events;
    for (int i = 0; i < PLACES_PACKETS_MAX && p->udp_fd >= 0; i++) {
        struct sockaddr_storage sa = { .ss_family = AF_UNSPEC };
        socklen_t len = sizeof sa;
        ssize_t n = recvfrom(p->udp_fd, all->rx, sizeof all->rx, MSG_DONTWAIT | MSG_TRUNC,
                             (struct sockaddr *)&sa, &len);
        struct addr from;

        if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK)) {
            return;
        }
        if (n >= 0 && sockaddr_to_addr((struct sockaddr *)&sa, &from)) {
            all->ops->datagram(all->arg, &from, (size_t)n);
        }
    }
}

static void
place_on_accepted(void *arg, struct listener *l, int fd, const struct sockaddr_storage *peer)
{
    struct cluster_sockets *all = arg;
    struct addr from;

    (void)l;
    if (sockaddr_to_addr((const struct sockaddr *)peer, &from)) {
        all->ops->accepted(all->arg, fd, &from);
    } else {
        (void)close(fd);
    }
}

static void
place_on_starved(void *arg, struct listener *l, int error)
{
    struct cluster_sockets *all = arg;

    listener_pause(l);
    all->paused = true;
    all->ops->starved(all->arg, error);
}

static const struct listener_ops place_ops = {
    .accepted = place_on_accepted,
    .starved = place_on_starved,
};

void
cluster_sockets_start(struct cluster_sockets *p, struct loop *loop,
                      const struct cluster_sockets_ops *ops, void *arg)
{
    assert(p->loop == NULL);
    p->loop = loop;
    p->ops = ops;
    p->arg = arg;
    for (size_t i = 0; i < p->count; i++) {
        listener_start(&p->place[i].tcp, loop, &place_ops, p);
        ev_io_start(loop->ev, &p->place[i].udp);
    }
}

void
cluster_sockets_resume(struct cluster_sockets *p)
{
    for (size_t i = 0; i < p->count && p->paused; i++) {
        listener_resume(&p->place[i].tcp);
    }
    p->paused = false;
}

/* -- sending ----------------------------------------------------------------------------------- */

/* Picks the socket to send from: of the same family, and preferably loopback only for a loopback
 * destination. */
static struct place *
place_for(struct cluster_sockets *all, const struct addr *to)
{
    struct place *found = NULL;

    for (size_t i = 0; i < all->count; i++) {
        struct place *p = &all->place[(all->advertised + i) % all->count];

        if (addr_is_v4(&p->local) != addr_is_v4(to)) {
            continue;
        }
        if (addr_is_any(&p->local) ||
            addr_is_loopback(&p->local) == addr_is_loopback(to)) {
            return p;
        }
        found = found == NULL ? p : found;
    }
    return found;
}

bool
cluster_sockets_send(struct cluster_sockets *p, const struct addr *to, const void *bytes,
                     size_t n)
{
    const struct place *from = place_for(p, to);
    struct sockaddr_storage sa;
    socklen_t len = sockaddr_of(to, &sa);

    return from != NULL && sendto(from->udp_fd, bytes, n, MSG_DONTWAIT | MSG_NOSIGNAL,
                                  (struct sockaddr *)&sa, len) >= 0;
}

/* -- opening ----------------------------------------------------------------------------------- */

void
cluster_sockets_close(struct cluster_sockets *all)
{
    for (size_t i = 0; i < all->count; i++) {
        struct place *p = &all->place[i];

        if (all->loop != NULL) {
            ev_io_stop(all->loop->ev, &p->udp);
        }
        (void)close(p->udp_fd);
        p->udp_fd = -1;
        listener_close(&p->tcp);
    }
    all->count = 0;
    all->loop = NULL;
}

/* The kernel keeps a closed connection for a minute. Without SO_REUSEADDR, that fails a bind. */
static bool
address_had_connections(const struct sockaddr *sa, socklen_t len)
{
    int fd = socket(sa->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const int on = 1;

    if (fd < 0) {
        return false;
    }
    if (sa->sa_family == AF_INET6) { /* else this process's socket for IPv4 would count */
        (void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on);
    }
    bool is_in_use = bind(fd, sa, len) < 0 && errno == EADDRINUSE;

    (void)close(fd);
    return is_in_use;
}

/* Opens both sockets of one address.  Port 0 picks a free port and sets all->port. */
static err_t
place_open(struct cluster_sockets *all, const struct sockaddr *sa, struct err_detail *d)
{
    struct place *p = &all->place[all->count];
    const int rcvbuf = PLACES_RCVBUF;
    struct sockaddr_storage at;
    struct addr a;
    socklen_t len;
    err_t e;

    if (!sockaddr_to_addr(sa, &a)) {
        return err_set(d, ERR_INVALID, "neither IPv4 nor IPv6");
    }
    for (size_t i = 0; i < all->count; i++) {
        if (memcmp(all->place[i].local.ip, a.ip, sizeof a.ip) == 0) {
            return ERR_OK;
        }
    }
    if (all->count == CLUSTER_SOCKETS_MAX) {
        return err_set(d, ERR_RANGE, "more than %d addresses", CLUSTER_SOCKETS_MAX);
    }
    *p = (struct place){ .all = all, .udp_fd = -1 };
    a.port = (uint16_t)all->port;
    len = sockaddr_of(&a, &at);
    all->had_peers |= address_had_connections((struct sockaddr *)&at, len);
    e = listener_open_tcp(&p->tcp, (struct sockaddr *)&at, len,
                          (int)all->settings->net.backlog, d);
    if (e) {
        return e;
    }
    a.port = listen_addr_port((struct sockaddr *)&p->tcp.local);
    len = sockaddr_of(&a, &at);
    e = datagram_open((struct sockaddr *)&at, len, &p->udp_fd, d);
    if (e) {
        listener_close(&p->tcp);
        return e;
    }
    /* Best effort. */
    (void)setsockopt(p->udp_fd, SOL_SOCKET, SO_RCVBUF, &rcvbuf, sizeof rcvbuf);
    all->port = a.port;
    p->local = a;
    ev_io_init(&p->udp, place_on_datagram, p->udp_fd, EV_READ);
    p->udp.data = p;
    all->count++;
    return ERR_OK;
}

/* Binds all addresses of one entry of -l.  At least one must work, and none may be in use. */
static err_t
places_open_spec(struct cluster_sockets *all, struct listen_addr_spec *spec, struct err_detail *d)
{
    struct addrinfo *found = NULL;
    size_t before = all->count;
    err_t e;

    spec->port = LISTEN_ADDR_PORT_NONE; /* ignore the client port */
    e = listen_addr_resolve(spec, (int)all->port, AF_UNSPEC, &found, d);
    for (struct addrinfo *ai = found; ai != NULL; ai = ai->ai_next) {
        e = place_open(all, ai->ai_addr, d);
        if (e == ERR_INUSE || e == ERR_DENIED || e == ERR_NOMEM || e == ERR_RANGE) {
            break;
        }
        /* An unsupported address family is not an error. */
        e = all->count > 0 ? ERR_OK : e;
    }
    if (found != NULL) {
        freeaddrinfo(found);
    }
    return all->count > before ? (e == ERR_IO ? ERR_OK : e) : e;
}

static err_t
places_open_at(struct cluster_sockets *all, unsigned port, struct err_detail *d)
{
    const char *rest = all->settings->net.listen;
    err_t e = ERR_OK;

    all->port = port;
    all->had_peers = false;
    while (rest != NULL && !e) {
        struct listen_addr_spec spec;

        e = listen_addr_parse(rest, &spec, &rest, d);
        if (!e) {
            e = places_open_spec(all, &spec, d);
        }
    }
    if (e) {
        cluster_sockets_close(all);
    }
    return e;
}

err_t
cluster_sockets_open(struct cluster_sockets *all, const struct settings *settings,
                     unsigned client_port, struct err_detail *d)
{
    unsigned wanted = settings_cluster_port(settings, client_port);
    bool is_default = settings->cluster.cluster_port == 0;
    struct err_detail why = { "" };
    err_t e = ERR_OK;

    all->settings = settings;
    if (is_default && client_port == 0) {
        return err_set(d, ERR_INVALID, "cluster_port is required without a TCP client port");
    }
    if (is_default && wanted == 0 && settings->net.port > 0) {
        return err_set(d, ERR_RANGE, "port %u + %d is out of range; set cluster_port",
                       client_port, SETTINGS_CLUSTER_OFFSET);
    }
    /* The kernel chooses a free client port without regard to the port above it. */
    bool takes_any = wanted == 0 || (is_default && settings->net.port < 0);

    for (int i = 0; i < (takes_any ? PLACES_PORT_TRIES : 1); i++) {
        e = places_open_at(all, i == 0 ? wanted : 0, &why);
        if (e != ERR_INUSE) {
            break;
        }
    }
    if (e) {
        return err_set(d, e, "failed to listen on cluster port %u: %.180s", wanted, why.text);
    }
    return ERR_OK;
}

bool
cluster_sockets_are_local(const struct cluster_sockets *p)
{
    bool local = true;

    for (size_t i = 0; i < p->count; i++) {
        local = local && addr_is_loopback(&p->place[i].local);
    }
    return local;
}

bool
cluster_sockets_advertise(struct cluster_sockets *p, const struct addr *a)
{
    for (size_t i = 0; i < p->count; i++) {
        const struct addr *local = &p->place[i].local;

        if (addr_is_any(local) ? addr_is_v4(local) == addr_is_v4(a)
                                    : memcmp(local->ip, a->ip, sizeof a->ip) == 0) {
            p->advertised = i;
            return true;
        }
    }
    return false;
}

bool
cluster_sockets_address(const struct cluster_sockets *p, struct addr *ret)
{
    bool found = false;

    for (size_t i = 0; i < p->count; i++) {
        const struct addr *a = &p->place[i].local;

        if (addr_is_any(a)) {
            return false;
        }
        if (!found || addr_is_loopback(ret)) {
            *ret = *a;
            found = true;
        }
    }
    return found;
}
