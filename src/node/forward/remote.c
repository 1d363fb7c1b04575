#include "node/forward/remote.h"
#include "node/command/execute.h"
#include "node/core/route.h"
#include "node/core/upload.h"
#include "node/forward/forward.h"
#include "node/peer/peers.h"
#include "settings/write_level.h"
#include "store/store.h"

#include <assert.h>

#define RING_NEW_TIME USEC_PER_SEC /* that a ring barrier normally takes at most */

bool
remote_must_wait(struct client *d)
{
    if (d->worker->peers) {
        forward_batch_end(d->worker);
    }
    if (!d->requests) {
        return false;
    }
    blocked_begin(d, BLOCKED_REPLIES);
    return true;
}

/* Waits if a command on the same key may be outstanding, and one of the two writes. */
static bool
key_must_wait(struct client *d, const struct command *c)
{
    bool reads = c->op == OP_GET || c->op == OP_GETS;
    bool follows_write = d->keys_written >> c->hash % 32 & 1;
    bool follows_read = d->keys_read >> c->hash % 16 & 1;

    if ((follows_write || (follows_read && !reads)) && remote_must_wait(d)) {
        return true;
    }
    if (!d->requests) {
        d->keys_read = 0;
        d->keys_written = 0;
    }
    d->keys_read |= (uint16_t)((unsigned)reads << c->hash % 16);
    d->keys_written |= (uint32_t)!reads << c->hash % 32;
    return false;
}

bool
remote_wait_for_ring(struct client *d, const struct command *c)
{
    const struct worker *w = d->worker;
    unsigned ring = w->view->ring_number & CLIENT_RING_NUMBER;

    if (d->ring != (ring | CLIENT_RING_NEW) && remote_must_wait(d)) {
        return true;
    }
    bool is_new = w->peers && w->now - w->peers->ring_since < RING_NEW_TIME;
    d->ring = (uint16_t)(ring | (is_new ? CLIENT_RING_NEW : 0));
    return is_new && route_has_key(c) && route_command(w, c) != ROUTE_HERE && key_must_wait(d, c);
}

/* True if the link has a long backlog that is worth waiting for. At level one, only a burst is: a
 * replica that lags would set the pace of its primary. */
static bool
link_is_busy(const struct link *l, const struct worker *w)
{
    if (!l || l->state != LINK_UP || w->now - l->heard >= LINK_SILENCE || !link_is_slow(l)) {
        return false;
    }
    return !l->oldest || w->now - l->oldest->sent_at < LINK_SILENCE ||
           !write_level_uses_one(w->node->settings);
}

bool
remote_wait_for_links(struct client *d, const struct command *c)
{
    const struct worker *w = d->worker;
    uint16_t node[VIEW_REPLICAS_MAX];
    unsigned count = 1;

    if (!w->view || !w->peers || !route_has_key(c)) {
        return false;
    }
    node[0] = route_command(w, c);
    if (node[0] == ROUTE_HERE) {
        count = view_replicas(w->view, c->key, c->hash, node);
    }
    for (unsigned i = 0; i < count; i++) {
        if (link_is_busy(peers_at(w->peers, node[i]), w)) {
            peers_hold(w->peers, d);
            return true;
        }
    }
    return false;
}

void
remote_fail(struct client *d, const struct command *c, enum reply_code why)
{
    struct reply r;

    forward_error_reply(d->worker, c, why, &r);
    if (d->line_loud && !c->last && r.code != RPL_MISS) {
        d->line_failed = true;
        return;
    }
    client_reply(d, c, &r);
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
