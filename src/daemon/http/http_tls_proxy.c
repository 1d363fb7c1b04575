#define _GNU_SOURCE /* pthread_setname_np() */
#include "daemon/http/http_tls_proxy.h"
#include "admin/https_redirect.h"
#include "daemon/os/thread.h"
#include "net/channel.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#define PIECE    16384             /* bytes: a record of TLS */
#define TIMEOUT (2 * USEC_PER_SEC) /* as in struct http_relays */

enum relay_kind {
    RELAY_UNKNOWN, /* the client has sent nothing yet */
    RELAY_TLS,
    RELAY_PLAIN, /* the server sees nothing of this client */
};

static_assert(PIECE >= HTTPS_REDIRECT_MAX, "to_client holds a redirect");

struct relay {
    struct http_relays *all;
    struct channel client;
    int server;
    enum relay_kind kind;
    size_t plain_len; /* bytes of a plain request in to_server */
    bool client_ended, server_ended;
    usec_t parting; /* when the server closed; 0: still open */
    size_t up, up_sent, down, down_sent; /* bytes */
    char to_server[PIECE], to_client[PIECE];
};

/* True unless the call failed permanently. */
static bool
may_go_on(ssize_t n)
{
    return n >= 0 || errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR;
}

/* Looks at the client's first byte.  Returns false if the connection has ended. */
static bool
relay_recognize(struct relay *r)
{
    char first;
    ssize_t n = recv(r->client.fd, &first, 1, MSG_PEEK | MSG_DONTWAIT);

    if (n > 0) {
        r->kind = first == 'G' ? RELAY_PLAIN : RELAY_TLS; /* no record of TLS starts like GET */
    }
    if (r->kind == RELAY_PLAIN) {
        channel_drop_tls(&r->client);
    }
    return n != 0 && may_go_on(n);
}

/* Reads a plain request, and answers it in place of the server.  Returns false to close. */
static bool
relay_redirect(struct relay *r)
{
    if (r->server_ended) {
        return true;
    }
    ssize_t n = channel_recv(&r->client, r->to_server + r->plain_len, PIECE - r->plain_len);

    if (n <= 0) {
        return n != 0 && may_go_on(n);
    }
    r->plain_len += (size_t)n;
    switch (https_redirect_answer(slice_of(r->to_server, r->plain_len), r->to_client)) {
    case HTTPS_REDIRECT_ANSWERED:
        r->down = strlen(r->to_client);
        r->client_ended = r->server_ended = true;
        return true;
    case HTTPS_REDIRECT_INCOMPLETE:
        return r->plain_len < PIECE;
    case HTTPS_REDIRECT_REFUSED:
        break;
    }
    return false;
}

/* Relays client to server.  Returns false if the connection has ended. */
static bool
relay_up(struct relay *r)
{
    ssize_t n = 0;

    if (r->kind == RELAY_UNKNOWN && !relay_recognize(r)) {
        return false;
    }
    if (r->kind != RELAY_TLS) {
        return r->kind == RELAY_UNKNOWN || relay_redirect(r);
    }
    if (r->up == 0 && !r->client_ended) {
        n = channel_recv(&r->client, r->to_server, PIECE);
        r->client_ended = n == 0;
        r->up = n > 0 ? (size_t)n : 0;
        r->up_sent = 0;
        if (n == 0) {
            (void)shutdown(r->server, SHUT_WR);
        }
    }
    if (may_go_on(n) && r->up > 0) {
        n = send(r->server, r->to_server + r->up_sent, r->up - r->up_sent,
                 MSG_NOSIGNAL | MSG_DONTWAIT);
        r->up_sent += n > 0 ? (size_t)n : 0;
        r->up = r->up_sent == r->up ? 0 : r->up;
        if (n < 0 && errno == EPIPE) {
            /* The server stopped reading (an oversized body, say), but its response follows. */
            r->client_ended = true;
            r->up = 0;
            return true;
        }
    }
    return may_go_on(n);
}

/* Relays server to client. */
static bool
relay_down(struct relay *r)
{
    ssize_t n = 0;

    if (r->down == 0 && !r->server_ended) {
        n = recv(r->server, r->to_client, PIECE, MSG_DONTWAIT);
        r->server_ended = n == 0;
        r->down = n > 0 ? (size_t)n : 0;
        r->down_sent = 0;
    }
    if (may_go_on(n) && r->down > 0) {
        struct iovec rest = { r->to_client + r->down_sent, r->down - r->down_sent };

        n = channel_send(&r->client, &rest, 1);
        r->down_sent += n > 0 ? (size_t)n : 0;
        r->down = r->down_sent == r->down ? 0 : r->down;
    }
    return may_go_on(n);
}

/* Starts lingering.  The server's connection limit no longer applies, so a slow client keeps its
 * thread only until the slot is needed. */
