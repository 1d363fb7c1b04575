/*
 * stats_compression.c - answers "stats compression".
 *
 * Tested in t/system/compression.py.
 */
#include "node/stats/stats.h"
#include "store/store_admin.h"

#include <stdio.h>

/* Rows that are a metric each. */
static const struct {
    const char *name;
    enum metric metric;
} compression_rows[] = {
    { "compressed_items", M_COMPRESSED_ITEMS },
    { "saved_bytes", M_COMPRESSION_SAVED },
    { "compressions", M_COMPRESSIONS },
    { "compressions_no_gain", M_COMPRESS_FAILS },
    { "compressions_undone", M_COMPRESS_UNDONE },
    { "decompressions", M_DECOMPRESSIONS },
    { "corrupt_items", M_COMPRESS_CORRUPT },
    { "compression_us", M_COMPRESS_USEC },
    { "dictionaries", M_DICTIONARIES },
    { "dictionary_bytes", M_DICTIONARY_BYTES },
    { "dictionary_trainings", M_DICTIONARY_TRAININGS },
};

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

/* Emits the size without compression divided by the size as stored. */
static void
ratio_emit(struct stats_sink *s, const char *key, double stored, double saved)
{
    char text[32];

    snprintf(text, sizeof text, "%.2f", stored > 0 && saved > 0 ? 1 + saved / stored : 1);
    stats_emit(s, key, text);
}

static void
class_emit(struct stats_sink *s, unsigned id, const struct store_class_stats *k)
{
    char key[48];

    snprintf(key, sizeof key, "%u:compressed_items", id);
    stats_emit_number(s, key, (int64_t)k->items_compressed);
    snprintf(key, sizeof key, "%u:saved_bytes", id);
    stats_emit_number(s, key, (int64_t)k->bytes_saved);
    snprintf(key, sizeof key, "%u:ratio", id);
    ratio_emit(s, key, (double)k->bytes, (double)k->bytes_saved);
}

void
stats_compression_emit(struct stats_sink *s)
{
    struct node *n = s->worker->node;
    const char *obstacle = stats_compression_obstacle(n);
    struct metrics_sum now, base;
    struct store_stats all;

    node_metrics(n, &now);
    stats_baseline(n, &base);
    stats_emit(s, "state", obstacle ? "off" : "on");
    if (obstacle) {
        stats_emit(s, "reason", obstacle);
    }
    stats_emit_number(s, "bytes", now.value[M_CURR_BYTES]);
    ratio_emit(s, "ratio", (double)now.value[M_CURR_BYTES], (double)now.value[M_COMPRESSION_SAVED]);
    for (size_t i = 0; i < sizeof compression_rows / sizeof compression_rows[0]; i++) {
        stats_emit_number(s, compression_rows[i].name,
                          metrics_since(&now, &base, compression_rows[i].metric));
    }
    if (now.value[M_COMPRESSED_ITEMS] == 0) {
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
