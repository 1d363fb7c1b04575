#include "node/node_setup.h"
#include "node/auth/auth.h"
#include "node/auth/login_check.h"
#include "node/core/app_stats.h"
#include "node/core/conn_table.h"
#include "node/core/fair_queue.h"
#include "node/core/gateway_table.h"
#include "node/core/hit_meter.h"
#include "node/core/claim_wait.h"
#include "node/core/near_table.h"
#include "node/core/refill_table.h"
#include "node/core/regions.h"
#include "settings/region_list.h"
#include "store/store_replication.h"
#include "node/core/worker.h"
#include "node/flash/flash_read.h"
#include "node/peer/link_stats.h"
#include "node/peer/peers.h"
#include "node/replication/copies/copy_keep.h"
#include "node/replication/copies/key_heat.h"
#include "node/replication/replica_wait.h"
#include "node/replication/request_dedup.h"
#include "node/replication/resync/key_filter.h"
#include "node/replication/resync/page_scan.h"
#include "node/session/request_limit.h"
#include "node/stats/client_load.h"
#include "node/stats/history.h"
#include "node/stats/own_findings.h"
#include "node/stats/prefix_traffic.h"
#include "node/stats/slow_commands.h"
#include "node/stats/stampedes.h"
#include "node/stats/stats.h"
#include "node/stats/stats_prefix.h"
#include "node/stats/watch.h"
#include "node/wal/wal_buffer.h"
#include "node/wal/wal_upkeep.h"
#include "node/wal/wal_wait.h"
#include "store/store.h"

#include <assert.h>
#include <stdlib.h>


/* The I/O buffers use whole cache lines, for fast kernel copies. The slack after rx lets parsers
 * read whole words. */
#define RX_SLACK 64u

/* The sessions of the worker must have been freed. */
static void
worker_free(struct worker *w)
{
    assert(!worker_session(w) && !w->watching);
    flash_reader_cancel(w);
    peers_free(w->peers);
    replica_wait_step(w); /* frees the replies that wait for a lease */
    wal_wait_fini(w);
    claim_wait_poll(w);   /* frees the waits of closed clients */
    stats_member_poll(w); /* the daemon has ended all requests */
    freelist_fini(&w->upload_spare);
    freelist_fini(&w->frame_spare);
    freelist_fini(&w->sent_value_spare);
    freelist_fini(&w->applied_value_spare);
    fair_queue_wake_all(w); /* frees the places of closed clients */
    for (unsigned i = 0; i < DEFERRED_CLASSES; i++) {
        freelist_fini(&w->deferred_spare[i]);
    }
    freelist_fini(&w->fair.spare_groups);
    replyq_pool_fini(&w->replyq);
    flash_reader_fini(w);
    buf_free(&w->blob);
    for (size_t i = 0; i < sizeof w->scratch / sizeof w->scratch[0]; i++) {
        buf_free(&w->scratch[i]);
    }
    store_ctx_free(w->ctx);
    free(w->pool_counts);
    free(w->refill_held);
    free(w->login_state);
    free(w->slow);
    free(w->clients);
    free(w->hotkeys);
    free(w->latency);
    free(w->rx);
    free(w->tx);
    free(w);
}

static struct worker *
worker_new(struct node *n, unsigned index)
{
    struct worker *w = aligned_alloc(_Alignof(struct worker), sizeof *w);

    assert(n);
    if (!w) {
        return NULL;
    }
    memset(w, 0, sizeof *w);
    w->node = n;
    w->index = index;
    w->rx = aligned_alloc(64, WORKER_RX_BYTES + RX_SLACK);
    w->tx = aligned_alloc(64, WORKER_TX_BYTES);
    w->ctx = store_ctx_new(n->store, &w->metrics);
    w->latency = calloc(1, sizeof *w->latency);
    w->hotkeys = heavy_hitters_new(KEY_MAX);
    w->clients = heavy_hitters_new(CLIENT_LOAD_NAME_MAX);
    w->slow = calloc(1, sizeof *w->slow);
    w->login_state = calloc(1, sizeof *w->login_state);
    w->pool_counts = calloc(1, sizeof *w->pool_counts);
    if (!w->rx || !w->tx || !w->ctx || !w->latency || !w->hotkeys || !w->clients || !w->slow ||
        !w->login_state || !w->pool_counts || (n->flash && !flash_reader_init(w))) {
        worker_free(w);
        return NULL;
    }
    memset(w->rx + WORKER_RX_BYTES, 0, RX_SLACK);
    replyq_pool_init(&w->replyq, w->ctx);
    buffer_budget_update(w);
    time_slice_init(&w->time_slice, n->settings);
    request_limit_init(w);
    w->key_prefix = settings_key_prefix(n->settings);
    w->edits_batches = w->limits_requests || w->key_prefix.len > 0;
    w->replicates = n->wal != NULL;
    w->admits = w->replicates || w->flash != NULL;
    (void)wal_upkeep_turn_end(w); /* makes the store start recording evictions */
    metric_add(&w->metrics, M_READ_BUFS, 1);
    metric_add(&w->metrics, M_READ_BUF_BYTES, WORKER_RX_BYTES);
    return w;
}

