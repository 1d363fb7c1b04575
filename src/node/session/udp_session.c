#include "node/session/udp_session.h"
#include "node/auth/rate_limit.h"
#include "node/core/conn_table.h"
#include "node/core/worker.h"
#include "proto/binary.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct udp_session {
    struct worker     *worker;
    struct session    *session;
    struct rate_limit *limiters; /* one per share; NULL: no rate limit */
    struct conn_addr from;       /* of the request; CONN_NONE: local, cannot be spoofed */
    unsigned           id;       /* of the request */
    unsigned           owed;     /* reply datagrams for it so far */
    unsigned           total;    /* datagrams of the current reply; 0: none */
    unsigned           next;     /* the number of the next one */
    size_t             sending;  /* bytes of data in it */
    /* the last command was forwarded; its reply may have arrived */
    bool               awaits;
    const char        *data;     /* the request's payload */
    unsigned char      in[UDP_SESSION_HEADER];
    unsigned char      out[UDP_SESSION_HEADER];
    char               flat[UDP_SESSION_DATA]; /* a copy of a payload with too many spans */
};

struct udp_session *
udp_session_new(struct worker *w, struct conn_row *row)
{
    struct udp_session *p = calloc(1, sizeof *p);

    assert(w);
    if (p) {
        p->worker = w;
        p->session = session_new_datagram(w, row);
        if (!p->session) {
            free(p);
            return NULL;
        }
    }
    return p;
}

void
udp_session_set_driver(struct udp_session *p, void *driver)
{
    session_set_driver(p->session, driver);
}

void
udp_session_limit(struct udp_session *p, struct rate_limit *limiters)
{
    p->limiters = limiters;
}

void
udp_session_from(struct udp_session *p, const struct conn_addr *from)
{
    p->from = from ? *from : (struct conn_addr){ .kind = CONN_NONE };
}

void
udp_session_free(struct udp_session *p)
{
    if (p) {
        session_free(p->session);
        free(p);
    }
}

static unsigned
number_read(const unsigned char *at)
{
    return (unsigned)at[0] << 8 | at[1];
}

static void
number_write(unsigned char *at, unsigned n)
{
    assert(n <= 0xffff);
    at[0] = (unsigned char)(n >> 8);
    at[1] = (unsigned char)n;
}

/* Ends the request. */
static void
packets_end(struct udp_session *p)
{
    p->total = 0;
    p->awaits = false;
    session_reset(p->session);
}

/* Ends a sent or dropped reply, and the request if no more commands will run. */
static void
answer_end(struct udp_session *p)
{
    p->total = 0;
    if (p->owed >= UDP_SESSION_ENOUGH || !session_has_work(p->session)) {
        packets_end(p);
    }
}

/* The rate limits as prefix bytes and multiples of udp_rate: per address, per network (/24, /48)
 * and in total. An attacker that can spoof one address can spoof its neighbours too. */
static const struct {
    uint8_t v4, v6, times;
} share[UDP_SESSION_SHARES] = { { 4, 8, 1 }, { 3, 6, 8 }, { 0, 0, 32 } };

static struct conn_addr
share_of(const struct conn_addr *from, unsigned i)
{
    struct conn_addr all = { .kind = CONN_NONE };

    if (share[i].v4 > 0) {
        all.kind = from->kind;
        all.addr = addr_network(&from->addr, share[i].v4, share[i].v6);
    }
    return all;
}

/* True if the rate limits allow the reply. The burst is one second's worth plus one reply. */
static bool
answer_is_due(struct udp_session *p, size_t bytes)
{
    struct worker *w = p->worker;
    int64_t rate = (int64_t)SETTINGS_LIVE(w->node->settings->net.udp_rate);
    struct conn_addr prefix[UDP_SESSION_SHARES];

    if (!p->limiters || p->from.kind == CONN_NONE || rate == 0 || bytes == 0) {
        return true;
    }
    /* A multiple of the rate is applied by scaling the clock. */
    for (unsigned i = 0; i < UDP_SESSION_SHARES; i++) {
        prefix[i] = share_of(&p->from, i);
        if (rate_limit_wait(&p->limiters[i], &prefix[i], 0, w->now * share[i].times) >
            USEC_PER_SEC * share[i].times) {
            metric_add(&w->metrics, M_UDP_REFUSED, 1);
            return false;
        }
    }
    for (unsigned i = 0; i < UDP_SESSION_SHARES; i++) {
        rate_limit_charge(&p->limiters[i], &prefix[i], 0, (usec_t)bytes * USEC_PER_SEC / rate,
                          w->now * share[i].times);
    }
    return true;
}

/* Starts the datagram sequence of a new reply. */
static void
answer_begin(struct udp_session *p)
{
    size_t bytes = session_tx_bytes(p->session);
    size_t total = bytes / UDP_SESSION_DATA + (bytes % UDP_SESSION_DATA > 0);

    if (total > UDP_SESSION_MAX || !answer_is_due(p, bytes)) {
        session_tx_drop(p->session);
        total = 0;
    }
    p->owed += (unsigned)total;
    p->total = (unsigned)total;
    p->next = 0;
    if (total == 0) {
        answer_end(p);
    }
}

