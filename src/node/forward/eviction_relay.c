#include "node/forward/eviction_relay.h"
#include "encoding/uri.h"
#include "node/core/reply_writer.h"
#include "node/core/tenant.h"
#include "node/peer/link_ping.h"

#include <assert.h>
#include <stdio.h>

#define POLL_EVERY    (50 * USEC_PER_MSEC)
#define POLL_LINGER   USEC_PER_SEC /* the pings after the last watcher end those of the nodes */
#define REFUSAL_EVERY (10 * USEC_PER_SEC) /* it is repeated for watchers that come later */

/* -- a node ------------------------------------------------------------------------------------ */

/* Moves whole lines to out. Returns their length. */
static size_t
lines_move(struct watcher *watcher, char *out, size_t room)
{
    struct iovec span[2];
    int count = watcher_iov(watcher, span, 2);
    size_t len = 0;

    for (int i = 0; i < count; i++) {
        size_t n = span[i].iov_len < room - len ? span[i].iov_len : room - len;

        memcpy(out + len, span[i].iov_base, n);
        len += n;
    }
    while (len > 0 && out[len - 1] != '\n') {
        len--;
    }
    watcher_done(watcher, len);
    return len;
}

/* Starts the watcher if there is none. Returns the reason if that fails, else NULL. */
static const char *
watcher_ensure(const struct client *d, struct gateway_server *s)
{
    const struct worker *w = d->worker;
    enum watch_added added = WATCH_ADDED;

    if (!w->node->settings->admin.watch_enabled) {
        return "disabled";
    }
    if (d->key_tenant && !s->watching) {
        s->watching =
            tenant_new(w->node, SLICE(""), slice_of(d->key_tenant, strlen(d->key_tenant)));
    }
    if (d->key_tenant && !s->watching) {
        return "no_memory";
    }
    if (!s->evictions) {
        added = watches_add(w->node->watches, WATCH_PRIMARY_EVICTIONS, w->index, s->watching,
                            &s->evictions);
    }
    return added == WATCH_ADDED ? NULL : added == WATCH_TOO_MANY ? "too_many" : "no_memory";
}

/* Writes the line that says why this node sends no evictions. Returns its length. */
static size_t
refusal_write(const struct worker *w, const char *reason, char *out)
{
    char name[CLUSTER_NAME_MAX], text[URI_TEXT_MAX(CLUSTER_NAME_MAX) + 1];
    usec_t wall = store_wall(w->node->store, w->now);

    static_assert(sizeof text + 100 <= EVICTION_RELAY_LINE, "the line fits");
    (void)cluster_member_name(&w->view->node[w->view->self].info, name);
    text[uri_encode(slice_of(name, strlen(name)), text)] = '\0';
    return (size_t)snprintf(
        out, EVICTION_RELAY_LINE, "ts=%lld.%d gid=0 type=watch_refused name=%s reason=%s\n",
        (long long)(wall / USEC_PER_SEC), (int)(wall % USEC_PER_SEC), text, reason);
}

void
eviction_relay_serve(const struct client *d, struct gateway_server *s, bool is_wanted)
{
    struct worker *w = d->worker;
    struct peer_frame f = { .type = PEER_EVENTS };

    if (!is_wanted) {
        watcher_free(s->evictions);
        s->evictions = NULL;
        s->refusal_at = 0;
        return;
    }
    const char *refusal = watcher_ensure(d, s);

    if (w->tx_used + PEER_HEADER + PEER_BODY_MAX + REPLY_WRITER_ROOM > WORKER_TX_BYTES) {
        return;
    }
    char *body = w->tx + w->tx_used + PEER_HEADER;

    if (!refusal) {
        f.body_len = (uint32_t)lines_move(s->evictions, body, PEER_BODY_MAX);
    } else if (w->view && w->now >= s->refusal_at) {
        s->refusal_at = w->now + REFUSAL_EVERY;
        f.body_len = (uint32_t)refusal_write(w, refusal, body);
    }
    if (f.body_len > 0) {
        peer_write_header(&f, w->tx + w->tx_used);
        w->tx_used += PEER_HEADER + f.body_len;
    }
}

/* -- a gateway --------------------------------------------------------------------------------- */

static void
link_poll(struct link *l, usec_t now)
{
    if (l->state == LINK_UP && !l->is_bad && l->pinged == 0) {
        link_ping_send(l, now);
    }
}

void
eviction_relay_step(struct peers *p, usec_t now)
{
    struct peers_gateway *g = &p->gateway;
    bool wanted = g->wants_events;

    g->wants_events = watches_want_evictions(p->worker->node->watches, p->worker->index);
    if (wanted || g->wants_events) {
        g->events_until = now + POLL_LINGER;
    }
    if (now >= g->events_until) {
        return;
    }
    if (now >= g->events_at || wanted != g->wants_events) {
        g->events_at = now + POLL_EVERY;
        for (struct link *l = p->first; l; l = l->next) {
            link_poll(l, now);
        }
    }
    peers_wake_by(p, g->events_at);
}

size_t
eviction_relay_take_line(struct slice *rest, bool hides_key, char out[EVICTION_RELAY_LINE])
{
    static const char field[] = " key=", hidden[] = WATCH_HIDDEN_KEY;
    bool is_skipping = false;
    size_t len = 0;

    for (size_t i = 0; i < rest->len && len + sizeof hidden <= EVICTION_RELAY_LINE; i++) {
        char c = rest->ptr[i];

        if (c == '\n') {
            out[len] = c;
            *rest = slice_from(*rest, i + 1);
            return len + 1;
        }
        if (c < ' ' || c > '~') {
            break;
        }
        is_skipping = is_skipping && c != ' ';
        if (!is_skipping) {
            out[len++] = c;
        }
        if (hides_key && len >= strlen(field) &&
            slice_is(slice_of(out + len - strlen(field), strlen(field)), field)) {
            memcpy(out + len, hidden, sizeof hidden - 1);
            len += sizeof hidden - 1;
            is_skipping = true;
        }
    }
    return 0;
}

bool
eviction_relay_on_events(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    struct worker *w = l->peers->worker;
    struct watch_from from = { .all = w->node->watches, .metrics = &w->metrics, .now = now };
    bool hides_keys = !w->node->settings->admin.dump_enabled;
    char line[EVICTION_RELAY_LINE];

    (void)f;
    if (!w->view->is_gateway) {
        return false;
    }
    for (size_t len; (len = eviction_relay_take_line(&body, hides_keys, line)) > 0;) {
        watch_relay_eviction(&from, w->index, slice_of(line, len));
    }
    link_poll(l, now); /* more are likely to follow */
    return true;
}