/* Returns the tag that distinguishes this node's versions from those of other nodes. It is
 * effectively random without node_id. A standalone node needs none. */
static uint8_t
node_tag(const struct settings *s, const struct process_info *facts)
{
    struct slice name = slice_of(s->process.node_id, strlen(s->process.node_id));
    struct { int64_t pid; usec_t start; } run = { facts->pid, facts->start };

    if (name.len > 0) {
        return (uint8_t)(store_hash(name) >> 56);
    }
    if (settings_has_cluster(s)) {
        return (uint8_t)(store_hash(slice_of(&run, sizeof run)) >> 56);
    }
    return 0;
}

/* With -k, reserved address space is locked too and counts against RLIMIT_MEMLOCK.  Under
 * RLIMIT_AS the store would leave none for threads; a memory file must keep its size. */
static size_t
node_memory_max(const struct settings *s)
{
    if (s->store.memory_max == 0 && s->process.lock_memory) {
        return 2 * s->store.memory_limit;
    }
    if (s->store.memory_max == 0 && s->ext.memory_file[0] == '\0') {
        return s->machine.addressable;
    }
    return s->store.memory_max;
}

static bool
node_is_alone(const struct settings *s)
{
    return !settings_has_cluster(s);
}

static enum store_kept
node_kept(const struct settings *s)
{
    if (settings_is_gateway(s)) {
        return STORE_KEPT_ALL;
    }
    return s->store.preallocate || s->process.lock_memory ? STORE_KEPT_SMALL : STORE_KEPT_FREE;
}

static struct store_config
node_store_config(const struct settings *s, const struct process_info *facts, usec_t now)
{
    /* Use memcached's size classes only on request: the default table wastes less memory. */
    bool classic = settings_has_geometry(s);

    return (struct store_config){
        .memory_limit = s->store.memory_limit,
        .memory_max = node_memory_max(s),
        .reserve_max = settings_memory_reservable(s),
        .item_size_max = s->store.item_size_max,
        .page_size = classic ? 1 << 20 : 0, /* memcached's, so that its classes come out the same */
        .factor = classic ? s->store.growth_factor : 0,
        .chunk_min = (unsigned)s->store.chunk_size,
        .chunk_max = classic ? (uint32_t)s->store.slab_chunk_max : 0,
        .hash_power = (unsigned)s->store.hashpower,
        .preallocate = s->store.preallocate,
        .is_stopping = facts->is_stopping,
#ifdef MAGPIE_DEBUG
        .assert_intact = true,
#endif
        .track_sizes = s->store.track_sizes,
        .tuning = node_tuning(s),
        .event_bytes = s->admin.worker_logbuf_size,
        .kept = node_kept(s),
        .evict = s->store.evict,
        /* Without page moves, an old memory file would have no room for smaller chunks. */
        .no_short = !node_tuning(s).moves,
        .no_cas = !s->store.cas,
        .tombstone_life = node_tombstone_life(s),
        .node_tag = node_tag(s, facts),
        /* A standalone node merges only its own records after a restart, and the clock may have
         * been set back since. */
        .clock_ahead_max = node_is_alone(s) ? 0 : s->cluster.max_clock_ahead,
        .start = now,
        .in_file = facts->in_file,
        .file = facts->memory_file,
        .file_reserve = facts->file_reserve,
        .saves_removals = !node_is_alone(s),
    };
}

/* Returns false if out of memory. */
static bool
node_init_usage(struct node *n)
{
    n->stats_survey = stats_survey_new();
    n->prefix_traffic = prefix_traffic_new(n->store, n->settings->admin.dump_enabled);
    n->stampedes = calloc(1, sizeof *n->stampedes);
    n->on_refill_wait = stampedes_count_wait;
    n->slow_history = calloc(1, sizeof *n->slow_history);
    n->apps = app_stats_new();
    n->findings = own_findings_new(n->settings);
    n->near = settings_is_gateway(n->settings) ? near_table_new() : NULL;
    n->refills = refill_table_new();
    n->regions = regions_new();
    return n->apps && n->findings && n->stats_survey && n->prefix_traffic && n->slow_history &&
           n->stampedes && n->refills && n->regions &&
           (n->near || !settings_is_gateway(n->settings));
}

