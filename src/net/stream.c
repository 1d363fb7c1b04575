#define _GNU_SOURCE /* struct tcp_info in musl */
#include "net/stream.h"
#include "net/listener.h"
#include "net/stream_batch.h"
#include "net/stream_impl.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define STREAM_SPANS     64 /* iovecs per send */
#define STREAM_SENDS_MAX 16 /* per loop iteration, so that a huge value cannot starve others */
/* Bytes per loop iteration: about 0.2 ms of copying or encryption. */
#define STREAM_BYTES_MAX     (576u << 10)
#define STREAM_TLS_BYTES_MAX (192u << 10)

static struct channel
stream_channel(const struct stream *s)
{
    return (struct channel){ .fd = s->io.fd, .tls = s->tls };
}

static struct loop_keeper *
stream_keeper(const struct stream *s)
{
    return &s->loop->keepers[(unsigned)s->io.fd % LOOP_KEEPERS];
}

static void
stream_keep_buffers(const struct stream *s)
{
    struct loop_keeper *k = stream_keeper(s);

    if (k->tls != NULL && k->tls != s->tls && s->loop->now - k->read_at >= USEC_PER_SEC) {
        tls_keep_buffers(k->tls, false);
        k->tls = NULL;
    }
    if (k->tls == NULL) {
        k->tls = s->tls;
        tls_keep_buffers(k->tls, true);
    }
    k->read_at = k->tls == s->tls ? s->loop->now : k->read_at;
}

static void
stream_close(struct stream *s, enum stream_end why)
{
    struct tls *tls = s->tls;

    if (s->loop->batch != NULL) {
        stream_batch_remove(s->loop->batch, s);
    }
    loop_cancel(&s->job);
    ev_io_stop(s->loop->ev, &s->io);
    if (tls != NULL) {
        tls_close(tls);
        if (stream_keeper(s)->tls == tls) {
            stream_keeper(s)->tls = NULL;
        }
    }
    (void)close(s->io.fd);
    s->io.fd = -1;
    s->ops->closed(s->arg, why); /* may call tls_error() */
    tls_free(tls);
}

/* Sets the watched events, if they have changed. */
static void
stream_watch(struct stream *s, int events)
{
    if ((s->io.events & (EV_READ | EV_WRITE)) == events && (ev_is_active(&s->io) || events == 0)) {
        return;
    }
    ev_io_stop(s->loop->ev, &s->io);
    ev_io_set(&s->io, s->io.fd, events);
    if (events != 0) {
        ev_io_start(s->loop->ev, &s->io);
    }
}

enum stream_flushed { STREAM_EMPTY, STREAM_LEFT, STREAM_BROKEN };

/* Notes errno.  Returns true if the stream goes on all the same. */
static bool
stream_survives(struct stream *s)
{
    s->error = (int16_t)errno;
    return (errno == EPIPE || errno == ECONNRESET) && s->ops->survives_reset != NULL &&
           s->ops->survives_reset(s->arg);
}

/* Classifies errno after a failed send. */
static enum stream_flushed
stream_refused(struct stream *s)
{
    if (errno == EAGAIN || errno == EWOULDBLOCK || errno == ENOBUFS) {
        return STREAM_LEFT;
    }
    if (!stream_survives(s)) {
        return STREAM_BROKEN;
    }
    if (s->tls != NULL) {
        tls_drop_output(s->tls);
    }
    return STREAM_EMPTY;
}

size_t
stream_trim_spans(struct iovec *iov, int *count, size_t max)
{
    size_t total = 0;

    for (int i = 0; i < *count; i++) {
        if (iov[i].iov_len >= max - total) {
            iov[i].iov_len = max - total;
            *count = i + 1;
        }
        total += iov[i].iov_len;
    }
    return total;
}

