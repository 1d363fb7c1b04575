#include "node/stats/stats.h"
#include "base/num.h"
#include "base/spin.h"
#include "encoding/tokenize.h"
#include "node/core/conn_table.h"
#include "node/core/latency.h"
#include "node/stats/history.h"
#include "node/stats/metadump.h"
#include "node/stats/prefix_traffic.h"
#include "node/stats/stats_prefix.h"
#include "node/stats/sync_verdict.h"
#include "node/stats/totals.h"
#include "node/stats/watch.h"
#include "proto/binary.h"
#include "store/store_admin.h"
#include "types/limits.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define CLASSES_CLASSIC 63u       /* ids that memcached knows */

/* -- the sink ---------------------------------------------------------------------------------- */

static bool
sink_line(struct buf *b, const char *key, const char *value)
{
    return buf_add(b, "STAT ", 5) && buf_add(b, key, strlen(key)) && buf_add(b, " ", 1) &&
           buf_add(b, value, strlen(value)) && buf_add(b, "\r\n", 2);
}

static bool
sink_packet(struct stats_sink *s, struct slice key, struct slice value)
{
    struct buf *b = &s->worker->blob;

    if (!buf_reserve(b, BINARY_HEADER + key.len + value.len)) {
        return false;
    }
    b->len += binary_write_stat(s->command, key, value, b->ptr + b->len);
    return true;
}

void
stats_emit(void *arg, const char *key, const char *value)
{
    struct stats_sink *s = arg;

    if (s->failed) {
        return;
    }
    s->failed = s->command->protocol == PROTO_BINARY
                    ? !sink_packet(s, slice_of(key, strlen(key)), slice_of(value, strlen(value)))
                    : !sink_line(&s->worker->blob, key, value);
}

void
stats_emit_number(struct stats_sink *s, const char *key, int64_t value)
{
    stats_emit(s, key, stats_number(s, value));
}

void
stats_emit_row(struct stats_sink *s, const char *key, const char *value)
{
    const char *colon = strrchr(key, ':');
    char name[sizeof s->prefix + 48]; /* snprintf() would double the time of a row */

    if (colon) {
        assert(strlen(colon) < sizeof name - sizeof s->prefix);
        memcpy(stpcpy(name, s->prefix), colon, strlen(colon) + 1);
    }
    if (value) {
        stats_emit(s, colon ? name : key, value);
    }
}

void
stats_set_prefix(struct stats_sink *s, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    vsnprintf(s->prefix, sizeof s->prefix, fmt, args);
    va_end(args);
}

const char *
stats_number(struct stats_sink *s, int64_t value)
{
    s->text[num_print_i64(s->text, value)] = '\0';
    return s->text;
}

const char *
stats_decimal(struct stats_sink *s, int digits, double value)
{
    snprintf(s->text, sizeof s->text, "%.*f", digits, value);
    return s->text;
}

const char *
stats_hex(struct stats_sink *s, uint64_t value)
{
    snprintf(s->text, sizeof s->text, "%016llx", (unsigned long long)value);
    return s->text;
}

const char *
stats_seconds_since(struct stats_sink *s, usec_t then)
{
    return stats_number(s, s->worker->now > then ? (s->worker->now - then) / USEC_PER_SEC : 0);
}

static void
sink_init(struct stats_sink *s, struct client *d, const struct command *c)
{
    struct worker *w = d->worker;

    *s = (struct stats_sink){ .worker = w, .command = c, .tenant = tenant_follow(d->tenant) };
    w->blob.len = 0;
}

/* Ends the list and makes it the reply. */
static void
sink_finish(struct stats_sink *s, struct reply *r)
{
    struct buf *b = &s->worker->blob;

    if (!s->failed) {
        s->failed = s->command->protocol == PROTO_BINARY
                        ? !sink_packet(s, (struct slice){ 0 }, (struct slice){ 0 })
                        : !buf_add(b, "END\r\n", 5);
    }
    if (s->failed) {
        b->len = 0;
        r->code = RPL_NO_MEMORY_STATS;
        return;
    }
    r->code = RPL_BLOB;
    r->value = slice_of(b->ptr, b->len);
}

/* -- baseline ---------------------------------------------------------------------------------- */

