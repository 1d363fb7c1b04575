#include "daemon/client/udp.h"
#include "base/clock.h"
#include "base/log.h"
#include "daemon/client/sockaddr_conv.h"
#include "net/datagram.h"
#include "net/listen_addr.h"
#include "node/auth/rate_limit.h"
#include "node/core/worker.h"
#include "node/session/udp_session.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

_Static_assert(DATAGRAM_SPANS == UDP_SESSION_SPANS, "the two speak of the same spans");

struct udp_slot {
    struct datagram     datagram;
    struct udp_session *packets;
    struct conn_row    *row;
};

/* -- socket callbacks -------------------------------------------------------------------------- */

static int
slot_rx_space(void *arg, struct iovec iov[DATAGRAM_SPANS])
{
    udp_session_rx_space(((struct udp_slot *)arg)->packets, iov);
    return 2;
}

static void
slot_rx(void *arg, size_t n, usec_t now)
{
    struct udp_slot *slot = arg;
    struct conn_row row = { .peer = sockaddr_conv_of(&slot->datagram.peer) };

    /* The kernel drops remote datagrams with a forged local source address. */
    udp_session_from(slot->packets, conn_is_local(&row) ? NULL : &row.peer);
    udp_session_rx(slot->packets, n, now);
}

static int
slot_tx(void *arg, struct iovec iov[DATAGRAM_SPANS])
{
    return udp_session_tx(((struct udp_slot *)arg)->packets, iov);
}

static void
slot_tx_done(void *arg, bool sent)
{
    struct udp_session *p = ((struct udp_slot *)arg)->packets;

    if (sent) {
        udp_session_tx_done(p);
    } else {
        udp_session_tx_drop(p);
    }
}

static bool
slot_has_work(void *arg)
{
    return udp_session_has_work(((struct udp_slot *)arg)->packets);
}

static void
slot_resume(void *arg, usec_t now)
{
    udp_session_resume(((struct udp_slot *)arg)->packets, now);
}

static bool
slot_awaits(void *arg)
{
    return udp_session_is_waiting(((struct udp_slot *)arg)->packets);
}

static void
slot_park(void *arg)
{
    udp_session_park(((struct udp_slot *)arg)->packets);
}

static const struct datagram_ops slot_ops = {
    .rx_space = slot_rx_space,
    .rx = slot_rx,
    .tx = slot_tx,
    .tx_done = slot_tx_done,
    .has_work = slot_has_work,
    .resume = slot_resume,
    .awaits = slot_awaits,
    .park = slot_park,
};

/* -- in the worker ------------------------------------------------------------------------- */

err_t
udp_start(struct udp_desk *desk, struct udp *u, struct worker *w, struct loop *loop)
{
    struct node *n = u->node;

    desk->worker = w;
    desk->slot = u->count > 0 ? calloc(u->count, sizeof *desk->slot) : NULL;
    if (u->count > 0 && desk->slot == NULL) {
        return ERR_NOMEM;
    }
    for (size_t i = 0; i < u->count; i++) {
        struct udp_place *place = &u->place[i];
        struct udp_slot *slot = &desk->slot[i];
        int fd = place->fd[w->index];

        assert(fd >= 0);
        slot->row = conn_table_open(n->conns, fd, &place->local, &place->local, clock_now());
        if (slot->row == NULL) {
            return ERR_NOMEM;
        }
        desk->count++;
        atomic_store_explicit(&slot->row->state, CONN_READ, memory_order_relaxed);
        metric_add(&n->shared, M_CURR_CONNS, 1);
        metric_add(&n->shared, M_TOTAL_CONNS, 1);
        slot->packets = udp_session_new(w, slot->row);
        if (slot->packets == NULL) {
            return ERR_NOMEM;
        }
        udp_session_set_driver(slot->packets, slot);
        udp_session_limit(slot->packets, u->limiters);
        place->fd[w->index] = -1;
        datagram_start(&slot->datagram, loop, fd, &slot_ops, slot);
    }
    return ERR_OK;
}

void
udp_push(struct session *s)
{
    struct udp_slot *slot = session_driver(s);

    assert(slot != NULL);
    datagram_push(&slot->datagram);
}

void
udp_stop(struct udp_desk *desk)
{
    for (size_t i = 0; i < desk->count; i++) {
        struct udp_slot *slot = &desk->slot[i];

        datagram_stop(&slot->datagram);
        udp_session_free(slot->packets);
        conn_table_close(desk->worker->node->conns, slot->row);
        metric_add(&desk->worker->metrics, M_CURR_CONNS, -1);
    }
    desk->count = 0;
    free(desk->slot);
    desk->slot = NULL;
}

/* -- opening ------------------------------------------------------------------------------- */