/* Sends until the output is empty, the socket is full, or the iteration's budget is used up. */
static enum stream_flushed
stream_send(struct stream *s)
{
    struct channel c = stream_channel(s);
    size_t budget = s->tls != NULL ? STREAM_TLS_BYTES_MAX : STREAM_BYTES_MAX;

    for (int round = 0; round < STREAM_SENDS_MAX && budget > 0; round++) {
        struct iovec iov[STREAM_SPANS];
        int count = s->ops->tx(s->arg, iov, STREAM_SPANS);
        size_t total;
        ssize_t n;

        if (count == 0) {
            int gone = channel_flush(&c);

            return gone < 0 ? stream_refused(s) : gone > 0 ? STREAM_EMPTY : STREAM_LEFT;
        }
        total = stream_trim_spans(iov, &count, budget);
        n = channel_send(&c, iov, count);
        if (n < 0) {
            if (errno == EINTR) {
                continue;
            }
            return stream_refused(s);
        }
        s->ops->tx_done(s->arg, (size_t)n);
        if ((size_t)n < total) {
            return STREAM_LEFT;
        }
        total *= round > 0 ? 2 : 1; /* bytes that come in portions are being decompressed */
        budget -= total < budget ? total : budget;
    }
    return STREAM_LEFT;
}

/* The same, and lets the kernel take the rest if the owner needs its memory back. */
static enum stream_flushed
stream_flush(struct stream *s)
{
    enum stream_flushed flushed = stream_send(s);

    if (flushed == STREAM_LEFT && !s->spilling && s->ops->must_spill != NULL &&
        s->ops->must_spill(s->arg)) {
        s->spilling = true;
        stream_limit_unsent(s, INT_MAX);
        flushed = stream_send(s);
    }
    if (flushed == STREAM_EMPTY && s->spilling) {
        s->spilling = false;
        stream_limit_unsent(s, LISTENER_UNSENT_MAX);
        /* Further commands wait until the peer has caught up, or they would fill the buffer. */
        return s->ops->has_work(s->arg) ? STREAM_LEFT : STREAM_EMPTY;
    }
    return flushed;
}

/* True if the stream must read without waiting for EV_READ. */
static bool
stream_must_read(const struct stream *s)
{
    struct channel c = stream_channel(s);

    return !s->eof && (s->draining || s->has_input || channel_has_more(&c));
}

/* After a flush: decides which events to wait for. */
static void
stream_settle(struct stream *s, enum stream_flushed flushed)
{
    if (flushed == STREAM_BROKEN) {
        stream_close(s, STREAM_RESET);
        return;
    }
    if (flushed == STREAM_EMPTY && s->ops->is_over(s->arg)) {
        struct channel c = stream_channel(s);

        if (channel_is_sent(&c)) {
            stream_close(s, STREAM_DONE);
            return;
        }
        flushed = STREAM_LEFT;
    }
    if (!s->ops->park(s->arg)) {
        stream_close(s, STREAM_NOMEM);
        return;
    }
    if (flushed == STREAM_LEFT) {
        loop_cancel(&s->job);
        stream_watch(s, EV_WRITE | (!s->eof && s->ops->wants_more(s->arg) ? EV_READ : 0));
        return;
    }
    if (s->ops->has_work(s->arg) || stream_must_read(s)) {
        /* Leave the watcher unchanged: this takes only an iteration or two. */
        loop_defer(s->loop, &s->job);
        return;
    }
    stream_watch(s, s->eof ? 0 : EV_READ);
}

void
stream_turn_end(struct stream *s)
{
    if (s->loop->batch == NULL || !stream_batch_add_sender(s->loop->batch, s)) {
        stream_settle(s, stream_flush(s));
    } else if (!s->ops->park(s->arg)) {
        stream_close(s, STREAM_NOMEM);
    }
}

void
stream_turn_sent(struct stream *s, ssize_t result)
{
    if (result < 0 && result != -EINTR) {
        errno = (int)-result;
        if (stream_refused(s) == STREAM_BROKEN) {
            stream_close(s, STREAM_RESET);
            return;
        }
    }
    stream_settle(s, stream_flush(s));
}

/* Reads more of a large value straight into its pieces, and then its end.  Returns false if
 * nothing was read.  The next plain read reports any error. */