void
stats_counts(struct node *n, struct metrics_sum *ret)
{
    node_metrics(n, ret);
    spin_lock(&n->baseline_lock);
    for (int id = 0; id < METRICS; id++) {
        ret->value[id] = metrics_since(ret, &n->baseline, (enum metric)id);
    }
    spin_unlock(&n->baseline_lock);
}

void
stats_counts_show(const struct worker *w, struct metrics_sum *counts, size_t *limit)
{
    spin_lock(&w->node->baseline_lock);
    for (int id = 0; id < METRICS; id++) {
        counts->value[id] -= w->node->forwarded_baseline.value[id];
    }
    spin_unlock(&w->node->baseline_lock);
    totals_show(w, counts, limit);
}

static void
stats_reset(struct node *n)
{
    struct metrics_sum now;

    node_metrics(n, &now);
    spin_lock(&n->baseline_lock);
    n->baseline = now;
    totals_forwarded(n, &n->forwarded_baseline);
    spin_unlock(&n->baseline_lock);
    latency_reset(n);
    node_pools_reset(n);
    store_reset_stats(n->store);
    stats_prefix_clear(n->prefixes);
    prefix_traffic_clear(n->prefix_traffic);
}

/* -- classes ----------------------------------------------------------------------------------- */

/* Uses memcached's names: hot items are unread, cold ones were read once, warm ones more often. */
static void
items_of_class(struct stats_sink *s, unsigned id, const struct store_class_stats *k,
               const struct settings_store *set)
{
    stats_set_prefix(s, "items:%u", id);
#define STATS_ROWS ROWS_OF_ITEMS
#include "node/stats/stats_rows.def"
}

static void
stats_items(struct stats_sink *s)
{
    struct node *n = s->worker->node;
    struct store_stats all;

    store_get_stats(n->store, &all);
    for (unsigned id = 1; id <= all.classes; id++) {
        struct store_class_stats k;

        store_get_class_stats(n->store, (uint8_t)id, &k);
        /* A class with only pieces of large values has no items, but counts their evictions. */
        if (k.items > 0 || (k.chunks_used > 0 && k.evicted + k.reclaimed + k.outofmemory > 0)) {
            items_of_class(s, id, &k, &n->settings->store);
        }
    }
}

static void
slabs_of_class(struct stats_sink *s, unsigned id, const struct store_class_stats *k)
{
    stats_set_prefix(s, "%u", id);
#define STATS_ROWS ROWS_OF_SLABS_CLASS
#include "node/stats/stats_rows.def"
}

static void
stats_slabs(struct stats_sink *s)
{
    struct node *n = s->worker->node;
    struct store_stats all;
    int64_t active = 0;

    store_get_stats(n->store, &all);
    for (unsigned id = 1; id <= all.classes; id++) {
        struct store_class_stats k;

        store_get_class_counts(n->store, (uint8_t)id, &k);
        if (k.pages > 0) {
            slabs_of_class(s, id, &k);
            active++;
        }
    }
#define STATS_ROWS ROWS_OF_SLABS
#include "node/stats/stats_rows.def"
}

/* -- sizes ------------------------------------------------------------------------------------- */

static void
stats_sizes(struct stats_sink *s)
{
    const struct node *n = s->worker->node;
    unsigned step = 0;
    char key[24];

    if (!n->settings->store.track_sizes) {
        stats_emit(s, "sizes_status", "disabled");
        return;
    }
    for (uint32_t items; (items = store_next_size(n->store, &step)) > 0;) {
        snprintf(key, sizeof key, "%u", step * STORE_SIZE_STEP);
        stats_emit_number(s, key, items);
    }
}

/* -- conns ------------------------------------------------------------------------------------- */

static const char *
conn_text(struct stats_sink *s, const struct conn_addr *addr)
{
    conn_addr_print(addr, s->text, sizeof s->text);
    return s->text;
}

