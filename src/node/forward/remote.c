#include "node/forward/remote.h"
#include "node/command/execute.h"
#include "node/core/upload.h"
#include "node/forward/admit.h"
#include "node/forward/forward.h"
#include "node/forward/near_track.h"
#include "node/forward/outcomes.h"
#include "node/forward/sent_keys.h"
#include "store/store.h"

#include <assert.h>

void
remote_fail(struct client *d, const struct command *c, enum reply_code why)
{
    struct command room;
    struct reply r;

    forward_error_reply(d->worker, c, why, &r);
    if (settings_is_gateway(d->worker->node->settings)) {
        outcomes_note_failure(d, c, r.code == RPL_MISS);
    }
    if (d->worker->peers && d->worker->peers->has_near) {
        near_track_unsent(d->worker->peers, c);
    }
    if (d->line_reports_error && !c->last && r.code != RPL_MISS) {
        d->line_failed = true;
        return;
    }
    client_reply(d, sent_keys_command(d, c, &room), &r);
}

void
remote_send(struct client *d, const struct command *c, uint16_t target, enum peer_value value,
            struct item *item)
{
    enum reply_code why = RPL_PEER_DOWN;

    if (target != ROUTE_NO_NODE) {
        why = forward_command(d, target, c, value, item);
    } else {
        why = d->worker->observed & WORKER_RECOVERING ? execute_early_reason(d->worker) : why;
        store_drop(d->worker->ctx, item);
    }
    if (why != RPL_NOTHING) {
        remote_fail(d, c, why);
    }
}

void
remote_send_chunked(struct client *d, const struct command *c, uint16_t target, struct item *item)
{
    assert(!client_find_deferred(d, DEFERRED_FORWARD));
    remote_send(d, c, target, PEER_VALUE_PARTS, item);
    (void)admit_waits_for_replies(d);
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

void
remote_command(struct client *d, const struct command *c, uint16_t target)
{
    struct worker *w = d->worker;
    struct reply r = { 0 };
    struct item *item;

    if (!route_is_understood(w, c, target)) {
        remote_fail(d, c, RPL_PEER_IS_OLD);
    } else if (!c->has_value) {
        remote_send(d, c, target, PEER_VALUE_NONE, NULL);
    } else if (!c->value.ptr) {
        execute_bad_chunk(w, c, &r);
        client_reply(d, c, &r);
    } else if (c->value_len <= PEER_INLINE_MAX) {
        remote_send(d, c, target, PEER_VALUE_HERE, NULL);
    } else {
        item = remote_item(w, c);
        if (item) {
            remote_send_chunked(d, c, target, item);
        } else {
            remote_send(d, c, target, PEER_VALUE_REFUSED, NULL);
        }
    }
}

bool
remote_reports_error(const struct worker *w, const struct command *c,
                     const struct worker_mark *mark)
{
    return w->view && c->protocol == PROTO_TEXT && op_has(c->op, CMD_MULTIGET) &&
           (!c->last || mark->parser.text.in_keys) && forward_reports_error(w, c);
}

bool
remote_end_multiget(struct client *d, const struct command *c)
{
    struct command end = { .op = c->op, .protocol = PROTO_TEXT, .last = true };
    struct reply r = { .code = RPL_MISS };

    if (admit_waits_for_replies(d)) {
        d->begun = BEGUN_LINE;
        return false;
    }
    d->begun = BEGUN_NOTHING;
    d->line_reports_error = false;
    r.code =
        d->line_failed ? gateway_inbox_explain(&d->worker->node->inbox, RPL_PEER_DOWN) : RPL_MISS;
    client_reply(d, &end, &r);
    return true;
}
