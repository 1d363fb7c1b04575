#include "node/peer/link_gateway.h"
#include "base/hash.h"
#include "node/core/app_stats.h"
#include "node/core/tenant.h"
#include "node/peer/link_ping.h"
#include "node/peer/peers.h"
#include "proto/app_codec.h"
#include "proto/gateway_codec.h"
#include "proto/peer_control.h"
#include "proto/peer_reports.h"

#define ROUND_EVERY   USEC_PER_SEC
#define KEEP_ALIVE    (3 * LINK_GATEWAY_REPORT) /* between the pings of the other workers */
#define POLL_AFTER    (100 * USEC_PER_MSEC)     /* a watched node normally sends its state sooner */
#define DIAL_SPREAD   USEC_PER_SEC
#define REPORTS_WAIT  (250 * USEC_PER_MSEC)
#define REPORTS_REUSE (300 * USEC_PER_MSEC)
#define TOTALS_REUSE  USEC_PER_MSEC      /* for the clients that have waited together */
#define TOTALS_STALE  (2 * USEC_PER_SEC) /* the client of such an open round has left */
#define LOAD_EVERY    (2 * USEC_PER_SEC)

static const struct member_info *
self_of(const struct peers *p)
{
    return &p->worker->view->node[p->worker->view->self].info;
}

static bool
is_reporter(const struct peers *p)
{
    return p->worker->index == LINK_PING_REPORTER;
}

/* l may be NULL. */
static bool
link_is_idle(const struct link *l)
{
    return l && l->state == LINK_UP && !l->is_bad && l->pinged == 0;
}

static bool
node_sends_views(const struct view_node *n)
{
    return member_can(&n->info, CAN_VIEWS);
}

bool
link_gateway_reaches_any(const struct peers *p)
{
    const struct link *l = p->first;

    while (l && l->state != LINK_UP) {
        l = l->next;
    }
    return l != NULL;
}

void
link_gateway_report_soon(struct peers *p)
{
    for (struct link *l = p->first; l && is_reporter(p); l = l->next) {
        l->reported = 0;
    }
}

void
link_gateway_view(struct peers *p, const struct view *v, usec_t now)
{
    if (p->gateway.keys != v->node[v->self].info.keys) {
        link_gateway_report_soon(p); /* a key rotation waits for that */
    }
    p->gateway.keys = v->node[v->self].info.keys;
    p->gateway.poll_at = 0;
    for (unsigned i = 0; i < p->at_count; i++) {
        const struct view_node *n = &v->node[i];
        struct link *l = p->at[i];

        if (!l || l->state != LINK_DOWN || n->state >= MEMBER_DEAD || l->nonce == n->info.nonce) {
            continue;
        }
        if (n->serving) {
            l->dial_at = l->lost = now; /* commands wait, even if the node is too busy to accept */
        } else if (l->dial_at <= now) {
            l->dial_at = now + (usec_t)rng_below(&p->rng, DIAL_SPREAD);
        }
    }
}

/* -- reports ----------------------------------------------------------------------------------- */

static uint32_t
rate_of(int64_t count, usec_t elapsed)
{
    double rate = (double)count * USEC_PER_SEC / (double)elapsed;

    return rate < UINT32_MAX ? (uint32_t)(rate + 0.5) : UINT32_MAX;
}

static void
load_sample(struct peers_gateway *g, const struct node *n, usec_t now)
{
    int64_t commands = 0, bytes = 0;

    for (unsigned i = 0; i < n->worker_count; i++) {
        const struct metrics *row = &n->workers[i]->metrics;

        commands += metric_get(row, M_FORWARDED) + metric_get(row, M_COALESCED) +
                    metric_get(row, M_NEAR_HITS) + metric_get(row, M_NEAR_MISSES);
        bytes += metric_get(row, M_BYTES_READ) + metric_get(row, M_BYTES_WRITTEN);
    }
    if (g->sampled_at != 0) {
        g->load.commands = rate_of(commands - g->commands, now - g->sampled_at);
        g->load.kib = rate_of((bytes - g->bytes) / 1024, now - g->sampled_at);
    }
    g->sampled_at = now;
    g->commands = commands;
    g->bytes = bytes;
}

static uint32_t
connections_count(const struct node *n)
{
    int64_t count = metric_get(&n->shared, M_CURR_CONNS);

    for (unsigned i = 0; i < n->worker_count; i++) {
        count += metric_get(&n->workers[i]->metrics, M_CURR_CONNS);
    }
    return count > 0 ? (uint32_t)count : 0;
}

static bool
node_takes_apps(const struct view *v, unsigned i)
{
    return i != VIEW_NO_NODE && i != v->self && member_can(&v->node[i].info, CAN_APP_REPORTS);
}