static struct conn_addr
place_addr(int fd)
{
    struct conn_addr a = sockaddr_conv_local(fd);

    a.kind = a.kind == CONN_TCP6 ? CONN_UDP6 : CONN_UDP;
    return a;
}

/* Opens one socket per worker.  With port 0, the first socket picks the port. */
static err_t
udp_open_place(void *arg, const struct addrinfo *ai, struct err_detail *d)
{
    struct udp *u = arg;
    struct udp_place *place = &u->place[u->count];
    char text[160];
    err_t e;

    if (u->count == UDP_PLACES_MAX) {
        return err_set(d, ERR_RANGE, "more than %d addresses", UDP_PLACES_MAX);
    }
    for (unsigned i = 0; i < NODE_WORKERS_MAX; i++) {
        place->fd[i] = -1;
    }
    e = datagram_open(ai->ai_addr, ai->ai_addrlen, &place->fd[0], d);
    if (e) {
        return e;
    }
    u->count++;
    place->local = place_addr(place->fd[0]);
    for (unsigned i = 1; i < u->workers && !e; i++) {
        e = datagram_open_beside(place->fd[0], &place->fd[i], d);
    }
    if (!e && log_wants(LOG_LEVEL_INFO)) {
        conn_addr_print(&place->local, text, sizeof text);
        log_line(LOG_LEVEL_INFO, "udp: <%d server listening at %s, %u workers", place->fd[0], text,
                 u->workers);
    }
    return e == ERR_OK ? ERR_OK : ERR_NOMEM; /* fatal: every worker needs a socket */
}

/* All entries of -l. */
static err_t
udp_open_list(struct udp *u, struct err_detail *d)
{
    const struct settings *s = u->node->settings;
    int port = s->net.udp_port < 0 ? 0 : (int)s->net.udp_port;
    const char *rest = s->net.listen;

    while (rest != NULL) {
        struct listen_addr_spec spec;
        struct err_detail why = { "" };
        err_t e = listen_addr_parse(rest, &spec, &rest, &why);

        if (!e) {
            e = listen_addr_each(&spec, port, udp_open_place, u, &why);
        }
        if (e && s->net.listen[0] != '\0') {
            return err_set(d, e, "failed to listen on one of interface(s) %.100s: %.140s",
                           s->net.listen, why.text);
        }
        if (e) {
            return err_set(d, e, "failed to listen on UDP port %lld: %.200s",
                           (long long)s->net.udp_port, why.text);
        }
    }
    return ERR_OK;
}

err_t
udp_open(struct udp *u, struct node *n, struct err_detail *d)
{
    const struct settings *s = n->settings;
    uint64_t salt = 0;
    err_t e;

    *u = (struct udp){ .node = n, .workers = (unsigned)s->net.threads };
    if (!settings_has_udp(s)) {
        return ERR_OK;
    }
    u->place = calloc(UDP_PLACES_MAX, sizeof *u->place);
    u->rate = n->settings->net.udp_rate;
    u->limiters = calloc(UDP_SESSION_SHARES, sizeof *u->limiters);
    if (u->place == NULL || u->limiters == NULL) {
        udp_close(u);
        return err_set(d, ERR_NOMEM, "out of memory for the UDP sockets");
    }
    e = getrandom(&salt, sizeof salt, 0) == sizeof salt
            ? ERR_OK
            : err_set(d, ERR_IO, "getrandom(): %s", strerror(errno));
    for (unsigned i = 0; i < UDP_SESSION_SHARES; i++) {
        u->limiters[i].salt = salt;
    }
    if (!e) {
        e = udp_open_list(u, d);
    }
    if (e) {
        udp_close(u);
    }
    return e;
}

void
udp_follow_rate(struct udp *u)
{
    size_t rate = u->limiters != NULL ? SETTINGS_LIVE(u->node->settings->net.udp_rate) : u->rate;

    for (unsigned i = 0; rate != u->rate && i < UDP_SESSION_SHARES; i++) {
        rate_limit_clear(&u->limiters[i]);
    }
    u->rate = rate;
}

void
udp_write_ports(const struct udp *u, FILE *out)
{
    for (size_t i = 0; i < u->count; i++) {
        fprintf(out, "UDP %s: %u\n", u->place[i].local.kind == CONN_UDP6 ? "INET6" : "INET",
                u->place[i].local.addr.port);
    }
}

void
udp_close(struct udp *u)
{
    for (size_t i = 0; i < u->count; i++) {
        for (unsigned j = 0; j < u->workers; j++) {
            if (u->place[i].fd[j] >= 0) {
                (void)close(u->place[i].fd[j]);
            }
        }
    }
    free(u->limiters);
    u->limiters = NULL;
    free(u->place);
    u->place = NULL;
    u->count = 0;
}
