#include "node/forward/remote.h"
#include "node/command/execute.h"
#include "node/core/route.h"
#include "node/core/upload.h"
#include "node/forward/forward.h"
#include "store/store.h"

#include <assert.h>

bool
remote_must_wait(struct client *d)
{
    if (d->worker->peers) {
        forward_batch_end(d->worker);
    }
    if (!d->requests) {
        return false;
    }
    d->wait = CLIENT_WAIT_REPLIES;
    return true;
}

bool
remote_wait_for_ring(struct client *d)
{
    if (remote_must_wait(d)) {
        return true;
    }
    d->ring = d->worker->view->ring_number;
    return false;
}

void
remote_send(struct client *d, const struct command *c, uint16_t target, enum peer_value value,
            struct item *item)
{
    enum reply_code why = RPL_PEER_DOWN;
    struct reply r;

    if (target != ROUTE_NO_NODE) {
        why = forward_command(d, target, c, value, item);
    } else {
        why = d->worker->observed & WORKER_RECOVERING ? execute_early_reason(d->worker) : why;
        store_drop(d->worker->ctx, item);
    }
    if (why == RPL_NOTHING) {
        return;
    }
    forward_error_reply(d->worker, c, why, &r);
    if (d->line_loud && !c->last && r.code != RPL_MISS) {
        d->line_failed = true;
        return;
    }
    client_reply(d, c, &r);
}

void
remote_send_chunked(struct client *d, const struct command *c, uint16_t target, struct item *item)
{
    assert(!d->requests);
    remote_send(d, c, target, PEER_VALUE_PARTS, item);
    (void)remote_must_wait(d);
}

/* Copies c->value into a private item. Returns NULL if it cannot be allocated. */
static struct item *
remote_item(struct worker *w, const struct command *c)
{
    struct item *item = execute_hold(w, c);
    struct slice value = c->value;
    struct value_cursor v;

    if (!item) {
        return NULL;
    }
    value_cursor_init(&v, w->node->store, item);
    if (!upload_write(w, &v, &value)) {
        store_drop(w->ctx, item);
        return NULL;
    }
    return item;
}

bool
remote_command(struct client *d, const struct command *c, uint16_t target)
{
    struct worker *w = d->worker;
    struct reply r = { 0 };
    struct item *item;

    if (!c->has_value) {
        remote_send(d, c, target, PEER_VALUE_NONE, NULL);
    } else if (!c->value.ptr) {
        execute_bad_chunk(w, c, &r);
        client_reply(d, c, &r);
    } else if (c->value_len <= PEER_INLINE_MAX) {
        remote_send(d, c, target, PEER_VALUE_HERE, NULL);
    } else if (remote_must_wait(d)) {
        return false;
    } else {
        item = remote_item(w, c);
        if (item) {
            remote_send_chunked(d, c, target, item);
        } else {
            remote_send(d, c, target, PEER_VALUE_REFUSED, NULL);
        }
    }
    return true;
}

bool
remote_flush(struct client *d, const struct command *c)
{
    struct reply r = { .code = RPL_OK };

    if (d->begun != BEGUN_FLUSH) {
        if (remote_must_wait(d)) {
            return false;
        }
        execute_keyless(d, c, &r);
        if (r.code != RPL_OK) {
            client_reply(d, c, &r);
            return true;
        }
        if (forward_flush(d, c) > 0) {
            d->begun = BEGUN_FLUSH;
            d->wait = CLIENT_WAIT_REPLIES;
            return false;
        }
    }
    d->begun = BEGUN_NOTHING;
    r.code = d->flush_failed ? RPL_FLUSH_INCOMPLETE : RPL_OK;
    client_reply(d, c, &r);
    return true;
}

bool
remote_reports_error(const struct worker *w, const struct command *c,
                     const struct worker_mark *mark)
{
    return w->view && c->protocol == PROTO_TEXT && c->op >= OP_GET && c->op <= OP_GATS &&
           (!c->last || mark->parser.text.in_keys) && forward_reports_error(w, c);
}

bool
remote_end_multiget(struct client *d, const struct command *c)
{
    struct command end = { .op = c->op, .protocol = PROTO_TEXT, .last = true };
    struct reply r = { .code = RPL_MISS };

    if (remote_must_wait(d)) {
        d->begun = BEGUN_LINE;
        return false;
    }
    d->begun = BEGUN_NOTHING;
    d->line_loud = false;
    r.code = d->line_failed ? RPL_PEER_DOWN : RPL_MISS;
    client_reply(d, &end, &r);
    return true;
}