static __attribute__((noinline)) bool
stream_read_value(struct stream *s)
{
    struct iovec iov[STREAM_SPANS];
    struct msghdr msg = { .msg_iov = iov };
    size_t total = 0;
    ssize_t n;

    if (s->ops->rx_spans == NULL || s->tls != NULL || s->has_input) {
        return false;
    }
    while ((msg.msg_iovlen = (size_t)s->ops->rx_spans(s->arg, iov, STREAM_SPANS)) > 0) {
        s->is_in_value = true;
        if (total >= STREAM_BYTES_MAX || (n = recvmsg(s->io.fd, &msg, 0)) <= 0) {
            return total > 0;
        }
        s->ops->rx(s->arg, (size_t)n, s->loop->now);
        total += (size_t)n;
    }
    s->is_in_value = false;
    if (total > 0 && s->ops->wants_more(s->arg)) {
        struct iovec space = s->ops->rx_space(s->arg);

        if (space.iov_len > 0 && (n = recv(s->io.fd, space.iov_base, space.iov_len, 0)) > 0) {
            s->ops->rx(s->arg, (size_t)n, s->loop->now);
        }
    }
    return total > 0;
}

/* Reads once.  False if there was no input or the stream is closed; the caller must return. */
static bool
stream_read(struct stream *s)
{
    if (s->is_in_value && stream_read_value(s)) {
        return true;
    }
    struct iovec space = s->ops->rx_space(s->arg);
    struct channel c = stream_channel(s);
    ssize_t n;

    if (space.iov_len == 0) {
        if (s->ops->is_over(s->arg)) {
            stream_close(s, STREAM_NOMEM);
        } else if ((s->io.events & EV_WRITE) != 0) {
            stream_turn_end(s); /* input is paused; keep sending */
        } else {
            /* stream_push() restarts the watcher. */
            stream_watch(s, 0);
        }
        return false;
    }
    if (s->tls != NULL) {
        stream_keep_buffers(s);
    }
    n = s->has_input ? stream_batch_take(s->loop->batch, s, space)
                     : channel_recv(&c, space.iov_base, space.iov_len);
    if (n > 0) {
        s->ops->rx(s->arg, (size_t)n, s->loop->now);
        if ((size_t)n == space.iov_len) {
            (void)stream_read_value(s);
        }
        return true;
    }
    if (n < 0 && errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR) {
        if (!stream_survives(s)) {
            stream_close(s, STREAM_RESET);
            return false;
        }
    } else if (n < 0 && !s->draining) {
        stream_turn_end(s); /* releases the buffer from rx_space() */
        return false;
    }
    s->eof = true;
    s->ops->rx_end(s->arg);
    return true;
}

bool
stream_is_shaking(const struct stream *s)
{
    return s->tls != NULL && !tls_is_up(s->tls);
}

/* Continues the handshake.  False if unfinished or the stream is closed; the caller must return. */
static bool
stream_handshake(struct stream *s)
{
    int result = tls_handshake(s->tls);

    if (result == 1) {
        if (s->ops->shaken != NULL) {
            s->ops->shaken(s->arg);
        }
        return true;
    }
    if (result == 0 || errno != EAGAIN) {
        s->error = (int16_t)(result == 0 ? ECONNRESET : errno);
        stream_close(s, STREAM_RESET);
    } else if (s->draining) {
        stream_close(s, STREAM_DONE);
    } else if (!s->ops->park(s->arg)) {
        stream_close(s, STREAM_NOMEM);
    } else {
        stream_watch(s, EV_READ | (tls_flush(s->tls) == 0 ? EV_WRITE : 0));
    }
    return false;
}

void
stream_turn(struct stream *s, int events)
{
    if (stream_is_shaking(s) && !stream_handshake(s)) {
        return;
    }
    if (s->ops->has_work(s->arg)) {
        loop_cancel(&s->job);
        if ((s->io.events & EV_WRITE) != 0) {
            /* Flush first: pending replies would block resume(). */
            enum stream_flushed flushed = stream_flush(s);

            if (flushed == STREAM_LEFT && (events & EV_READ) != 0 && !s->eof &&
                s->ops->wants_more(s->arg)) {
                if (stream_read(s)) { /* the peer may read only when it has written all */
                    stream_turn_end(s);
                }
                return;
            }
            if (flushed != STREAM_EMPTY) {
                stream_settle(s, flushed);
                return;
            }
        }
        s->ops->resume(s->arg, s->loop->now);
    } else if ((events & EV_READ) != 0 && !s->eof && !stream_read(s)) {
        return;
    }
    stream_turn_end(s);
}

