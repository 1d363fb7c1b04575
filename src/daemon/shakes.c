#define _GNU_SOURCE /* pthread_setname_np() */
#include "daemon/shakes.h"
#include "base/panic.h"
#include "daemon/thread.h"
#include "net/mailbox.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

/* One handshake.  It travels to the thread and back. */
struct shake {
    struct shakes  *all;
    struct shake   *next, *prev; /* those at work */
    struct channel  channel;
    struct ev_io    io;
    struct ev_timer deadline;
    usec_t          patience;
    void           *who;
    int             error;
};

struct shakes {
    struct loop    loop; /* the thread's */
    struct mailbox begun, over;
    struct shake  *first;
    shakes_done    done;
    void          *arg;
    pthread_t      id;
    bool           started;
};

/* -- in the thread ----------------------------------------------------------------------------- */

static void
shake_unlink(struct shake *k)
{
    struct shakes *s = k->all;

    ev_io_stop(s->loop.ev, &k->io);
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
shake_end(struct shake *k, int error)
{
    bool sent;

    shake_unlink(k);
    k->error = error;
    sent = mailbox_put(&k->all->over, k);
    assert(sent); /* there is room for all that were let in */
}

/* Goes on as far as the socket allows. */
static void
shake_step(struct shake *k)
{
    struct shakes *s = k->all;
    int result = tls_shake(k->channel.tls), error = errno;
    int flushed = result == 0 ? 1 : channel_flush(&k->channel);

    if (result == 0 || (result < 0 && error != EAGAIN)) {
        shake_end(k, result == 0 ? ECONNRESET : error);
    } else if (flushed < 0) {
        shake_end(k, errno);
    } else if (result == 1 && flushed == 1) {
        shake_end(k, 0);
    } else {
        ev_io_stop(s->loop.ev, &k->io);
        ev_io_set(&k->io, k->channel.fd, flushed == 1 ? EV_READ : EV_WRITE);
        ev_io_start(s->loop.ev, &k->io);
    }
}

static void
shake_on_ready(struct ev_loop *ev, struct ev_io *w, int events)
{
    (void)ev;
    (void)events;
    shake_step(w->data);
}

static void
shake_on_deadline(struct ev_loop *ev, struct ev_timer *w, int events)
{
    (void)ev;
    (void)events;
    shake_end(w->data, ETIMEDOUT);
}

static void
shakes_on_begun(void *arg, void *message)
{
    struct shakes *s = arg;
    struct shake *k = message;

    k->next = s->first;
    if (k->next != NULL) {
        k->next->prev = k;
    }
    s->first = k;
    ev_io_init(&k->io, shake_on_ready, k->channel.fd, EV_READ);
    k->io.data = k;
    ev_timer_init(&k->deadline, shake_on_deadline, (double)k->patience / (double)USEC_PER_SEC, 0.);
    k->deadline.data = k;
    if (k->patience > 0) {
        ev_timer_start(s->loop.ev, &k->deadline);
    }
    shake_step(k);
}

static void *
shakes_main(void *arg)
{
    struct shakes *s = arg;

    (void)pthread_setname_np(pthread_self(), "mp-shakes");
    panic_thread_start();
    loop_run(&s->loop);
    panic_thread_stop();
    return NULL;
}

/* -- in the owner ------------------------------------------------------------------------------ */

static void
shake_free(struct shake *k)
{
    channel_close(&k->channel);
    free(k);
}

static void
shakes_on_over(void *arg, void *message)
{
    struct shakes *s = arg;
    struct shake k = *(struct shake *)message;

    free(message);
    s->done(s->arg, k.who, &k.channel, k.error);
}

err_t
shakes_start(struct loop *loop, unsigned max, shakes_done done, void *arg, struct shakes **ret)
{
    struct shakes *s = aligned_alloc(_Alignof(struct shakes), sizeof *s);
    err_t e;

    if (s == NULL) {
        return ERR_NOMEM;
    }
    *s = (struct shakes){ .done = done, .arg = arg };
    e = loop_init(&s->loop);
    if (!e) {
        e = mailbox_init(&s->begun, &s->loop, max, shakes_on_begun, s);
    }
    if (!e) {
        e = mailbox_init(&s->over, loop, max, shakes_on_over, s);
    }
    if (!e) {
        s->started = thread_start(&s->id, shakes_main, s);
        e = s->started ? ERR_OK : ERR_NOMEM;
    }
    if (e) {
        shakes_stop(s);
        return e;
    }
    *ret = s;
    return ERR_OK;
}

bool
shakes_begin(struct shakes *s, struct channel *channel, usec_t patience, void *who)
{
    struct shake *k = calloc(1, sizeof *k);

    assert(channel->tls != NULL);
    if (k == NULL) {
        channel_close(channel);
        return false;
    }
    *k = (struct shake){ .all = s, .channel = *channel, .patience = patience, .who = who };
    *channel = channel_of(-1);
    if (!mailbox_put(&s->begun, k)) {
        shake_free(k);
        return false;
    }
    return true;
}

/* Those that nobody will take. */
static void
mailbox_empty(struct mailbox *m)
{
    struct shake *k;

    while (m->ring != NULL && (k = mailbox_take(m)) != NULL) {
        shake_free(k);
    }
    mailbox_fini(m);
}

void
shakes_stop(struct shakes *s)
{
    if (s == NULL) {
        return;
    }
    if (s->started) {
        loop_stop(&s->loop);
        (void)pthread_join(s->id, NULL);
    }
    while (s->first != NULL) {
        struct shake *k = s->first;

        shake_unlink(k);
        shake_free(k);
    }
    mailbox_empty(&s->begun);
    mailbox_empty(&s->over);
    loop_fini(&s->loop);
    free(s);
}