/* Writes the report about applications if the link's node takes it. Returns its length. */
static size_t
apps_write(const struct link *l, const char *self, char *out, usec_t now)
{
    const struct worker *w = l->peers->worker;
    struct app_report apps;

    if (node_takes_apps(w->view, view_find(w->view, l->node))) {
        /* A node that does not answer may never read it. */
        bool is_late = l->first && now - l->heard >= LINK_SILENCE;

        app_stats_make_report(w->node->apps, self, now, &apps);
        if (!member_can(&w->view->node[view_find(w->view, l->node)].info, CAN_FINDINGS)) {
            apps.findings.len = 0;
        }
        if (!is_late && l->breaker.state == BREAKER_CLOSED) {
            app_stats_take_news(w->node, now, &apps);
        }
        return app_codec_write(&apps, now, out);
    }
    for (unsigned i = 0; i < w->view->count; i++) {
        if (node_takes_apps(w->view, i)) {
            return 0;
        }
    }
    app_stats_take_news(w->node, now, &apps); /* or the first upgraded node would get it all */
    return 0;
}

void
link_gateway_report(struct link *l, struct peer_ping *ping, char *body, usec_t now)
{
    const struct peers *p = l->peers;
    const struct worker *w = p->worker;
    const struct member_info *self = self_of(p);
    struct gateway_report r = { .id = self->id,
                                .nonce = self->nonce,
                                .digest = w->view->state_digest,
                                .silent = p->gateway.silent,
                                .keys = self->keys,
                                .uptime = store_seconds(w->ctx) - STORE_CLOCK_START,
                                .workers = self->workers,
                                .load = p->gateway.load };

    r.load.connections = connections_count(w->node);
    (void)cluster_member_name(self, r.name);
    memcpy(r.zone, self->zone, sizeof r.zone);
    memcpy(r.release, self->release, sizeof r.release);
    ping->is_gateway = ping->wants_hits = true;
    ping->wants_totals = l->totals_asked == now;
    ping->wants_events = p->gateway.wants_events;
    ping->is_unrestricted = tenant_is_bypassed(w->node);
    ping->watches = l->is_watched;
    ping->worker = (uint16_t)w->index;
    ping->body_len = (uint32_t)gateway_codec_write(&r, body);
    if (is_reporter(p)) {
        ping->body_len += (uint32_t)apps_write(l, r.name, body + ping->body_len, now);
    }
    l->reported = now;
}

static bool
reports_are_due(const struct peers *p)
{
    for (unsigned i = 0; i < p->at_count; i++) {
        const struct link *l = p->at[i];

        if (l && p->worker->view->node[i].state < MEMBER_DEAD &&
            (l->state == LINK_UP ? l->pinged != 0 : l->failures == 0 && !l->stood)) {
            return true;
        }
    }
    return false;
}

bool
link_gateway_awaits_reports(struct peers *p, usec_t now)
{
    struct peers_gateway *g = &p->gateway;

    if (now - g->observed_at >= REPORTS_REUSE) {
        g->observed_at = now;
        for (struct link *l = p->first; l; l = l->next) {
            if (link_is_idle(l)) {
                link_ping_send(l, now);
            }
        }
    }
    return now - g->observed_at < REPORTS_WAIT && reports_are_due(p);
}

/* Pings the links that the open round has not asked. Returns true if a pong is worth a wait. */
static bool
totals_ask(struct peers *p, usec_t now)
{
    bool is_due = false;

    for (struct link *l = p->first; l; l = l->next) {
        if (link_is_idle(l) && l->totals_asked < p->gateway.totals_asked) {
            l->totals_asked = now;
            link_ping_send(l, now);
        }
        is_due |= l->state == LINK_UP ? l->pinged != 0 && now - l->pinged < REPORTS_WAIT
                                      : l->failures == 0 && !l->stood;
    }
    return is_due && reports_are_due(p) && now - p->gateway.totals_asked < REPORTS_WAIT;
}

bool
link_gateway_awaits_totals(struct peers *p, usec_t since, usec_t now)
{
    struct peers_gateway *g = &p->gateway;

    since = since < now ? since : now;
    while (g->totals_began < since || now - g->totals_ended > TOTALS_REUSE) {
        if (g->totals_asked == 0 || now - g->totals_asked > TOTALS_STALE) {
            g->totals_asked = now;
        }
        if (totals_ask(p, now)) {
            return true;
        }
        g->totals_began = g->totals_asked;
        g->totals_ended = now;
        g->totals_asked = 0;
    }
    return false;
}

void
link_gateway_answered(struct link *l, struct slice body, usec_t now)
{
    struct peers *p = l->peers;

    l->has_totals |= peer_read_totals(body, &l->totals) == PEER_OK;
    atomic_store_explicit(&p->worker->node->inbox.answered_at, now, memory_order_relaxed);
    if (worker_first_blocked(p->worker, BLOCKED_VIEW) && !reports_are_due(p)) {
        p->due = now;
    }
}

/* -- states ------------------------------------------------------------------------------------ */

