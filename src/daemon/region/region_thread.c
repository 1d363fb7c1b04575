#include "daemon/region/region_thread.h"
#include "base/log.h"
#include "base/panic.h"
#include "cluster/view.h"
#include "daemon/client/internal_client.h"
#include "daemon/os/thread.h"
#include "daemon/region/region_dial.h"
#include "node/region/region_agent.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#define READ_BYTES (256u << 10)
#define LAST_WAIT  USEC_PER_SEC
#define BATCH_TIME USEC_PER_MSEC /* a busy thread sleeps so long, and then takes many replies */
#define LOG_EVERY  (250 * USEC_PER_MSEC)

struct region_socket {
    uint64_t number; /* of the connection that the dial or the channel is for */
    struct region_dial *dial;
    struct channel channel;
    bool is_blocked; /* output waits for room */
};

struct region_thread {
    struct node *node;
    struct region_agent *agent;
    struct internal_client internal;
    struct thread_worker thread;
    struct region_socket socket[REGION_AGENT_CONNS];
    struct regions_row logged[REGIONS_MAX];
    usec_t log_at;
};

/* -- sockets ----------------------------------------------------------------------------------- */

static void
conn_fail(struct region_conn *c, const char *reason)
{
    c->state = REGION_CONN_FAILED;
    snprintf(c->reason, sizeof c->reason, "%.*s", (int)sizeof c->reason - 1, reason);
}

static void
socket_connect(struct region_thread *t, struct region_socket *s, struct region_conn *c)
{
    struct err_detail why;

    s->number = c->number;
    if (c->address[0] != '\0') {
        s->dial = region_dial_start(t->node->settings, c->address);
        if (s->dial == NULL) {
            conn_fail(c, "this node cannot start a thread");
        }
    } else if (internal_client_connect(&t->internal, NULL, &s->channel.fd, &why)) {
        conn_fail(c, why.text);
    } else {
        (void)fcntl(s->channel.fd, F_SETFL, O_NONBLOCK);
        c->state = REGION_CONN_OPEN;
    }
}

/* Opens or closes the socket, as the agent wants it. */
static void
socket_follow(struct region_thread *t, struct region_socket *s, struct region_conn *c)
{
    if (c->state != REGION_CONN_OPEN) {
        channel_close(&s->channel);
        s->is_blocked = false;
    }
    if (s->dial != NULL && region_dial_has_ended(s->dial)) {
        if (c->state == REGION_CONN_WANTED && c->number == s->number) {
            s->channel = region_dial_take(s->dial, c);
        }
        region_dial_free(s->dial);
        s->dial = NULL;
    }
    if (c->state == REGION_CONN_WANTED && s->dial == NULL) {
        socket_connect(t, s, c);
    }
}

static bool
errno_passes(void)
{
    return errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR;
}

static void
socket_send(struct region_socket *s, struct region_conn *c)
{
    char text[TLS_ERROR_TEXT];
    int flushed = channel_flush(&s->channel);

    while (flushed > 0 && c->out_sent < c->out.len) {
        struct iovec rest = { c->out.ptr + c->out_sent, c->out.len - c->out_sent };
        ssize_t n = channel_send(&s->channel, &rest, 1);

        c->out_sent += n > 0 ? (size_t)n : 0;
        flushed = n > 0 ? channel_flush(&s->channel) : errno_passes() ? 0 : -1;
    }
    s->is_blocked = flushed == 0;
    if (flushed < 0) {
        conn_fail(c, channel_error(&s->channel, text));
    }
}

static void
socket_receive(struct region_socket *s, struct region_conn *c)
{
    char text[TLS_ERROR_TEXT];
    size_t end = c->in.len + READ_BYTES;

    if (!buf_reserve(&c->in, READ_BYTES)) {
        conn_fail(c, "this node is out of memory");
        return;
    }
    do {
        ssize_t n = channel_recv(&s->channel, c->in.ptr + c->in.len, end - c->in.len);

        if (n == 0 || (n < 0 && !errno_passes())) {
            conn_fail(c, n == 0 ? "the server has closed the connection"
                                : channel_error(&s->channel, text));
        }
        if (n <= 0) {
            return;
        }
        c->in.len += (size_t)n;
    } while (c->in.len < end && s->channel.tls != NULL); /* that gives one record at a time */
}