static void
relay_part(struct relay *r)
{
    struct http_relays *all = r->all;
    struct relay **place = &all->parting[0];

    if (r->parting != 0) {
        return;
    }
    r->parting = clock_now();
    (void)pthread_mutex_lock(&all->lock);
    for (unsigned i = 0; i < HTTP_PARTING_MAX && *place != NULL; i++) {
        struct relay **other = &all->parting[i];

        if (*other == NULL || (*other)->parting < (*place)->parting) {
            place = other;
        }
    }
    if (*place != NULL) {
        (void)shutdown((*place)->client.fd, SHUT_RDWR);
    }
    *place = r;
    (void)pthread_mutex_unlock(&all->lock);
}

/* Waits for I/O.  Returns false if the client does not read the remaining output. */
static bool
relay_wait(struct relay *r, bool unsent)
{
    struct pollfd at[2] = {
        { .fd = r->client.fd },
        /* A server that has closed would be reported again and again. */
        { .fd = r->server_ended ? -1 : r->server },
    };
    int timeout = (int)(r->all->timeout / USEC_PER_MSEC);

    at[0].events = (short)((r->up == 0 && !r->client_ended ? POLLIN : 0) |
                           (r->down > 0 || unsent ? POLLOUT : 0));
    at[1].events = (short)((r->down == 0 ? POLLIN : 0) | (r->up > 0 ? POLLOUT : 0));
    if (r->server_ended) {
        relay_part(r);
    }
    if (r->up == 0 && !r->client_ended && channel_has_more(&r->client)) {
        return true;
    }
    if (poll(at, 2, r->server_ended ? timeout : -1) == 0) {
        return false;
    }
    if ((at[0].events & POLLIN) == 0 && (at[0].revents & (POLLHUP | POLLERR)) != 0) {
        return false; /* the client has disconnected */
    }
    if ((at[1].revents & (POLLHUP | POLLERR)) == 0) {
        return true;
    }
    relay_part(r);
    /* The server's remaining output is read once the buffer is free. */
    return r->down == 0 || poll(at, 1, timeout) > 0;
}

static void *
relay_main(void *arg)
{
    struct relay *r = arg;
    struct http_relays *all = r->all;
    int sent;

    (void)pthread_setname_np(pthread_self(), "mp-http-tls");
    do {
        bool goes_on = relay_up(r) && relay_down(r);

        sent = goes_on ? channel_flush(&r->client) : -1;
        sent = sent > 0 ? channel_is_sent(&r->client) : sent;
    } while ((sent == 0 || (sent > 0 && !(r->server_ended && r->down == 0))) &&
             relay_wait(r, sent == 0));
    (void)pthread_mutex_lock(&all->lock);
    for (unsigned i = 0; i < HTTP_PARTING_MAX; i++) {
        all->parting[i] = all->parting[i] == r ? NULL : all->parting[i];
    }
    channel_close(&r->client);
    (void)close(r->server);
    free(r);
    tls_thread_end();
    all->count--;
    (void)pthread_cond_signal(&all->left);
    (void)pthread_mutex_unlock(&all->lock);
    return NULL;
}

void
http_tls_proxy_init(struct http_relays *all)
{
    *all = (struct http_relays){ .timeout = TIMEOUT };
    (void)pthread_mutex_init(&all->lock, NULL);
    thread_cond_init(&all->left);
}

int
http_tls_proxy_begin(struct http_relays *all, struct tls_context *context, int fd)
{
    struct relay *r = calloc(1, sizeof *r);
    int end[2] = { -1, -1 };
    pthread_t id;

    if (r == NULL || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, end) < 0) {
        free(r);
        (void)close(fd);
        return -1;
    }
    r->all = all;
    r->server = end[0];
    r->client = (struct channel){ .fd = fd, .tls = tls_new(context, fd) };
    (void)pthread_mutex_lock(&all->lock);
    all->count++;
    (void)pthread_mutex_unlock(&all->lock);
    if (r->client.tls != NULL && thread_start(&id, relay_main, r)) {
        (void)pthread_detach(id);
        return end[1];
    }
    (void)pthread_mutex_lock(&all->lock);
    all->count--;
    (void)pthread_mutex_unlock(&all->lock);
    channel_close(&r->client);
    (void)close(end[0]);
    (void)close(end[1]);
    free(r);
    return -1;
}

void
http_tls_proxy_wait(struct http_relays *all)
{
    usec_t end = clock_now() + all->timeout;

    (void)pthread_mutex_lock(&all->lock);
    while (all->count > 0) {
        usec_t left = end - clock_now();

        for (unsigned i = 0; i < HTTP_PARTING_MAX && left <= 0; i++) {
            if (all->parting[i] != NULL) {
                (void)shutdown(all->parting[i]->client.fd, SHUT_RDWR);
            }
        }
        thread_cond_wait(&all->left, &all->lock, left > 0 ? left : 10 * USEC_PER_MSEC);
    }
    (void)pthread_mutex_unlock(&all->lock);
}
