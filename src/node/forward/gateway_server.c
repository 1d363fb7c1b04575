#include "node/forward/gateway_server.h"
#include "gateway/gateway_state.h"
#include "node/core/app_stats.h"
#include "node/core/gateway_table.h"
#include "node/core/pool_report.h"
#include "node/core/tenant.h"
#include "node/peer/link_ping.h"
#include "node/peer/peers.h"
#include "node/stats/watch.h"
#include "proto/app_codec.h"
#include "proto/gateway_codec.h"

#include <stdio.h>
#include <stdlib.h>

static void
watch_end(struct gateway_server *s)
{
    if (s->watcher) {
        *s->at = s->next;
        if (s->next) {
            s->next->at = s->at;
        }
        s->watcher = NULL;
    }
}

static void
watch_begin(struct client *d, struct gateway_server *s)
{
    struct gateway_server **first = &d->worker->peers->gateways.watchers;

    s->watcher = d;
    s->at = first;
    s->next = *first;
    if (s->next) {
        s->next->at = &s->next;
    }
    *first = s;
}

/* Brings the digest up to date, and wakes the connections that watch if it has changed. */
static void
digest_update(struct peers *p)
{
    struct peers_gateways *g = &p->gateways;
    uint64_t before = g->digest;

    if (g->view == p->worker->view->number) {
        return;
    }
    g->view = p->worker->view->number;
    g->digest = gateway_state_digest(p->worker->view);
    for (struct gateway_server *s = g->watchers; s && g->digest != before; s = s->next) {
        s->owes_state = true;
        s->watcher->work |= s->watcher->blocked == BLOCKED_NONE;
        blocked_wake(s->watcher);
    }
}

void
gateway_server_step(struct peers *p)
{
    if (p->gateways.watchers) {
        digest_update(p);
    }
}

/* Removes what a tenant's gateway says of nodes, of other gateways and of others' keys. */
static void
apps_confine(const struct tenant *t, const char *gateway, struct app_report *apps)
{
    unsigned delays = 0, slows = 0;

    for (unsigned i = 0; i < apps->delay_count; i++) {
        const struct app_delay *delay = &apps->delay[i];

        if (delay->cause == APP_CAUSE_GATEWAY && strcmp(delay->name, gateway) == 0) {
            apps->delay[delays++] = *delay;
        }
    }
    for (unsigned i = 0; i < apps->slow_count; i++) {
        const struct app_slow *slow = &apps->slow[i];

        if (slow->key_len == 0 || tenant_reads(t, slice_of(slow->key, slow->key_len))) {
            apps->slow[slows++] = *slow;
        }
    }
    apps->delay_count = delays;
    apps->slow_count = slows;
}

/* Takes the rest of a ping. A malformed one is only ignored: statistics must not cost a link. */
static void
apps_note(struct client *d, struct slice rest, struct gateway_row *value)
{
    struct worker *w = d->worker;
    const struct tenant *tenant = tenant_follow(d->tenant);
    struct app_report apps = { 0 };

    value->reports_apps = app_codec_read(rest, w->now, &apps);
    if (value->reports_apps) {
        if (tenant) {
            apps_confine(tenant, value->report.name, &apps);
        }
        value->clients = apps.clients;
        value->findings = apps.findings;
        app_stats_add_report(w->node->apps, value->report.name, &apps);
        pool_report_add(w, &apps, tenant);
    }
    value->reports_apps |= tenant != NULL; /* it is of no older release */
}

static void
report_note(struct client *d, struct gateway_server *s, struct gateway_row *value)
{
    struct worker *w = d->worker;
    const struct conn_addr *from = client_address(d);
    bool is_new = !s->row;

    value->from = from ? *from : (struct conn_addr){ .kind = CONN_NONE };
    value->heard = w->now;
    snprintf(value->tenant, sizeof value->tenant, "%s", d->key_tenant ? d->key_tenant : "");
    s->row = gateway_table_put(w->node->gateways, s->row, value);
    metric_add(&w->metrics, M_GATEWAYS, is_new && s->row);
}

/* Has membership probe the node, as after a silence of this worker's own link. */
static void
silence_pass_on(struct peers *p, node_id silent)
{
    struct link *l = peers_at(p, view_find(p->worker->view, silent));

    if (l && p->worker->now - l->heard >= LINK_SILENCE) {
        l->news_bad = true;
        p->due = l->was_silent ? p->due : p->worker->now;
    }
}

bool
gateway_server_ping(struct client *d, struct gateway_server *s, const struct peer_ping *ping,
                    struct slice body)
{
    struct peers *p = d->worker->peers;
    struct gateway_row value = { .is_unrestricted = ping->is_unrestricted && !d->tenant };
    size_t len = gateway_codec_read(body, &value.report);

    if (len == 0) {
        return false;
    }
    if (ping->worker == LINK_PING_REPORTER) {
        apps_note(d, slice_from(body, len), &value);
        report_note(d, s, &value);
    }
    atomic_store_explicit(&d->worker->node->gateway_heard_at, d->worker->now, memory_order_relaxed);
    watch_end(s);
    if (!p) {
        return true;
    }
    silence_pass_on(p, value.report.silent);
    digest_update(p);
    s->owes_state = value.report.digest != p->gateways.digest;
    if (ping->watches) {
        watch_begin(d, s);
    }
    return true;
}

void
gateway_server_send(struct client *d, struct gateway_server *s)
{
    struct worker *w = d->worker;
    const struct peers_gateways *g = &w->peers->gateways;
    uint16_t label = gossip_codec_label(w->node->settings->cluster.cluster_name);
    struct peer_frame f = { .type = PEER_VIEW };

    if (!reply_writer_has_room(w, &d->out)) {
        if (d->blocked == BLOCKED_NONE) {
            client_pause(d);
        }
        return;
    }
    s->owes_state = false;
    if ((g->view == w->view->number ? g->digest : gateway_state_digest(w->view)) == 0) {
        return;
    }
    w->blob.len = 0;
    if (gateway_state_write(w->view, label, w->now, &w->blob) && w->blob.len <= PEER_BODY_MAX &&
        w->tx_used + PEER_HEADER + w->blob.len + REPLY_WRITER_ROOM <= WORKER_TX_BYTES) {
        f.body_len = (uint32_t)w->blob.len;
        memcpy(w->tx + w->tx_used + PEER_HEADER, w->blob.ptr, w->blob.len);
    }
    peer_write_header(&f, w->tx + w->tx_used);
    w->tx_used += PEER_HEADER + f.body_len;
}

void
gateway_server_fini(struct worker *w, struct gateway_server *s)
{
    watch_end(s);
    watcher_free(s->evictions);
    free(s->watching);
    if (s->row) {
        gateway_table_close(w->node->gateways, s->row);
        metric_add(&w->metrics, M_GATEWAYS, -1);
    }
}
