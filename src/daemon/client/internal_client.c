#include "daemon/client/internal_client.h"
#include "base/clock.h"
#include "daemon/client/client_conns.h"
#include "daemon/client/worker_threads.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* Only the main thread may post to the workers' mailboxes. */
static void
internal_client_on_wake(struct ev_loop *ev, struct ev_async *w, int events)
{
    struct internal_client *i = w->data;
    struct client_conn *c[INTERNAL_CLIENT_WAITING_MAX];
    unsigned count;

    (void)ev;
    (void)events;
    pthread_mutex_lock(&i->lock);
    count = i->count;
    memcpy(c, i->waiting, count * sizeof c[0]);
    i->count = 0;
    pthread_mutex_unlock(&i->lock);
    for (unsigned n = 0; n < count; n++) {
        if (!worker_threads_assign(i->workers, &c[n])) {
            client_free(i->node, c[n]);
        }
    }
}

void
internal_client_open(struct internal_client *i, struct node *n, struct loop *loop,
                     struct worker_threads *workers)
{
    *i = (struct internal_client){ .node = n, .loop = loop, .workers = workers, .open = true };
    pthread_mutex_init(&i->lock, NULL);
    ev_async_init(&i->wake, internal_client_on_wake);
    i->wake.data = i;
    ev_async_start(loop->ev, &i->wake);
}

void
internal_client_close(struct internal_client *i)
{
    if (!i->open) {
        return;
    }
    pthread_mutex_lock(&i->lock);
    i->open = false;
    for (; i->count > 0; i->count--) {
        client_free(i->node, i->waiting[i->count - 1]);
    }
    pthread_mutex_unlock(&i->lock);
    ev_async_stop(i->loop->ev, &i->wake);
}

/* Returns false if the queue is full or closed. */
static bool
internal_client_queue(struct internal_client *i, struct client_conn *c)
{
    bool fits;

    pthread_mutex_lock(&i->lock);
    fits = i->open && i->count < INTERNAL_CLIENT_WAITING_MAX;
    if (fits) {
        i->waiting[i->count++] = c;
        ev_async_send(i->loop->ev, &i->wake);
    }
    pthread_mutex_unlock(&i->lock);
    return fits;
}

err_t
internal_client_connect(struct internal_client *i, const struct conn_addr *guest, int *ret,
                        struct err_detail *d)
{
    static const struct conn_addr here = { .kind = CONN_UNIX, .path = "(this process)" };
    struct channel channel;
    struct client_conn *c;
    int end[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, end) < 0) {
        return err_set(d, ERR_IO, "socketpair(): %s", strerror(errno));
    }
    if (fcntl(end[1], F_SETFL, O_NONBLOCK) < 0) {
        (void)close(end[0]);
        (void)close(end[1]);
        return err_set(d, ERR_IO, "fcntl(): %s", strerror(errno));
    }
    channel = channel_of(end[1]);
    c = client_new(i->node, &channel, guest != NULL ? SESSION_TEXT : SESSION_TRUSTED,
                   guest != NULL ? guest : &here, &here, clock_now());
    if (c == NULL) {
        (void)close(end[0]);
        (void)close(end[1]);
        return err_set(d, ERR_NOMEM, "out of memory");
    }
    client_hide(c);
    if (!internal_client_queue(i, c)) {
        client_free(i->node, c);
        (void)close(end[0]);
        return err_set(d, ERR_INUSE, "the node is busy, or ends");
    }
    *ret = end[0];
    return ERR_OK;
}
