/*
 * stats_apps.c - answers "stats apps".
 *
 * Tested in t/cluster/apps.py.
 */
#include "encoding/uri.h"
#include "node/core/app_stats.h"
#include "node/core/gateway_table.h"
#include "node/stats/heavy_hitters.h"
#include "node/stats/stats.h"

#include <stdio.h>
#include <stdlib.h>

struct remote_client {
    struct app_client load;
    char gateway[CLUSTER_NAME_MAX]; /* empty if the address means the same at all gateways */
};

static uint64_t
commands_count(const struct app_counts *c)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < APP_BUCKETS; i++) {
        sum += c->value[i];
    }
    return sum;
}

static void
buckets_emit(struct stats_sink *s, const char *prefix, const struct app_counts *c)
{
    uint64_t sum = 0;
    char key[32];

    for (unsigned i = 0; i < LATENCY_BOUNDS; i++) {
        sum += c->value[i];
        snprintf(key, sizeof key, "%sle_%u", prefix, latency_bounds[i]);
        stats_emit_number(s, key, (int64_t)sum);
    }
}

static void
delays_emit(struct stats_sink *s)
{
    static const char *const causes[APP_CAUSES] = { "node", "replica", "pause", "gateway" };
    const struct worker *w = s->worker;
    const char *self = w->node->settings->process.node_id;
    struct app_delay all[APP_STATS_DELAYS];
    char name[CLUSTER_NAME_MAX];

    if (w->view && w->view->self != VIEW_NO_NODE) {
        self = cluster_member_name(&w->view->node[w->view->self].info, name);
    }
    unsigned count = app_stats_delays(w->node->apps, self, w->now, all);

    for (unsigned i = 0; i < count; i++) {
        const struct app_delay *delay = &all[i];

        stats_set_prefix(s, "delay_%u", i);
#define STATS_ROWS ROWS_OF_APP_DELAY
#include "node/stats/stats_rows.def"
    }
}

static void
slow_emit(struct stats_sink *s)
{
    const struct worker *w = s->worker;
    struct app_slow all[APP_STATS_SLOW];
    unsigned count = app_stats_slow(w->node->apps, all);

    for (unsigned i = 0, rank = 0; i < count; i++) {
        const struct app_slow *slow = &all[i];
        size_t len = w->node->settings->admin.dump_enabled ? slow->key_len : 0;
        char key[URI_TEXT_MAX(KEY_MAX) + 1];

        if (!stats_shows_slow(s, slow->command, slice_of(slow->key, len))) {
            continue;
        }
        key[uri_encode(stats_slow_key(s, slice_of(slow->key, len)), key)] = '\0';
        stats_set_prefix(s, "slow_%u", rank++);
#define STATS_ROWS ROWS_OF_APP_SLOW
#include "node/stats/stats_rows.def"
    }
}

/* -- the clients of gateways ------------------------------------------------------------------- */

/* True for loopback, and for words such as "unix". */
static bool
address_is_local(const char *address)
{
    return strncmp(address, "127.", 4) == 0 || strcmp(address, "::1") == 0 ||
           !strpbrk(address, ".:");
}

/* Appends a struct remote_client for each client of each gateway. False if out of memory. */
static bool
clients_collect(const struct worker *w, struct buf *ret)
{
    struct gateway_row row;
    bool ok = true;

    for (size_t at = 0; ok && gateway_table_next(w->node->gateways, &at, &row);) {
        unsigned count = w->now - row.heard < GATEWAY_TABLE_SILENT ? row.clients.count : 0;

        for (unsigned i = 0; ok && i < count; i++) {
            struct remote_client c = { .load = row.clients.row[i] };

            if (address_is_local(c.load.address)) {
                memcpy(c.gateway, row.report.name, sizeof c.gateway);
            }
            ok = buf_add(ret, &c, sizeof c);
        }
    }
    return ok;
}

static int
by_name(const void *a, const void *b)
{
    const struct remote_client *x = a;
    const struct remote_client *y = b;
    int order = strcmp(x->load.address, y->load.address);

    return order != 0 ? order : strcmp(x->gateway, y->gateway);
}

static int
by_rate(const void *a, const void *b)
{
    const struct remote_client *x = a;
    const struct remote_client *y = b;

    return (x->load.rate < y->load.rate) - (x->load.rate > y->load.rate);
}

static int
by_bytes(const void *a, const void *b)
{
    const struct remote_client *x = a;
    const struct remote_client *y = b;

    return (x->load.byte_rate < y->load.byte_rate) - (x->load.byte_rate > y->load.byte_rate);
}

/* Adds up equal clients, and puts the busiest first. count is above 0. Returns the new count. */
static size_t
clients_rank(struct remote_client *all, size_t count)
{
    size_t kept = 1;

    qsort(all, count, sizeof *all, by_name);
    for (size_t i = 1; i < count; i++) {
        if (by_name(&all[kept - 1], &all[i]) == 0) {
            all[kept - 1].load.rate += all[i].load.rate;
            all[kept - 1].load.byte_rate += all[i].load.byte_rate;
        } else {
            memmove(&all[kept++], &all[i], sizeof *all);
        }
    }
    qsort(all, kept, sizeof *all, by_rate);
    if (kept > HEAVY_HITTERS_SHOWN) {
        qsort(all + HEAVY_HITTERS_SHOWN, kept - HEAVY_HITTERS_SHOWN, sizeof *all, by_bytes);
    }
    return kept;
}

static void
clients_emit(struct stats_sink *s)
{
    struct buf list = { 0 };

    s->failed = !clients_collect(s->worker, &list) || s->failed;
    struct remote_client *all = (struct remote_client *)(void *)list.ptr;
    size_t count = list.len > 0 ? clients_rank(all, list.len / sizeof *all) : 0;

    for (unsigned i = 0; i < count && i < 2 * HEAVY_HITTERS_SHOWN; i++) {
        const struct remote_client *client = &all[i];

        stats_set_prefix(s, "client_%u", i);
#define STATS_ROWS ROWS_OF_APP_CLIENT
#include "node/stats/stats_rows.def"
    }
    buf_free(&list);
}

void
stats_apps_emit(struct stats_sink *s)
{
    struct node *n = s->worker->node;
    struct gateway_table_sum gateways = gateway_table_sum(n->gateways, s->worker->now);
    struct app_counts total;
    struct app_counts minute;

    app_stats_total(n, &total);
    app_stats_minute(n, &minute);
#define STATS_ROWS ROWS_OF_APPS
#include "node/stats/stats_rows.def"
    buckets_emit(s, "", &total);
    buckets_emit(s, "minute_", &minute);
    delays_emit(s);
    slow_emit(s);
    clients_emit(s);
}