/* Sends, waits at most so long, and receives. */
static void
sockets_serve(struct region_thread *t, usec_t wait)
{
    struct pollfd watched[REGION_AGENT_CONNS];

    for (unsigned i = 0; i < REGION_AGENT_CONNS; i++) {
        struct region_conn *c = region_agent_conn(t->agent, i);
        struct region_socket *s = &t->socket[i];

        socket_follow(t, s, c);
        if (c->state == REGION_CONN_OPEN) {
            socket_send(s, c);
        }
        watched[i] = (struct pollfd){ .fd = c->state == REGION_CONN_OPEN ? s->channel.fd : -1,
                                      .events = s->is_blocked ? POLLIN | POLLOUT : POLLIN };
        wait = watched[i].fd >= 0 && channel_has_more(&s->channel) ? 0 : wait;
    }
    if (wait > 0) {
        thread_worker_sleep(&t->thread, BATCH_TIME);
    }
    (void)poll(watched, REGION_AGENT_CONNS, (int)(wait / USEC_PER_MSEC));
    for (unsigned i = 0; i < REGION_AGENT_CONNS; i++) {
        struct region_socket *s = &t->socket[i];

        if (watched[i].fd >= 0 && (watched[i].revents != 0 || channel_has_more(&s->channel))) {
            socket_receive(s, region_agent_conn(t->agent, i));
        }
    }
}

/* -- the thread -------------------------------------------------------------------------------- */

static void
row_log(const struct regions_row *row)
{
    if (row->state == REGION_IN_SYNC) {
        log_line(LOG_LEVEL_NOTICE, "regions: in sync with %s", row->name);
    } else if (row->state == REGION_COMPARING) {
        log_line(LOG_LEVEL_NOTICE,
                 "regions: comparing with %s, because a region is new or may have missed changes",
                 row->name);
    } else {
        log_line(LOG_LEVEL_WARNING,
                 "regions: %s is %s%s%s; either region may serve outdated values until both are "
                 "in sync",
                 row->name, region_state_name(row->state), row->reason[0] != '\0' ? ": " : "",
                 row->reason);
    }
}

static void
rows_log(struct region_thread *t)
{
    struct regions_row row[REGIONS_MAX];

    for (unsigned i = regions_rows(t->node, row); i-- > 1;) {
        if (row[i].state != t->logged[i].state) {
            row_log(&row[i]);
            t->logged[i] = row[i];
        }
    }
}

static void *
region_main(void *arg)
{
    struct region_thread *t = arg;
    usec_t stop_at = INT64_MAX, now = 0;

    thread_begin("mp-region");
    do {
        const struct view *v = atomic_load_explicit(&t->node->view, memory_order_acquire);

        now = clock_now();
        stop_at = t->thread.stop && stop_at == INT64_MAX ? now + LAST_WAIT : stop_at;
        atomic_store(&t->node->regions->view_seen, v != NULL ? v->number : 1);
        sockets_serve(t, region_agent_step(t->agent, v, node_time(t->node, now)));
        if (now >= t->log_at) {
            t->log_at = now + LOG_EVERY;
            rows_log(t);
        }
    } while (stop_at == INT64_MAX || (now < stop_at && region_agent_is_sending(t->agent)));
    panic_thread_stop();
    return NULL;
}

static void
region_free(struct region_thread *t)
{
    internal_client_close(&t->internal);
    for (unsigned i = 0; i < REGION_AGENT_CONNS; i++) {
        channel_close(&t->socket[i].channel);
        region_dial_free(t->socket[i].dial);
    }
    region_agent_free(t->agent);
    atomic_store(&t->node->regions->view_seen, 0);
    free(t);
}

err_t
region_thread_start(struct node *n, struct loop *loop, struct worker_threads *workers,
                    struct region_thread **ret, struct err_detail *d)
{
    struct region_thread *t = calloc(1, sizeof *t);

    if (t == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for the thread of the regions");
    }
    t->node = n;
    for (unsigned i = 0; i < REGION_AGENT_CONNS; i++) {
        t->socket[i].channel = channel_of(-1);
    }
    internal_client_open(&t->internal, n, loop, workers);
    atomic_store(&n->regions->view_seen, 1);
    t->agent = region_agent_new(n);
    if (t->agent == NULL || !thread_worker_start(&t->thread, region_main, t)) {
        region_free(t);
        return err_set(d, ERR_NOMEM, "cannot start the thread of the regions");
    }
    *ret = t;
    return ERR_OK;
}

void
region_thread_stop(struct region_thread *t)
{
    if (t != NULL) {
        thread_worker_stop(&t->thread);
        region_free(t);
    }
}