struct node *
node_new(struct settings *settings, const struct process_info *facts, usec_t now,
         struct err_detail *d)
{
    struct store_config config = node_store_config(settings, facts, now);
    struct node *n = aligned_alloc(_Alignof(struct node), sizeof *n);
    uint32_t sizes[SETTINGS_SLAB_SIZES_MAX];

    assert(settings && facts);
    if (settings_slab_sizes(settings, sizes, &config.chunk_size_count, d)) {
        free(n);
        return NULL;
    }
    config.chunk_sizes = config.chunk_size_count > 0 ? sizes : NULL;
    if (!n) {
        err_set(d, ERR_NOMEM, "out of memory for the node");
        return NULL;
    }
    memset(n, 0, sizeof *n);
    n->settings = settings;
    n->config.awaits_fsync = strcmp(settings->disk.fsync, "always") == 0;
    n->facts = *facts;
    atomic_store_explicit(&n->accepting, 1, memory_order_relaxed);
    n->store = store_new(&config, d);
    if (!n->store) {
        node_free(n);
        return NULL;
    }
    n->conns = conn_table_new();
    n->peer_rows = link_stats_new();
    n->gateways = gateway_table_new();
    n->requests = request_dedup_new(n->settings->store.memory_limit);
    n->missed_keys = key_filter_new(node_is_alone(settings) ? 0 : config.memory_limit);
    n->heat = key_heat_new(node_is_alone(settings) ? 0 : config.memory_limit);
    n->kept = copy_keep_new();
    n->page_scan = page_scan_new();
    n->stand_in_keys = key_filter_new(node_is_alone(settings) ? 0 : config.memory_limit);
    n->prefixes = stats_prefix_new();
    n->watches = watches_new(n->store, settings->admin.watcher_logbuf_size,
                             !settings->admin.dump_enabled);
    n->history = history_new();
    n->hit_meter = hit_meter_new(now);
    if (!n->conns || !n->peer_rows || !n->requests || !n->missed_keys || !n->stand_in_keys ||
        !n->heat || !n->kept || !n->prefixes || !n->watches || !n->history || !n->hit_meter ||
        !n->gateways || !n->page_scan || !node_init_usage(n) || !node_config_init(n)) {
        err_set(d, ERR_NOMEM, "out of memory for the node's registries");
        node_free(n);
        return NULL;
    }
    watches_set_key_prefix(n->watches, settings_key_prefix(settings));
    store_count_prefixes_by(n->store, copy_keep_is_primary, n);
    /* Until the agent has heard from the other regions, any removal in the files may matter. */
    store_hold_removals(n->store, region_list_is_set(settings) ? 0 : UINT64_MAX);
    return n;
}

void
node_retire(struct node *n)
{
    while (n->worker_count > 0) {
        worker_free(n->workers[--n->worker_count]);
    }
}

void
node_free(struct node *n)
{
    if (!n) {
        return;
    }
    node_retire(n);
    wal_buffer_free(n->wal, NULL);
    hit_meter_free(n->hit_meter);
    history_free(n->history);
    watches_free(n->watches);
    stats_prefix_free(n->prefixes);
    auth_free(n->auth);
    conn_table_free(n->conns);
    link_stats_free(n->peer_rows);
    gateway_table_free(n->gateways);
    gateway_inbox_fini(&n->inbox);
    free(n->near);
    free(n->refills);
    regions_free(n->regions);
    free(n->requests);
    free(n->missed_keys);
    key_heat_free(n->heat);
    free(n->kept);
    buf_free(&n->strays);
    hash_set_fini(&n->confirmed);
    page_scan_free(n->page_scan);
    free(n->stand_in_keys);
    store_free(n->store);
    stats_survey_free(n->stats_survey);
    prefix_traffic_free(n->prefix_traffic);
    free(n->stampedes);
    free(n->slow_history);
    free(n->findings);
    free(n->apps);
    free(n->flash);
    free(atomic_load_explicit(&n->join, memory_order_relaxed));
    node_config_fini(n);
    free(n->latency_base);
    free(n);
}

struct worker *
node_add_worker(struct node *n)
{
    struct worker *w;

    if (n->worker_count == NODE_WORKERS_MAX) {
        return NULL;
    }
    w = worker_new(n, n->worker_count);
    if (w) {
        n->workers[n->worker_count++] = w;
    }
    return w;
}