/* After execution, starts the reply or waits for a remote one. */
static void
packets_settle(struct udp_session *p)
{
    p->awaits = session_awaits(p->session);
    if (!p->awaits) {
        answer_begin(p);
    }
}

void
udp_session_rx_space(struct udp_session *p, struct iovec iov[2])
{
    assert(p->total == 0 && !p->awaits && !udp_session_has_work(p));
    iov[0] = (struct iovec){ .iov_base = p->in, .iov_len = sizeof p->in };
    iov[1] = session_rx_space(p->session);
    p->data = iov[1].iov_base;
}

/*
 * True if the datagram starts like a command: with a lowercase letter or BINARY_REQUEST, as no
 * reply does. Otherwise one spoofed datagram could start an endless loop with another server, which
 * would also execute the values sent to it. That server may lack this check, so source port
 * udp_port is refused too.
 */
static bool
packets_is_request(const struct udp_session *p)
{
    bool is_server = p->from.kind != CONN_NONE &&
                     p->from.addr.port == p->worker->node->settings->net.udp_port;

    return !is_server && ((*p->data >= 'a' && *p->data <= 'z') ||
                          (unsigned char)*p->data == BINARY_REQUEST);
}

void
udp_session_rx(struct udp_session *p, size_t n, usec_t now)
{
    assert(p->total == 0 && !p->awaits && !udp_session_has_work(p));
    if (n <= UDP_SESSION_HEADER) {
        return;
    }
    metric_add(&p->worker->metrics, M_BYTES_READ, UDP_SESSION_HEADER);
    if (number_read(p->in + 4) != 1 || !packets_is_request(p)) {
        metric_add(&p->worker->metrics, M_BYTES_READ, (int64_t)(n - UDP_SESSION_HEADER));
        return;
    }
    /* The sequence number and the reserved bytes are ignored, as in memcached. */
    p->id = number_read(p->in);
    p->owed = 0;
    session_rx(p->session, n - UDP_SESSION_HEADER, now);
    packets_settle(p);
}

bool
udp_session_is_waiting(const struct udp_session *p)
{
    return p->awaits && session_awaits(p->session);
}

bool
udp_session_has_work(const struct udp_session *p)
{
    if (p->awaits) {
        return !session_awaits(p->session);
    }
    return p->total == 0 && session_has_work(p->session);
}

void
udp_session_resume(struct udp_session *p, usec_t now)
{
    if (!udp_session_has_work(p)) {
        return;
    }
    /* Send the remote reply first, unless the command has more to add to it. */
    if (!p->awaits || session_is_begun(p->session)) {
        session_resume(p->session, now);
    }
    packets_settle(p);
}

/* Copies the next payload into one span. Each source span has at least one byte. */
static struct iovec
packets_flatten(struct udp_session *p)
{
    struct iovec iov[UDP_SESSION_DATA];
    int count = session_tx(p->session, iov, UDP_SESSION_DATA);
    size_t used = 0;

    for (int i = 0; i < count && used < UDP_SESSION_DATA; i++) {
        size_t left = UDP_SESSION_DATA - used, n = iov[i].iov_len < left ? iov[i].iov_len : left;

        memcpy(p->flat + used, iov[i].iov_base, n);
        used += n;
    }
    return (struct iovec){ .iov_base = p->flat, .iov_len = used };
}

int
udp_session_tx(struct udp_session *p, struct iovec iov[UDP_SESSION_SPANS])
{
    size_t left = UDP_SESSION_DATA;
    int count, used = 0;

    if (p->total == 0) {
        return 0;
    }
    number_write(p->out, p->id);
    number_write(p->out + 2, p->next);
    number_write(p->out + 4, p->total);
    number_write(p->out + 6, 0);
    iov[0] = (struct iovec){ .iov_base = p->out, .iov_len = sizeof p->out };
    count = session_tx(p->session, iov + 1, UDP_SESSION_SPANS - 1);
    while (used < count && left > 0) {
        struct iovec *span = &iov[++used];

        span->iov_len = span->iov_len < left ? span->iov_len : left;
        left -= span->iov_len;
    }
    if (left > 0 && count == UDP_SESSION_SPANS - 1) {
        /* Rare: another node has sent the reply in tiny chunks. */
        iov[1] = packets_flatten(p);
        left = UDP_SESSION_DATA - iov[1].iov_len;
        used = 1;
    }
    p->sending = UDP_SESSION_DATA - left;
    /* Only the last one is not full. */
    assert(p->sending > 0 && (left == 0 || p->next + 1 == p->total));
    return 1 + used;
}

void
udp_session_tx_done(struct udp_session *p)
{
    assert(p->total > 0);
    metric_add(&p->worker->metrics, M_BYTES_WRITTEN, UDP_SESSION_HEADER);
    session_tx_done(p->session, p->sending);
    if (++p->next == p->total) {
        answer_end(p);
    }
}

void
udp_session_tx_drop(struct udp_session *p)
{
    assert(p->total > 0);
    session_tx_drop(p->session);
    answer_end(p);
}

void
udp_session_park(struct udp_session *p)
{
    bool endless = udp_session_is_waiting(p) &&
                   session_tx_bytes(p->session) > (size_t)UDP_SESSION_MAX * UDP_SESSION_DATA;

    if (endless || !session_park(p->session)) {
        packets_end(p);
    }
}
