#include "daemon/peer/tls_handshakes.h"
#include "base/panic.h"
#include "daemon/os/thread.h"
#include "net/mailbox.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

#define READY_MAX   16 /* sockets per loop iteration */
#define BEHIND_TIME USEC_PER_SEC

/* One handshake.  It travels to the thread and back. */
struct handshake {
    struct tls_handshakes *all;
    struct handshake      *next, *prev; /* handshakes in progress */
    struct channel         channel;
    struct ev_timer        deadline;
    usec_t                 timeout, queued_at;
    void                  *conn;
    int                    error;
};

struct tls_handshakes {
    struct loop       loop; /* the thread's */
    struct mailbox    begun, over;
    /* The sockets have an epoll set of their own.  libev removes a socket from its set lazily, when
     * the owner may have closed it already. */
    int               epoll;
    struct ev_io      ready;
    struct handshake *first;
    handshakes_done   done;
    void             *arg;
    pthread_t         id;
    bool              started;
    _Atomic bool      is_behind;
    _Atomic usec_t    patience;
};

/* -- in the thread ----------------------------------------------------------------------------- */

static bool
handshake_watch(struct handshake *k, int operation, uint32_t events)
{
    struct epoll_event event = { .events = events, .data.ptr = k };

    return epoll_ctl(k->all->epoll, operation, k->channel.fd, &event) == 0;
}

static void
handshake_unlink(struct handshake *k)
{
    struct tls_handshakes *s = k->all;

    (void)handshake_watch(k, EPOLL_CTL_DEL, 0);
    ev_timer_stop(s->loop.ev, &k->deadline);
    if (k->next != NULL) {
        k->next->prev = k->prev;
    }
    if (k->prev != NULL) {
        k->prev->next = k->next;
    } else {
        s->first = k->next;
    }
}

static void
handshake_end(struct handshake *k, int error)
{
    bool sent;

    handshake_unlink(k);
    k->error = error;
    sent = mailbox_put(&k->all->over, k);
    assert(sent); /* the mailbox can hold all admitted handshakes */
}

/* Goes on as far as the socket allows. */
static void
handshake_step(struct handshake *k)
{
    int result = tls_handshake(k->channel.tls), error = errno;
    int flushed = result == 0 ? 1 : channel_flush(&k->channel);

    /* The client has closed before its session tickets. It may have sent commands. */
    if (result < 0 && (error == EPIPE || error == ECONNRESET) && tls_is_up(k->channel.tls)) {
        tls_drop_output(k->channel.tls);
        result = flushed = 1;
    }
    if (result == 0 || (result < 0 && error != EAGAIN)) {
        handshake_end(k, result == 0 ? ECONNRESET : error);
    } else if (flushed < 0) {
        handshake_end(k, errno);
    } else if (result == 1 && flushed == 1) {
        handshake_end(k, 0);
    } else if (!handshake_watch(k, EPOLL_CTL_MOD, flushed == 1 ? EPOLLIN : EPOLLOUT)) {
        handshake_end(k, errno);
    }
}

static void
tls_handshakes_on_ready(struct ev_loop *ev, struct ev_io *w, int events)
{
    struct epoll_event ready[READY_MAX];
    int count = epoll_wait(w->fd, ready, READY_MAX, 0);

    (void)ev;
    (void)events;
    for (int i = 0; i < count; i++) {
        handshake_step(ready[i].data.ptr);
    }
}

static void
handshake_on_deadline(struct ev_loop *ev, struct ev_timer *w, int events)
{
    (void)ev;
    (void)events;
    handshake_end(w->data, ETIMEDOUT);
}

static void
tls_handshakes_on_begun(void *arg, void *message)
{
    struct tls_handshakes *s = arg;
    struct handshake *k = message;
    usec_t waited = clock_now() - k->queued_at, patience = atomic_load(&s->patience);

    /* Begun handshakes go first. Their clients may have sent commands, and must not time out. */
    tls_handshakes_on_ready(s->loop.ev, &s->ready, EV_READ);
    atomic_store_explicit(&s->is_behind, waited >= BEHIND_TIME, memory_order_relaxed);
    k->next = s->first;
    if (k->next != NULL) {
        k->next->prev = k;
    }
    s->first = k;
    ev_timer_init(&k->deadline, handshake_on_deadline, (double)k->timeout / (double)USEC_PER_SEC,
                  0.);
    k->deadline.data = k;
    if (k->timeout > 0) {
        ev_timer_start(s->loop.ev, &k->deadline);
    }
    if (patience > 0 && waited >= patience) {
        handshake_end(k, ETIMEDOUT);
    } else if (handshake_watch(k, EPOLL_CTL_ADD, EPOLLIN)) {
        handshake_step(k);
    } else {
        handshake_end(k, errno);
    }
}