static void
stream_on_event(struct ev_loop *ev, struct ev_io *w, int events)
{
    struct stream *s = w->data;
    struct loop *loop = s->loop;

    (void)ev;
    if (s->job.prev != NULL) {
        return; /* it has yielded, and runs after the others */
    }
    if (loop->batch == NULL) {
        stream_turn(s, events);
    } else if (events != EV_READ || !stream_batch_add_reader(loop->batch, s)) {
        stream_turn(s, events);
        stream_batch_flush(loop); /* its owner may have pushed other streams */
    }
}

static void
stream_on_job(struct loop_job *job)
{
    struct stream *s = (struct stream *)((char *)job - offsetof(struct stream, job));

    stream_turn(s, stream_must_read(s) ? EV_READ : 0);
}

void
stream_start(struct stream *s, struct loop *loop, struct channel channel,
             const struct stream_ops *ops, void *arg)
{
    assert(channel.fd >= 0 && s->loop == NULL);
    s->tls = channel.tls;
    s->loop = loop;
    s->ops = ops;
    s->arg = arg;
    s->job.run = stream_on_job;
    ev_io_init(&s->io, stream_on_event, channel.fd, EV_READ);
    s->io.data = s;
    ev_io_start(loop->ev, &s->io);
    if ((s->tls != NULL && tls_begins(s->tls)) || channel_has_more(&channel)) {
        /* This side starts the handshake, or an earlier handshake left buffered input. */
        loop_defer(loop, &s->job);
    }
}

void
stream_push(struct stream *s)
{
    if ((s->io.events & EV_WRITE) != 0 && !stream_is_shaking(s) && !s->ops->is_over(s->arg)) {
        /* The socket is full, so new output waits.  park() must still release borrowed buffers. */
        stream_settle(s, STREAM_LEFT);
        return;
    }
    stream_turn(s, 0);
}

void
stream_drain(struct stream *s)
{
    s->draining = true;
    if ((s->io.events & EV_WRITE) == 0 || stream_is_shaking(s)) {
        stream_turn(s, EV_READ);
    }
}

void
stream_fail(struct stream *s, int error)
{
    s->error = (int16_t)error;
    stream_close(s, STREAM_RESET);
}

void
stream_kill(struct stream *s)
{
    stream_close(s, STREAM_KILLED);
}

void
stream_abort(struct stream *s)
{
    struct linger now = { .l_onoff = 1, .l_linger = 0 };

    (void)setsockopt(s->io.fd, SOL_SOCKET, SO_LINGER, &now, sizeof now);
    if (s->tls != NULL) {
        tls_abort(s->tls);
    }
    stream_close(s, STREAM_KILLED);
}

usec_t
stream_stalled_for(const struct stream *s)
{
    struct tcp_info info = { 0 };
    socklen_t len = sizeof info;

    if (getsockopt(s->io.fd, IPPROTO_TCP, TCP_INFO, &info, &len) < 0) {
        return INT64_MAX;
    }
    return info.tcpi_last_data_sent * USEC_PER_MSEC;
}

bool
stream_is_losing(const struct stream *s, usec_t within)
{
    struct tcp_info info = { 0 };
    socklen_t len = sizeof info;

    (void)getsockopt(s->io.fd, IPPROTO_TCP, TCP_INFO, &info, &len);
    return info.tcpi_ca_state >= TCP_CA_CWR && info.tcpi_last_ack_recv * USEC_PER_MSEC < within;
}

void
stream_limit_unsent(struct stream *s, int bytes)
{
    (void)setsockopt(s->io.fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof bytes);
}
