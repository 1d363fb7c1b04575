#include "daemon/http/http_conns.h"

#include <string.h>
#include <sys/socket.h>

void
http_conns_init(struct http_conns *c)
{
    memset(c, 0, sizeof *c);
    (void)pthread_mutex_init(&c->lock, NULL);
}

/* Returns the slot of conn, or a free slot for NULL; HTTP_CONNECTIONS_MAX if there is none. */
static unsigned
conns_find(const struct http_conns *c, const void *conn)
{
    unsigned i = 0;

    while (i < HTTP_CONNECTIONS_MAX && c->guest[i].conn != conn) {
        i++;
    }
    return i;
}

void
http_conns_enter(struct http_conns *c, const void *conn, int fd, const struct conn_addr *from,
                 usec_t now)
{
    unsigned i;

    (void)pthread_mutex_lock(&c->lock);
    i = conns_find(c, NULL);
    if (i == HTTP_CONNECTIONS_MAX) {
        i = conn_evict_choose(c->slots, HTTP_CONNECTIONS_MAX);
        (void)shutdown(i < HTTP_CONNECTIONS_MAX ? c->guest[i].fd : fd, SHUT_RDWR);
        atomic_fetch_add_explicit(&c->sent_away, 1, memory_order_relaxed);
    }
    if (i < HTTP_CONNECTIONS_MAX) {
        c->guest[i] = (struct http_guest){ .conn = conn, .fd = fd };
        c->slots[i].since = now;
        memcpy(c->slots[i].ip, from->addr.ip, sizeof c->slots[i].ip);
    }
    (void)pthread_mutex_unlock(&c->lock);
}

void
http_conns_note(struct http_conns *c, const void *conn, usec_t now)
{
    unsigned i;

    (void)pthread_mutex_lock(&c->lock);
    i = conns_find(c, conn);
    if (i < HTTP_CONNECTIONS_MAX) {
        c->slots[i].since = now;
    }
    (void)pthread_mutex_unlock(&c->lock);
}

void
http_conns_leave(struct http_conns *c, const void *conn)
{
    unsigned i;

    (void)pthread_mutex_lock(&c->lock);
    i = conns_find(c, conn);
    if (i < HTTP_CONNECTIONS_MAX) {
        c->guest[i].conn = NULL;
    }
    (void)pthread_mutex_unlock(&c->lock);
}