static void *
tls_handshakes_main(void *arg)
{
    struct tls_handshakes *s = arg;

    thread_begin("mp-tls");
    ev_io_init(&s->ready, tls_handshakes_on_ready, s->epoll, EV_READ);
    ev_io_start(s->loop.ev, &s->ready);
    loop_run(&s->loop);
    ev_io_stop(s->loop.ev, &s->ready);
    panic_thread_stop();
    return NULL;
}

/* -- in the owner ------------------------------------------------------------------------------ */

static void
handshake_free(struct handshake *k)
{
    channel_close(&k->channel);
    free(k);
}

static void
tls_handshakes_on_over(void *arg, void *message)
{
    struct tls_handshakes *s = arg;
    struct handshake k = *(struct handshake *)message;

    free(message);
    s->done(s->arg, k.conn, &k.channel, k.error);
}

err_t
tls_handshakes_start(struct loop *loop, unsigned max, handshakes_done done, void *arg,
                     struct tls_handshakes **ret)
{
    struct tls_handshakes *s = aligned_alloc(_Alignof(struct tls_handshakes), sizeof *s);
    err_t e;

    if (s == NULL) {
        return ERR_NOMEM;
    }
    *s = (struct tls_handshakes){ .done = done, .arg = arg, .epoll = epoll_create1(EPOLL_CLOEXEC) };
    e = s->epoll >= 0 ? loop_init(&s->loop) : ERR_NOMEM;
    if (!e) {
        e = mailbox_init(&s->begun, &s->loop, max, tls_handshakes_on_begun, s);
    }
    if (!e) {
        e = mailbox_init(&s->over, loop, max, tls_handshakes_on_over, s);
    }
    if (!e) {
        s->started = thread_start(&s->id, tls_handshakes_main, s);
        e = s->started ? ERR_OK : ERR_NOMEM;
    }
    if (e) {
        tls_handshakes_stop(s);
        return e;
    }
    *ret = s;
    return ERR_OK;
}

bool
tls_handshakes_begin(struct tls_handshakes *s, struct channel *channel, usec_t timeout, void *conn)
{
    struct handshake *k = calloc(1, sizeof *k);

    assert(channel->tls != NULL);
    if (k == NULL) {
        channel_close(channel);
        return false;
    }
    *k = (struct handshake){ .all = s, .channel = *channel, .timeout = timeout, .conn = conn };
    k->queued_at = clock_now();
    *channel = channel_of(-1);
    if (!mailbox_put(&s->begun, k)) {
        handshake_free(k);
        return false;
    }
    return true;
}

void
tls_handshakes_set_patience(struct tls_handshakes *s, usec_t time)
{
    atomic_store(&s->patience, time);
}

bool
tls_handshakes_are_behind(const struct tls_handshakes *s)
{
    return atomic_load_explicit(&s->is_behind, memory_order_relaxed);
}

/* Frees undelivered handshakes and the mailbox. */
static void
mailbox_empty(struct mailbox *m)
{
    struct handshake *k;

    while (m->ring != NULL && (k = mailbox_take(m)) != NULL) {
        handshake_free(k);
    }
    mailbox_fini(m);
}

void
tls_handshakes_stop(struct tls_handshakes *s)
{
    if (s == NULL) {
        return;
    }
    if (s->started) {
        loop_stop(&s->loop);
        (void)pthread_join(s->id, NULL);
    }
    while (s->first != NULL) {
        struct handshake *k = s->first;

        handshake_unlink(k);
        handshake_free(k);
    }
    mailbox_empty(&s->begun);
    mailbox_empty(&s->over);
    loop_fini(&s->loop);
    if (s->epoll >= 0) {
        (void)close(s->epoll);
    }
    free(s);
}
