#include "node/core/client.h"
#include "node/core/conn_table.h"
#include "node/core/upload.h"

static void
input_close(struct client *d)
{
    upload_free(d->worker, d->pending);
    d->pending = NULL;
    recvbuf_clear(&d->in);
    d->discard = 0;
    d->work = false;
    d->closing = true;
}

void
client_abort(struct client *d)
{
    input_close(d);
    d->broken = true;
    d->aborted = true;
}

void
client_fail(struct client *d, enum metric reason)
{
    struct metrics *m = &d->worker->metrics;

    metric_add(m, reason, 1);
    metric_add(m, M_MALLOC_FAILS, 1);
    client_abort(d);
    /* Also drop the bytes that are written but not queued. */
    d->worker->tx_used = d->worker->tx_queued;
}

void
client_out_of_memory(struct client *d)
{
    struct slice text = d->redis ? SLICE("-OOM out of memory reading request\r\n")
                                 : SLICE("SERVER_ERROR out of memory reading request\r\n");
    struct worker *w = d->worker;

    metric_add(&w->metrics, M_READ_BUF_OOM, 1);
    input_close(d);
    if (WORKER_TX_BYTES - w->tx_used >= text.len) {
        memcpy(w->tx + w->tx_used, text.ptr, text.len);
        w->tx_used += text.len;
        if (!reply_writer_flush(w, &d->out)) {
            client_fail(d, M_RESP_BUF_OOM);
        }
    }
}

void
client_peer_replied(struct client *d)
{
    /* Remove empty replies from the front, since no send may follow. */
    replyq_sent(&d->out, &d->worker->replyq, 0);
    if (d->lost) {
        client_fail(d, M_RESP_BUF_OOM);
    } else if (d->blocked == BLOCKED_ROOM ||
               (d->blocked == BLOCKED_REPLIES && !client_find_deferred(d, DEFERRED_FORWARD))) {
        blocked_end(d);
    }
}

void
client_pause(struct client *d)
{
    if (client_awaits_event(d)) {
        blocked_begin(d, BLOCKED_ROOM);
    } else {
        d->work = true;
    }
}

const struct conn_addr *
client_address(const struct client *d)
{
    return d->row ? &d->row->peer : NULL;
}

bool
client_tune(const struct client *d, const char *name, const char *text)
{
    return node_config_tune(d->worker->node, client_address(d), name, text);
}
