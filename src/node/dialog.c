#include "node/dialog.h"
#include "node/pending.h"

static void
input_close(struct dialog *d)
{
    pending_free(d->worker, d->pending);
    d->pending = NULL;
    input_drop(&d->in);
    d->swallow = 0;
    d->work = false;
    d->closing = true;
}

void
dialog_end(struct dialog *d)
{
    input_close(d);
    d->broken = true;
    d->aborted = true;
}

void
dialog_fail(struct dialog *d, enum metric reason)
{
    struct metrics *m = &d->worker->metrics;

    metric_add(m, reason, 1);
    metric_add(m, M_MALLOC_FAILS, 1);
    dialog_end(d);
    /* What was written for the queue but is not in it yet goes with it. */
    d->worker->tx_used = d->worker->tx_queued;
}

void
dialog_starve(struct dialog *d)
{
    struct slice text = d->redis ? SLICE("-OOM out of memory reading request\r\n")
                                 : SLICE("SERVER_ERROR out of memory reading request\r\n");
    struct worker *w = d->worker;

    metric_add(&w->metrics, M_READ_BUF_OOM, 1);
    input_close(d);
    if (WORKER_TX_BYTES - w->tx_used >= text.len) {
        memcpy(w->tx + w->tx_used, text.ptr, text.len);
        w->tx_used += text.len;
        if (!answer_queue(w, &d->out)) {
            dialog_fail(d, M_RESP_BUF_OOM);
        }
    }
}

void
dialog_answered(struct dialog *d)
{
    /* Answers of nothing at its front leave the queue, which may have nothing to send. */
    txq_done(&d->out, &d->worker->txq, 0);
    if (d->lost) {
        dialog_fail(d, M_RESP_BUF_OOM);
    } else if (d->wait == WAIT_ROOM || (d->wait == WAIT_ALL && !d->requests)) {
        d->wait = WAIT_NOTHING;
        d->work = true;
    }
}

void
dialog_pause(struct dialog *d)
{
    if (d->out.holes > d->is_summing) {
        d->wait = WAIT_ROOM;
    } else {
        d->work = true;
    }
}
