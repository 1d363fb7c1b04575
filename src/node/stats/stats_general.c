/*
 * stats_general.c - answers plain "stats" with exactly memcached's rows.
 *
 * Programs rely on their number and order, so Magpie's own statistics are in other groups.  Tested
 * in t/system/stats.py.
 */
#include "config.h"

#include "node/core/conn_table.h"
#include "node/core/worker.h"
#include "node/stats/stats.h"
#include "node/stats/totals.h"
#include "node/stats/watch.h"
#include "store/store_admin.h"

/* Returns the size of the workers' receive buffers that no connection is using. */
static int64_t
unused_buffer_bytes(const struct node *n)
{
    int64_t bytes = 0;

    for (unsigned i = 0; i < n->worker_count; i++) {
        bytes += worker_session(n->workers[i]) ? 0 : WORKER_RX_BYTES;
    }
    return bytes;
}

static void
general_emit(struct stats_sink *s, bool is_local)
{
    struct node *n = s->worker->node;
    const struct settings *set = n->settings;
    bool moves_pages = SETTINGS_LIVE(set->store.slab_reassign);
    bool crawls = SETTINGS_LIVE(set->store.lru_crawler);
    bool has_flash = settings_has_flash(set);
    struct metrics_sum counts;
    struct store_stats store;
    usec_t user = 0, system = 0;

    stats_counts(n, &counts);
    store_get_stats(n->store, &store);
    if (!is_local) {
        stats_counts_show(s->worker, &counts, &store.limit);
    }
    if (n->facts.cpu) {
        n->facts.cpu(&user, &system);
    }
#define STATS_ROWS ROWS_OF_GENERAL
#include "node/stats/stats_rows.def"
}

void
stats_general_emit(struct stats_sink *s)
{
    general_emit(s, !settings_is_gateway(s->worker->node->settings));
}

void
stats_general_emit_local(struct stats_sink *s)
{
    general_emit(s, true);
}

void
stats_general_emit_totals(struct stats_sink *s)
{
    if (settings_is_gateway(s->worker->node->settings)) {
        struct totals_sum sum = totals_sum(s->worker);

#define STATS_ROWS ROWS_OF_TOTALS
#include "node/stats/stats_rows.def"
    }
}
