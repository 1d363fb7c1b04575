#include "daemon/peer/member_query.h"
#include "base/panic.h"
#include "daemon/os/thread.h"
#include "daemon/peer/peer_auth.h"
#include "daemon/peer/peer_dial.h"
#include "net/sockaddr.h"
#include "node/core/node.h"

#include <errno.h>
#include <semaphore.h>
#include <stdlib.h>

#define IDLE_TIMEOUT   (15 * USEC_PER_SEC)
#define SILENT_PERIOD  (5 * USEC_PER_SEC)    /* after a timeout, in which requests get only ... */
#define SILENT_TIMEOUT (200 * USEC_PER_MSEC) /* ... this time for connecting */
#define CONNS_KEPT     512U                  /* above this number, idle connections close */
#define CONNS_MAX      1024U
#define REQUESTS_MAX   256U        /* of one connection */
#define REPLIES_MAX    (64U << 20) /* bytes for one request */
#define READ_BYTES     (64U << 10) /* also the longest line */

struct query_conn {
    struct query_conn *next;
    struct member_query *query;
    enum { QUERY_CLOSED, QUERY_DIALING, QUERY_AWAITS_ACT_AS, QUERY_OPEN } state;
    bool is_exclusive;
    bool has_replied; /* on this channel, so that a failure may only mean that it is outdated */
    struct addr addr;
    struct peer_dial dial;
    struct channel channel;
    struct ev_io io;
    struct ev_timer timer;
    struct buf act_as, in, out;
    struct member_request *first, *last, *unsent;
    unsigned count;
    usec_t silent_until;
};

struct member_query {
    const struct node *node;
    struct peer_auth *auth;
    struct peer_hello hello;
    pthread_mutex_t lock; /* protects the next two fields */
    enum { THREAD_UNUSED, THREAD_RUNS, THREAD_STOPPED } state;
    struct member_request *posted;
    pthread_t thread;
    struct loop loop;
    struct query_conn *conns;
    unsigned count;
};

static void
request_end(struct member_request *r, err_t e, const char *why)
{
    r->error = e ? err_set(&r->why, e, "%s: %s", r->address, why) : ERR_OK;
    r->done(r->arg);
}

static void
conn_end_first(struct query_conn *c, err_t e, const char *why)
{
    struct member_request *r = c->first;

    c->first = r->next;
    c->count--;
    request_end(r, e, why);
}

/* With ERR_OK, the requests are sent again on a new channel. */
static void
conn_close(struct query_conn *c, err_t e, const char *why)
{
    peer_dial_cancel(&c->dial);
    ev_io_stop(c->query->loop.ev, &c->io);
    channel_close(&c->channel);
    buf_free(&c->in);
    buf_free(&c->out);
    c->state = QUERY_CLOSED;
    c->has_replied = false;
    c->silent_until = e == ERR_TIMEOUT ? c->query->loop.now + SILENT_PERIOD : 0;
    while (e && c->first) {
        conn_end_first(c, e, why);
    }
}

static void
conn_free(struct query_conn *c)
{
    struct query_conn **at = &c->query->conns;

    while (*at != c) {
        at = &(*at)->next;
    }
    *at = c->next;
    c->query->count--;
    conn_close(c, ERR_IO, "this process stops");
    ev_timer_stop(c->query->loop.ev, &c->timer);
    buf_free(&c->act_as);
    free(c);
}

static void
conn_open(struct query_conn *c)
{
    c->state = QUERY_OPEN;
    c->unsent = c->first;
    if (c->first && c->first->channel) {
        ev_io_stop(c->query->loop.ev, &c->io);
        *c->first->channel = c->channel;
        c->channel = channel_of(-1);
        conn_close(c, ERR_OK, NULL);
        conn_end_first(c, ERR_OK, NULL);
    }
}

static void
conn_take_line(struct query_conn *c, struct slice line)
{
    struct member_request *r = c->first;

    if (c->state == QUERY_AWAITS_ACT_AS && slice_is(line, "OK\r\n")) {
        conn_open(c); /* no earlier: a command in the same batch would have all rights */
    } else if (c->state == QUERY_AWAITS_ACT_AS) {
        conn_close(c, ERR_DENIED, "the node knows no tenants");
    } else if (!r || r == c->unsent || r->replies.len > REPLIES_MAX) {
        conn_close(c, ERR_CORRUPT, "malformed reply");
    } else if (!buf_add(&r->replies, line.ptr, line.len)) {
        conn_close(c, ERR_NOMEM, "out of memory");
    } else if ((line.len < 5 || memcmp(line.ptr, "STAT ", 5) != 0) && --r->replies_left == 0) {
        c->has_replied = true;
        conn_end_first(c, ERR_OK, NULL);
    }
}

