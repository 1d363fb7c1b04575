/*
 * stats_compression.c - answers "stats compression".
 *
 * Tested in t/system/compression.py.
 */
#include "node/stats/stats.h"
#include "store/store_admin.h"

const char *
stats_compression_obstacle(const struct node *n)
{
    switch (store_compression(n->store)) {
    case STORE_COMPRESSION_ON:
        break;
    case STORE_COMPRESSION_OFF:
        return "compression=no";
    case STORE_COMPRESSION_NO_ZSTD:
        return "built without libzstd";
    case STORE_COMPRESSION_CLASSIC:
        return "an option such as -f or -n selects memcached's slab classes";
    case STORE_COMPRESSION_NO_MOVES:
        return "slab_automove or slab_reassign is off";
    case STORE_COMPRESSION_TOO_SMALL:
        return "memory_limit is below 16m";
    }
    return NULL;
}

/* Returns the size without compression divided by the size as stored. */
static double
ratio(double stored, double saved)
{
    return stored > 0 && saved > 0 ? 1 + saved / stored : 1;
}

static void
class_emit(struct stats_sink *s, unsigned id, const struct store_class_stats *k)
{
    stats_set_prefix(s, "%u", id);
#define STATS_ROWS ROWS_OF_COMPRESSION_CLASS
#include "node/stats/stats_rows.def"
}

void
stats_compression_emit(struct stats_sink *s)
{
    struct node *n = s->worker->node;
    const char *obstacle = stats_compression_obstacle(n);
    struct metrics_sum counts;
    struct store_stats all;

    stats_counts(n, &counts);
#define STATS_ROWS ROWS_OF_COMPRESSION
#include "node/stats/stats_rows.def"
    if (counts.value[M_COMPRESSED_ITEMS] == 0) {
        return; /* saves a look at every class */
    }
    store_get_stats(n->store, &all);
    for (unsigned id = 1; id <= all.classes; id++) {
        struct store_class_stats k;

        store_get_class_counts(n->store, (uint8_t)id, &k);
        if (k.items_compressed > 0) {
            class_emit(s, id, &k);
        }
    }
}
