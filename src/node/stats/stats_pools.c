/*
 * stats_pools.c - answers "stats pools".
 *
 * Tested in t/system/pools.py and t/cluster/pools.py.
 */
#include "encoding/pool_sum.h"
#include "node/core/node.h"
#include "node/stats/stats.h"
#include "settings/pools_print.h"
#include "store/store_pools.h"

/* Returns the options of a pool, without as many prefixes as a row has no room for. */
static const char *
options_text(struct stats_sink *s, const struct pools *p, unsigned id, struct buf *room)
{
    room->len = 0;
    if (!pools_print_options(p, id, room) || !buf_add(room, "", 1)) {
        s->failed = true;
        return NULL;
    }
    if (s->tenant) { /* the names of other logins come last */
        char *names = strstr(room->ptr, " users=");

        names = names ? names : strstr(room->ptr, " readers=");
        room->len = names ? (size_t)(names - room->ptr) + 1 : room->len;
        room->ptr[room->len - 1] = '\0';
    }
    if (room->len <= POOL_SUM_OPTIONS_MAX) {
        return room->len > 1 ? room->ptr + 1 : "-";
    }
    char *rest = strchr(room->ptr + room->len - POOL_SUM_OPTIONS_MAX + 4, ' ');

    return rest != NULL ? memset(rest - 3, '.', 3) : "...";
}

static void
pool_emit(struct stats_sink *s, const struct pools *p, unsigned id, struct buf *room)
{
    struct node *n = s->worker->node;
    struct store_pool_stats stored = store_pool_stats(n->store, id);
    uint64_t count[POOL_COUNTS];

    for (enum pool_count i = 0; i < POOL_COUNTS; i++) {
        count[i] = node_pools_count(n, id, i);
    }
    stats_set_prefix(s, "%s", p->pool[id].name);
#define STATS_ROWS ROWS_OF_POOL
#include "node/stats/stats_rows.def"
    if (!settings_is_gateway(n->settings)) {
#define STATS_ROWS ROWS_OF_POOL_STORE
#include "node/stats/stats_rows.def"
    }
}

static bool
pool_is_shown(const struct stats_sink *s, const struct pools *p, unsigned id)
{
    return p->pool[id].name[0] != '\0' && tenant_right(s->tenant, id) != POOL_RIGHT_NONE;
}

void
stats_pools_emit(struct stats_sink *s)
{
    const struct pools *p =
        s->tenant ? s->tenant->pools : settings_pools(s->worker->node->settings);
    unsigned end = p != NULL ? p->id_count : 0, shown = 0;
    struct buf room = { 0 };

    for (unsigned id = 0; id < end; id++) {
        shown += pool_is_shown(s, p, id);
    }
#define STATS_ROWS ROWS_OF_POOLS
#include "node/stats/stats_rows.def"
    for (unsigned id = 0; id < end; id++) {
        if (pool_is_shown(s, p, id)) {
            pool_emit(s, p, id, &room);
        }
    }
    buf_free(&room);
}