static void
conns_emit(void *arg, const struct conn_row *row)
{
    static const char *const state_name[] = {
        [CONN_LISTENING] = "conn_listening", [CONN_NEW_CMD] = "conn_new_cmd",
        [CONN_WAITING] = "conn_waiting",     [CONN_READ] = "conn_read",
        [CONN_PARSE_CMD] = "conn_parse_cmd", [CONN_WRITE] = "conn_write",
        [CONN_NREAD] = "conn_nread",         [CONN_SWALLOW] = "conn_swallow",
        [CONN_CLOSING] = "conn_closing",     [CONN_MWRITE] = "conn_mwrite",
        [CONN_CLOSED] = "conn_closed",       [CONN_WATCH] = "conn_watch",
    };
    struct stats_sink *s = arg;
    int state = atomic_load_explicit(&row->state, memory_order_relaxed);
    bool is_udp = row->local.kind == CONN_UDP || row->local.kind == CONN_UDP6;
    struct conn_row own;

    if (s->tenant) {
        conn_table_print_user(s->tenant->login.len ? s->tenant->login : s->tenant->forced, &own);
    }
    bool shows_user = row->user[0] != '\0' && (!s->tenant || strcmp(own.user, row->user) == 0);

    assert(state >= 0 && state <= CONN_WATCH);
    stats_set_prefix(s, "%d", row->fd);
#define STATS_ROWS ROWS_OF_CONN
#include "node/stats/stats_rows.def"
}

static void
stats_conns(struct stats_sink *s)
{
    conn_table_each(s->worker->node->conns, conns_emit, s);
}

/* write_levels has the prefixes of all tenants, and operators the names of other logins. */
static void
setting_emit(void *arg, const char *key, const char *value)
{
    const struct stats_sink *s = arg;

    if (!s->tenant || (strcmp(key, "write_levels") != 0 && strcmp(key, "operators") != 0)) {
        stats_emit(arg, key, value);
    }
}

/* Lists memcached's settings, or with "all" every setting by its Magpie name. */
void
stats_settings_emit(struct stats_sink *s)
{
    struct words words;

    words_split(s->command->args, &words);
    if (words.count > 1 && slice_is(words.word[1], "all")) {
        settings_each(s->worker->node->settings, setting_emit, s);
    } else {
        settings_each_stat(s->worker->node->settings, setting_emit, s);
    }
}

/* Lists every metric by its Prometheus name, unaffected by "stats reset". */
void
stats_metrics_emit(struct stats_sink *s)
{
    const struct worker *w = s->worker;
    struct metrics_sum now;

    node_metrics(w->node, &now);
    now.value[M_CLUSTER_IN_SYNC] = w->view && sync_verdict_of_worker(w, NULL).is_in_sync;
    for (enum metric id = 0; id < METRICS; id++) {
        if (metric_is_of_flash(id) && !settings_has_flash(w->node->settings)) {
            continue;
        }
        stats_emit(s, metric_name(id),
                   metric_is_usec(id) ? stats_decimal(s, 6, (double)now.value[id] / USEC_PER_SEC)
                                      : stats_number(s, now.value[id]));
    }
}

/* -- detail ------------------------------------------------------------------------------------ */

static void
detail_dump(struct client *d, const struct command *c, struct reply *r)
{
    struct worker *w = d->worker;
    struct stats_sink s;

    sink_init(&s, d, c);
    if (c->protocol == PROTO_BINARY) {
        struct buf lines = { 0 };

        s.failed = !stats_prefix_print(w->node->prefixes, s.tenant, &lines) ||
                   !buf_add(&lines, "END\r\n", 5) ||
                   !sink_packet(&s, SLICE("detailed"), slice_of(lines.ptr, lines.len));
        buf_free(&lines);
    } else {
        s.failed = !stats_prefix_print(w->node->prefixes, s.tenant, &w->blob);
    }
    sink_finish(&s, r);
}

static void
stats_detail(struct client *d, const struct command *c, const struct words *words, struct reply *r)
{
    struct worker *w = d->worker;
    struct slice what = words->word[1];

    if (!w->node->settings->admin.dump_enabled) {
        r->code = RPL_DETAIL_REFUSED;
    } else if (slice_is(what, "on") || slice_is(what, "off")) {
        (void)client_tune(d, "detail_enabled", slice_is(what, "on") ? "yes" : "no");
        watch_refresh(w); /* other workers refresh in their next loop iteration */
        r->code = RPL_OK;
    } else if (slice_is(what, "dump") && settings_is_gateway(w->node->settings)) {
        r->code = RPL_GATEWAY_DUMP;
    } else if (slice_is(what, "dump")) {
        detail_dump(d, c, r);
    } else {
        r->code = RPL_DETAIL_USAGE;
    }
}

/* -- cachedump --------------------------------------------------------------------------------- */

