#include "node/core/reply_writer.h"
#include "proto/binary.h"
#include "proto/meta.h"
#include "proto/resp.h"
#include "proto/text.h"
#include <assert.h>

bool
reply_writer_flush(struct worker *w, struct replyq *q)
{
    assert(w->tx_queued <= w->tx_used && w->tx_used <= WORKER_TX_BYTES);
    if (!replyq_push_borrowed(q, &w->replyq, w->tx + w->tx_queued, w->tx_used - w->tx_queued)) {
        return false;
    }
    w->tx_queued = w->tx_used;
    return true;
}

void
reply_writer_reset(struct worker *w)
{
    w->tx_used = 0;
    w->tx_queued = 0;
}

/* Copies bytes that are valid only during the call. */
static bool
answer_bytes(struct worker *w, struct replyq *q, struct slice bytes)
{
    if (bytes.len == 0) {
        return true;
    }
    if (bytes.len + PROTO_TAIL_MAX <= WORKER_TX_BYTES - w->tx_used) {
        memcpy(w->tx + w->tx_used, bytes.ptr, bytes.len);
        w->tx_used += bytes.len;
        return true;
    }
    if (!reply_writer_flush(w, q)) {
        return false;
    }
    if (bytes.ptr == w->blob.ptr && bytes.len == w->blob.len) {
        return replyq_push_buf(q, &w->replyq, &w->blob);
    }
    return replyq_push_copy(q, &w->replyq, bytes.ptr, bytes.len);
}

/* Tests for text first, which is faster than a switch. */
size_t
reply_writer_head(const struct command *c, const struct reply *r, char *out)
{
    if (c->protocol == PROTO_TEXT) {
        return text_write_head(c, r, out);
    }
    if (c->protocol == PROTO_META) {
        return meta_write_head(c, r, out);
    }
    return c->protocol == PROTO_BINARY ? binary_write_head(c, r, out) : resp_write_head(c, r, out);
}

size_t
reply_writer_tail(const struct command *c, const struct reply *r, char *out)
{
    if (c->protocol == PROTO_TEXT) {
        return text_write_tail(c, r, out);
    }
    if (c->protocol == PROTO_META) {
        return meta_write_tail(c, r, out);
    }
    return c->protocol == PROTO_BINARY ? 0 : resp_write_tail(c, r, out);
}

/* Writes a value and its trailer. */
static bool
answer_value(struct worker *w, struct replyq *q, const struct command *c, const struct reply *r)
{
    if (!r->pinned) {
        if (!answer_bytes(w, q, r->value)) {
            return false;
        }
    } else {
        if (value_is_compressed(r->pinned)) {
            time_slice_look(&w->time_slice);
        }
        if (!reply_writer_flush(w, q)) {
            store_unpin(w->ctx, r->pinned);
            return false;
        }
        if (!replyq_push_item(q, &w->replyq, r->pinned)) {
            return false;
        }
    }
    assert(w->tx_used + PROTO_TAIL_MAX <= WORKER_TX_BYTES);
    w->tx_used += reply_writer_tail(c, r, w->tx + w->tx_used);
    return true;
}

bool
reply_writer_write(struct worker *w, struct replyq *q, const struct command *c,
                   const struct reply *r)
{
    assert(w->tx_used + PROTO_HEAD_MAX + PROTO_TAIL_MAX <= WORKER_TX_BYTES);
    w->tx_used += reply_writer_head(c, r, w->tx + w->tx_used);
    if (r->code == RPL_HIT) {
        return answer_value(w, q, c, r);
    }
    if (r->code == RPL_BLOB) {
        return answer_bytes(w, q, r->value);
    }
    /* Our programs find out by that reply that a server has logins: net/client/connector.c. */
    if (reply_is_error(r->code) && r->code != RPL_TOKEN_FORMAT) {
        w->region_errors += op_has(c->op, CMD_REGION);
        metric_add(&w->metrics, M_SESSION_ERRORS, 1);
    }
    return true;
}
