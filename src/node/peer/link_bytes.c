/*
 * link_bytes.c - parses the bytes that a link receives, and hands out those that it sends.
 */
#include "node/peer/link.h"
#include "node/peer/peers.h"

#include <assert.h>

struct iovec
link_rx_space(struct link *l)
{
    return recvbuf_space(&l->in, l->peers->rx, WORKER_RX_BYTES);
}

static __attribute__((cold, noinline)) void
zones_compare(struct link *l, const struct worker *w)
{
    const char *own = w->node->settings->cluster.zone;
    uint16_t at = view_find(w->view, l->node);

    l->zones_view = w->view->number;
    if (at != VIEW_NO_NODE) {
        const char *other = w->view->node[at].info.zone;

        l->crosses_zones = own[0] != '\0' && other[0] != '\0' && strcmp(own, other) != 0;
    }
}

/* Counts n bytes if the link leads to another zone. */
static inline void
zones_count(struct link *l, enum metric direction, size_t n)
{
    struct worker *w = l->peers->worker;

    if (l->zones_view != w->view->number) {
        zones_compare(l, w);
    }
    if (l->crosses_zones) {
        metric_add(&w->metrics, direction, (int64_t)n);
    }
}

/* A node sends its state unasked, so that does not show that it receives anything. */
static void
link_hear(struct link *l, const struct peer_frame *f, usec_t now)
{
    if (f->type != PEER_VIEW) {
        if (l->first && now - l->moved_at >= LINK_LATE) {
            (void)link_check_stall(l);
            link_note_delay(l, l->moved_at, now);
        }
        l->heard = l->moved_at = now;
        l->news_good = true;
    }
}

/* Handles one received frame.  Returns false on a protocol error. */
static bool
link_frame(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    if (f->type != PEER_PONG) { /* it does not show progress with requests */
        link_hear(l, f, now);
    }
    return l->peers->ops->frame(l, f, body, now);
}

bool
link_rx(struct link *l, size_t n, usec_t now)
{
    enum peer_result got = PEER_OK;
    struct peer_frame f;

    zones_count(l, M_CROSS_ZONE_IN, n);
    network_pause_heard(l->peers, now);
    recvbuf_received(&l->in, l->peers->rx, n);
    while (l->in.rest.len > 0) {
        f.type = 0; /* until the header is complete */
        got = peer_read_frame(l->in.rest, &f);
        if (got != PEER_OK) {
            link_hear(l, &f, now);
            break;
        }
        if (!link_frame(l, &f, slice_of(l->in.rest.ptr + PEER_HEADER, f.body_len), now)) {
            got = PEER_MALFORMED;
            break;
        }
        l->in.rest = slice_from(l->in.rest, PEER_HEADER + f.body_len);
    }
    peers_finish(l->peers); /* a handler may have relayed records */
    return got != PEER_MALFORMED;
}

bool
link_park(struct link *l)
{
    return recvbuf_detach(&l->in, &l->peers->worker->frame_spare);
}

int
link_tx(struct link *l, struct iovec *iov, int max)
{
    const struct store *store = l->peers->worker->node->store;
    int count;

    if (l->state != LINK_UP) {
        return 0;
    }
    l->part_first = l->bulk.begun;
    if (l->part_first) {
        count = bulkq_iov(&l->bulk, store, iov, max);
        if (!bulkq_is_complete(&l->bulk, iov, count)) {
            return count;
        }
        return count + sendq_iov(&l->out, iov + count, max - count);
    }
    count = sendq_iov(&l->out, iov, max);
    return bulkq_append_iov(&l->bulk, store, iov, count, max, l->out.unsent);
}

void
link_tx_done(struct link *l, size_t n)
{
    struct peers *p = l->peers;
    size_t frames;

    zones_count(l, M_CROSS_ZONE_OUT, n);
    if (l->bulk.bytes > 0) { /* no reply comes before the end of a value */
        l->moved_at = l->part_first || n > l->out.unsent ? p->worker->now : l->moved_at;
    }
    if (l->part_first) {
        n -= bulkq_done(&l->bulk, p->worker->ctx, n);
        sendq_done(&l->out, &p->pool, n);
        return;
    }
    frames = n < l->out.unsent ? n : l->out.unsent;
    sendq_done(&l->out, &p->pool, frames);
    n -= frames;
    if (n > 0) {
        n -= bulkq_done(&l->bulk, p->worker->ctx, n);
    }
    assert(n == 0);
}