static void
stats_dump(struct exec_ctx *x, const struct words *words, struct reply *r)
{
    struct store_stats all;
    uint32_t id, limit;

    if (!x->worker->node->settings->admin.dump_enabled) {
        r->code = RPL_DUMP_REFUSED;
        return;
    }
    if (settings_is_gateway(x->worker->node->settings)) {
        r->code = RPL_GATEWAY_DUMP;
        return;
    }
    if (words->count < 3) {
        r->code = RPL_DUMP_LINE;
        return;
    }
    if (!num_token_u32(words->word[1], &id) || !num_token_u32(words->word[2], &limit)) {
        r->code = RPL_BAD_FORMAT;
        return;
    }
    store_get_stats(x->worker->node->store, &all);
    if (id > CLASSES_CLASSIC && id > all.classes) {
        r->code = RPL_DUMP_SLAB;
        return;
    }
    metadump_class(x, id <= all.classes ? (uint8_t)id : 0, limit, r);
}

/* -- history ----------------------------------------------------------------------------------- */

static void
stats_history(struct client *d, const struct command *c, const struct words *words, struct reply *r)
{
    struct stats_sink s;
    int64_t since = 0;

    if (words->count > 1 && !num_parse_i64(words->word[1], &since)) {
        r->code = RPL_BAD_FORMAT;
        return;
    }
    sink_init(&s, d, c);
    history_each(d->worker->node, since, stats_emit, &s);
    sink_finish(&s, r);
}

/* -- dispatch ---------------------------------------------------------------------------------- */

/* Lists that need no more than their name. */
static const struct {
    const char *name;
    void (*run)(struct stats_sink *s);
    bool binary; /* known in the binary protocol as well */
} stats_lists[] = {
    { "settings", stats_settings_emit, true }, { "items", stats_items, true },
    { "slabs", stats_slabs, true },       { "sizes", stats_sizes, true },
    { "conns", stats_conns, false },         { "metrics", stats_metrics_emit, true },
    { "cluster", stats_cluster_emit, true }, { "ring", stats_ring_emit, true },
    { "peers", stats_peers_emit, true },     { "persist", stats_persist_emit, true },
    { "latency", stats_latency_emit, true }, { "hotkeys", stats_hotkeys_emit, true },
    { "sizing", stats_sizing_emit, true },   { "apps", stats_apps_emit, true },
    { "local", stats_general_emit_local, true }, { "totals", stats_general_emit_totals, true },
    { "node", stats_node_emit, true },       { "compression", stats_compression_emit, true },
    { "clients", stats_clients_emit, true }, { "slow", stats_slow_emit, true },
    { "gateways", stats_gateways_emit, true }, { "flash", stats_flash_emit, true },
    { "findings", own_findings_emit, false },
    { "pools", stats_pools_emit, true },     { "regions", stats_regions_emit, true },
};

static void
stats_list(struct client *d, const struct command *c, void (*run)(struct stats_sink *s),
           struct reply *r)
{
    struct stats_sink s;

    sink_init(&s, d, c);
    run(&s);
    sink_finish(&s, r);
}

void
stats_run(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    bool binary = c->protocol == PROTO_BINARY;
    struct words words;

    words_split(c->args, &words);
    if (words.count == 0) {
        stats_list(x->client, c, stats_general_emit, r);
        return;
    }
    for (size_t i = 0; i < sizeof stats_lists / sizeof stats_lists[0]; i++) {
        if (slice_is(words.word[0], stats_lists[i].name) && (stats_lists[i].binary || !binary)) {
            stats_list(x->client, c, stats_lists[i].run, r);
            return;
        }
    }
    if (slice_is(words.word[0], "reset")) {
        stats_reset(w->node);
        r->code = RPL_RESET;
    } else if (slice_is(words.word[0], "detail")) {
        stats_detail(x->client, c, &words, r);
    } else if (slice_is(words.word[0], "member") && c->protocol == PROTO_TEXT) {
        r->code = stats_member_run(x->client, c->args);
    } else if (slice_is(words.word[0], "history") && !binary) {
        stats_history(x->client, c, &words, r);
    } else if (slice_is(words.word[0], "extstore") && settings_has_flash(w->node->settings)) {
        stats_list(x->client, c, stats_flash_emit_regions, r);
    } else if (slice_is(words.word[0], "prefixes") && !binary) {
        metadump_steps(x, stats_survey_step, r);
    } else if (slice_is(words.word[0], "cachedump") && !binary) {
        stats_dump(x, &words, r);
    } else {
        r->code = binary ? RPL_NOT_FOUND : RPL_ERROR;
    }
}