static void
conn_receive(struct query_conn *c)
{
    char bytes[READ_BYTES];
    ssize_t n = channel_recv(&c->channel, bytes, sizeof bytes);
    size_t at = 0;

    if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR)) {
        conn_close(c, c->has_replied ? ERR_OK : ERR_IO, "the server closed the connection");
    } else if (n > 0 && (c->in.len > READ_BYTES || !buf_add(&c->in, bytes, (size_t)n))) {
        conn_close(c, ERR_CORRUPT, "no room for a line of the reply");
    }
    for (char *end; at < c->in.len && (end = memchr(c->in.ptr + at, '\n', c->in.len - at));) {
        struct slice line = slice_of(c->in.ptr + at, (size_t)(end + 1 - c->in.ptr) - at);

        at += line.len;
        conn_take_line(c, line); /* closing empties c->in */
    }
    if (at < c->in.len) {
        buf_shift(&c->in, at);
    } else {
        buf_free(&c->in);
    }
}

static void
conn_send(struct query_conn *c)
{
    for (struct member_request *r; c->state == QUERY_OPEN && (r = c->unsent); c->unsent = r->next) {
        r->replies.len = r->replies_left = 0;
        for (size_t i = 0; i < r->lines.len; i++) {
            r->replies_left += r->lines.ptr[i] == '\n';
        }
        if (!buf_add(&c->out, r->lines.ptr, r->lines.len)) {
            conn_close(c, ERR_NOMEM, "out of memory");
            return;
        }
    }
    struct iovec rest = { c->out.ptr, c->out.len };
    ssize_t n = c->out.len > 0 ? channel_send(&c->channel, &rest, 1) : 0;
    int flushed = n < 0 && errno != EAGAIN && errno != EINTR ? -1 : channel_flush(&c->channel);

    if (flushed < 0) {
        conn_close(c, c->has_replied ? ERR_OK : ERR_IO, strerror(errno));
        return;
    }
    buf_shift(&c->out, n > 0 ? (size_t)n : 0);
    bool has_work = c->out.len > 0 || flushed == 0 || channel_has_more(&c->channel);

    ev_io_stop(c->query->loop.ev, &c->io);
    ev_io_set(&c->io, c->channel.fd, has_work ? EV_READ | EV_WRITE : EV_READ);
    ev_io_start(c->query->loop.ev, &c->io);
}

static void conn_on_dialed(void *arg, const struct channel *channel,
                           const struct peer_hello *answer, enum link_error fault);

/* Sends, connects and sets the timer, as needed after any event. */
static void
conn_step(struct query_conn *c)
{
    struct member_query *q = c->query;
    usec_t left = c->is_exclusive || q->count > CONNS_KEPT ? 0 : IDLE_TIMEOUT;

    if (c->state > QUERY_DIALING) {
        conn_send(c);
    }
    if (c->state == QUERY_CLOSED && c->first) {
        c->state = QUERY_DIALING;
        c->silent_until = q->loop.now < c->silent_until ? c->silent_until : 0;
        q->hello.worker++; /* spreads the connections over the member's workers */
        if (peer_dial_start(&c->dial, &q->loop, &c->addr, &q->hello, 0, MEMBER_REQUEST_TIMEOUT,
                            conn_on_dialed, c)) {
            conn_close(c, ERR_IO, strerror(c->dial.error));
        }
    }
    if (c->first) {
        left = c->first->began - q->loop.now +
               (c->silent_until != 0 ? SILENT_TIMEOUT : MEMBER_REQUEST_TIMEOUT);
    }
    loop_set_timer(&q->loop, &c->timer, left);
}

static void
conn_on_dialed(void *arg, const struct channel *channel, const struct peer_hello *answer,
               enum link_error fault)
{
    struct query_conn *c = arg;
    int error = c->dial.error != 0 ? c->dial.error : ECONNRESET;

    c->channel = *channel;
    c->silent_until = 0;
    c->state = QUERY_AWAITS_ACT_AS;
    if (fault == PEER_FAULT_TIMEOUT) {
        conn_close(c, ERR_TIMEOUT, "no answer in time");
    } else if (fault != PEER_FAULT_NONE && (answer || fault == PEER_FAULT_MALFORMED)) {
        conn_close(c, ERR_DENIED, "it does not accept this node as a cluster member");
    } else if (fault != PEER_FAULT_NONE) {
        conn_close(c, ERR_IO, c->dial.why ? c->dial.why : strerror(error));
    } else if (c->act_as.len == 0) {
        conn_open(c);
    } else if (!buf_add(&c->out, c->act_as.ptr, c->act_as.len)) {
        conn_close(c, ERR_NOMEM, "out of memory");
    }
    conn_step(c);
}

static void
conn_on_ready(struct ev_loop *ev, struct ev_io *w, int events)
{
    (void)ev;
    (void)events;
    conn_receive(w->data);
    conn_step(w->data);
}

static void
conn_on_timer(struct ev_loop *ev, struct ev_timer *w, int events)
{
    struct query_conn *c = w->data;

    (void)ev;
    (void)events;
    if (!c->first) {
        conn_free(c);
        return;
    }
    if (c->silent_until != 0) { /* the dial continues, and notices when the member is back */
        conn_end_first(c, ERR_TIMEOUT, "no answer in time");
    } else {
        conn_close(c, ERR_TIMEOUT, "no answer in time");
    }
    conn_step(c);
}