void
link_gateway_on_view(struct link *l, struct slice body)
{
    if (body.len > 0) {
        gateway_inbox_put(&l->peers->worker->node->inbox, body);
    } else {
        l->news_differs = true;
    }
}

static void
poll_plan(struct peers *p, usec_t now)
{
    p->gateway.poll_at = p->gateway.poll_at != 0 ? p->gateway.poll_at : now + POLL_AFTER;
    peers_wake_by(p, p->gateway.poll_at);
}

void
link_gateway_doubt(struct link *l, usec_t now)
{
    l->peers->gateway.polled = l->node - 1;
    poll_plan(l->peers, now);
}

/* Asks the next live node for its state. An older release gives it only by push/pull. */
static void
poll_next(struct peers *p, usec_t now)
{
    const struct view *v = p->worker->view;
    unsigned first = 0;

    while (first < p->at_count && v->node[first].info.id <= p->gateway.polled) {
        first++;
    }
    for (unsigned k = 0; k < p->at_count; k++) {
        unsigned i = (first + k) % p->at_count;

        if (link_is_idle(p->at[i]) && v->node[i].state < MEMBER_DEAD) {
            p->gateway.polled = p->at[i]->node;
            p->at[i]->news_differs |= !node_sends_views(&v->node[i]);
            link_ping_send(p->at[i], now);
            return;
        }
    }
}

/* Returns the link's rank among those that can be watched, the lowest first; UINT64_MAX: none. */
static uint64_t
watch_rank(const struct peers *p, unsigned i, usec_t now)
{
    const struct view_node *n = &p->worker->view->node[i];
    const struct link *l = p->at[i];
    uint64_t part[2] = { self_of(p)->id, n->info.id };

    if (!l || l->state != LINK_UP || n->state >= MEMBER_DEAD || !node_sends_views(n) ||
        (l->pinged != 0 && now - l->pinged >= REPORTS_WAIT)) {
        return UINT64_MAX;
    }
    return hash_bytes(part, sizeof part) >> 1;
}

/* Returns the highest rank that is watched. */
static uint64_t
watch_limit(const struct peers *p, usec_t now)
{
    uint64_t limit = 0;

    for (unsigned n = 0; n < LINK_GATEWAY_WATCHES; n++) {
        uint64_t next = UINT64_MAX;

        for (unsigned i = 0; i < p->at_count; i++) {
            uint64_t rank = watch_rank(p, i, now);

            next = rank < next && (n == 0 || rank > limit) ? rank : next;
        }
        limit = next != UINT64_MAX ? next : limit;
    }
    return limit;
}

/* -- rounds ------------------------------------------------------------------------------------ */

usec_t
link_gateway_pause(struct peers *p)
{
    usec_t every = is_reporter(p) ? ROUND_EVERY : LINK_GATEWAY_REPORT;

    return every - (usec_t)rng_below(&p->rng, (uint64_t)every / 10);
}

static bool
link_is_silent(const struct link *l, usec_t now)
{
    return l->first && now - l->heard >= LINK_SILENCE && now - l->awaited >= LINK_SILENCE;
}

/* Pings the links that are due. Returns true if one to a primary has no connection. */
static bool
links_ping(struct peers *p, bool is_round, usec_t now)
{
    usec_t every = is_reporter(p) ? LINK_GATEWAY_REPORT : KEEP_ALIVE;
    uint64_t limit = is_reporter(p) ? watch_limit(p, now) : 0;
    bool is_down = false;

    for (unsigned i = 0; i < p->at_count; i++) {
        struct link *l = p->at[i];
        bool is_watched = is_reporter(p) && watch_rank(p, i, now) <= limit;

        if (!l) {
            continue;
        }
        is_down |= l->state != LINK_UP && l->stood && p->worker->view->node[i].serving;
        if (link_is_idle(l) &&
            (l->reported == 0 || is_watched != l->is_watched || link_is_silent(l, now) ||
             (is_round && now - l->reported >= every))) {
            l->is_watched = is_watched;
            link_ping_send(l, now);
        }
        p->gateway.silent = link_is_silent(l, now) ? l->node : p->gateway.silent;
    }
    return is_down;
}

void
link_gateway_step(struct peers *p, bool is_round, usec_t now)
{
    struct peers_gateway *g = &p->gateway;
    bool is_failing;

    if (is_reporter(p) && now - g->sampled_at >= LOAD_EVERY) {
        load_sample(g, p->worker->node, now);
    }
    is_failing = links_ping(p, is_round, now) || p->retrying;
    if ((is_round && is_reporter(p)) || g->silent != 0 || (g->poll_at != 0 && now >= g->poll_at)) {
        g->poll_at = 0;
        poll_next(p, now);
    }
    g->silent = 0;
    if ((is_failing && link_gateway_reaches_any(p)) || g->poll_at != 0) {
        poll_plan(p, now);
    }
}
