/*
 * session_memory.c - counts the memory that a session holds, and reports whether it is stalled.
 */
#include "node/core/upload.h"
#include "node/forward/forward_pull.h"
#include "node/forward/peer_server.h"
#include "node/session/session_impl.h"

/* Memory is scarce when unsent replies pin more than this part of the cache. */
#define PINNED_PART 16u
#define WAKES_MAX   16u /* at once under overload, where each client will keep what it reads */

/* Updates the gauges and the budget after a buffer's size has changed. */
static void
gauge_follow(struct worker *w, enum metric count, enum metric bytes, uint32_t *counted, size_t size)
{
    uint32_t is = size < UINT32_MAX ? (uint32_t)size : UINT32_MAX;

    metric_add(&w->metrics, count, (int64_t)(is > 0) - (int64_t)(*counted > 0));
    metric_add(&w->metrics, bytes, (int64_t)is - *counted);
    worker_count_buffers(w, BUFFER_CLIENTS, (int64_t)is - *counted);
    *counted = is;
}

/* Counts the replies that other nodes are about to send, after asking for more if there is room. */
static void
session_promise(struct session *s)
{
    struct client *d = &s->client_state;
    uint32_t is;

    if (d->held > 0) {
        forward_pull_next(d);
    }
    is = (uint32_t)client_allowance(d, d->out.reserved - d->held);
    is += d->credit < WORKER_OWES_MAX ? d->credit : WORKER_OWES_MAX;
    worker_count_buffers(d->worker, BUFFER_PROMISED, (int64_t)is - s->promised);
    s->promised = is;
}

void
session_account(struct session *s)
{
    struct client *d = &s->client_state;

    if (s->in_counted != d->in.own.cap) {
        s->rx_since = store_seconds(d->worker->ctx);
        gauge_follow(d->worker, M_READ_BUFS, M_READ_BUF_BYTES, &s->in_counted, d->in.own.cap);
        if (s->has_claim && d->in.rest.len <= SESSION_REQUEST_LONG) {
            s->has_claim = false;
            buffer_budget_yield(&d->worker->node->buffers, s);
        }
    }
    if (s->out_counted != d->out.heap_bytes) {
        gauge_follow(d->worker, M_RESP_BUFS, M_RESP_BUF_BYTES, &s->out_counted, d->out.heap_bytes);
    }
    if ((d->out.reserved | s->promised) != 0) {
        session_promise(s);
    }
}

void
session_memory_poll(struct worker *w)
{
    struct client *client;

    for (unsigned woken = 0; (client = worker_first_blocked(w, BLOCKED_BUFFER)) != NULL; woken++) {
        struct session *s = session_of(client);

        if (session_is_rationed(s) || (w->fair.first && woken == WAKES_MAX)) {
            return;
        }
        if (session_must_wait(s)) {
            s->has_claim = buffer_budget_claim(&w->node->buffers, s);
            if (!s->has_claim) {
                return;
            }
        }
        s->rx_since = store_seconds(w->ctx);
        blocked_end(client);
        blocked_wake(client);
    }
}

uint32_t
session_rx_stalled_for(const struct session *s)
{
    const struct client *d = &s->client_state;
    const struct upload *p = d->serve ? peer_server_slowest_upload(d->serve) : d->pending;

    return p && p->item ? store_seconds(d->worker->ctx) - p->since : 0;
}

uint32_t
session_request_stalled_for(const struct session *s)
{
    const struct client *d = &s->client_state;

    return d->in.rest.len > RECVBUF_GATHER_MAX && session_takes_commands(s)
               ? store_seconds(d->worker->ctx) - s->rx_since
               : 0;
}

uint32_t
session_tx_stalled_for(const struct session *s)
{
    const struct client *d = &s->client_state;
    struct iovec first;

    return s->tx_waits && replyq_iov(&d->out, &d->worker->replyq, &first, 1) > 0
               ? store_seconds(d->worker->ctx) - s->tx_since
               : 0;
}

size_t
session_buffer_bytes(const struct session *s)
{
    return (size_t)s->in_counted + s->out_counted;
}

bool
session_sends_parts(const struct session *s)
{
    return peer_server_unsent(s->client_state.serve) > 0;
}

bool
session_pins_items(const struct session *s)
{
    return replyq_find_pinned(&s->client_state.out) != NULL;
}

bool
session_holds_flash_values(const struct session *s)
{
    const struct client *d = &s->client_state;
    struct iovec first;

    return s->tx_waits && replyq_iov(&d->out, &d->worker->replyq, &first, 1) > 0 &&
           replyq_has_loose(&d->out);
}

void
session_shed_held(struct session *s, uint32_t seconds)
{
    bulkq_shed(s->client_state.bulk, s->client_state.worker->ctx, seconds);
}

bool
session_pins_scarce_memory(const struct session *s)
{
    const struct worker *w = s->client_state.worker;
    const struct settings *set = w->node->settings;
    size_t share = SETTINGS_LIVE(set->store.memory_limit) / PINNED_PART / (size_t)set->net.threads;
    const struct item *item =
        w->replyq.pinned_bytes > share ? replyq_find_pinned(&s->client_state.out) : NULL;

    /* Many readers of one value hold its memory only once. */
    return item && w->replyq.pinned_bytes / value_pins(item) > share;
}