/* Finds or adds the connection for a request.  Returns NULL at the limit, or if out of memory. */
static struct query_conn *
conn_get(struct member_query *q, const struct addr *to, const struct member_request *r)
{
    struct query_conn *c;

    for (c = q->conns; c && !r->is_exclusive; c = c->next) {
        if (!c->is_exclusive && memcmp(&c->addr, to, sizeof *to) == 0 &&
            slice_eq(slice_of(c->act_as.ptr, c->act_as.len), r->act_as)) {
            return c->count < REQUESTS_MAX ? c : NULL;
        }
    }
    c = q->count < CONNS_MAX ? malloc(sizeof *c) : NULL;
    if (c) {
        *c = (struct query_conn){ q->conns, q, .is_exclusive = r->is_exclusive, .addr = *to };
    }
    if (!c || !buf_add(&c->act_as, r->act_as.ptr, r->act_as.len)) {
        free(c);
        return NULL;
    }
    c->dial.peer_auth = q->auth;
    c->channel = channel_of(-1);
    ev_init(&c->io, conn_on_ready);
    ev_init(&c->timer, conn_on_timer);
    c->io.data = c->timer.data = q->conns = c;
    q->count++;
    return c;
}

/* False once the channel's key is removed, or cluster_encrypt requires more. */
static bool
channel_is_trusted(const struct member_query *q, struct tls *tls)
{
    return tls ? peer_auth_admits(q->auth, tls) &&
                     (tls_key(tls) == 0 || node_has_key(q->node, tls_key(tls)))
               : peer_auth_sends_plain(q->auth);
}

static void
request_begin(struct member_query *q, struct member_request *r)
{
    struct addr to = { 0 };

    if (q->hello.from == 0 || !sockaddr_parse(r->address, &to)) {
        request_end(r, ERR_INVALID, "not the address of a cluster member");
        return;
    }
    struct query_conn *c = conn_get(q, &to, r);

    if (!c) {
        request_end(r, ERR_INUSE, "too many requests wait for members");
        return;
    }
    r->next = NULL;
    r->began = q->loop.now;
    *(c->first ? &c->last->next : &c->first) = r;
    c->last = c->unsent = r;
    c->count++;
    if (c->state == QUERY_OPEN && !channel_is_trusted(q, c->channel.tls)) {
        conn_close(c, ERR_OK, NULL);
    }
    conn_step(c);
}

static void
query_take_posted(void *arg)
{
    struct member_query *q = arg;

    pthread_mutex_lock(&q->lock);
    struct member_request *next = q->posted;

    q->posted = NULL;
    pthread_mutex_unlock(&q->lock);
    for (struct member_request *r; (r = next) != NULL;) {
        next = r->next;
        request_begin(q, r);
    }
}

static void *
query_main(void *arg)
{
    struct member_query *q = arg;

    thread_begin("mp-query");
    loop_run(&q->loop);
    query_take_posted(q);
    for (struct query_conn *c = q->conns, *next; c; c = next) {
        next = c->next;
        conn_free(c);
    }
    panic_thread_stop();
    return NULL;
}

struct member_query *
member_query_new(const struct node *n, struct peer_auth *auth, struct peer_hello self)
{
    struct member_query *q = malloc(sizeof *q);

    if (q) {
        *q = (struct member_query){ n, auth, self, .lock = PTHREAD_MUTEX_INITIALIZER };
        q->hello.purpose = PEER_TEXT;
        q->loop = (struct loop){ .turn_end = query_take_posted, .arg = q };
    }
    return q;
}

void
member_query_post(struct member_query *q, struct member_request *r)
{
    pthread_mutex_lock(&q->lock);
    if (q->state == THREAD_UNUSED && (q->loop.ev || !loop_init(&q->loop)) &&
        thread_start(&q->thread, query_main, q)) {
        q->state = THREAD_RUNS;
    }
    bool runs = q->state == THREAD_RUNS;

    if (runs) {
        r->next = q->posted;
        q->posted = r;
        loop_wake(&q->loop);
    }
    pthread_mutex_unlock(&q->lock);
    if (!runs) {
        request_end(r, ERR_INUSE, "this process stops, or cannot start a thread");
    }
}

static void
run_on_done(void *ended)
{
    (void)sem_post(ended);
}

void
member_query_run(struct member_query *q, struct member_request *r, size_t count)
{
    sem_t ended;

    (void)sem_init(&ended, 0, 0);
    for (size_t i = 0; i < count; i++) {
        r[i].done = run_on_done;
        r[i].arg = &ended;
        member_query_post(q, &r[i]);
    }
    while (count > 0) {
        count -= sem_wait(&ended) == 0;
    }
    (void)sem_destroy(&ended);
}

void
member_query_stop(struct member_query *q)
{
    if (!q) {
        return;
    }
    pthread_mutex_lock(&q->lock);
    bool runs = q->state == THREAD_RUNS;

    q->state = THREAD_STOPPED;
    pthread_mutex_unlock(&q->lock);
    if (runs) {
        loop_stop(&q->loop);
        pthread_join(q->thread, NULL);
    }
    loop_fini(&q->loop);
}
