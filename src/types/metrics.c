#include "types/metrics.h"

#include <assert.h>
#include <stddef.h>

/* Values of the kind column in statistics.def. */
#define KIND_COUNTER      METRIC_COUNTER, .is_usec = false
#define KIND_GAUGE        METRIC_GAUGE, .is_usec = false
#define KIND_COUNTER_USEC METRIC_COUNTER, .is_usec = true
#define KIND_GAUGE_USEC   METRIC_GAUGE, .is_usec = true

/* The compiler refuses a number that is taken, or that leaves a gap. */
static const struct {
    const char      *name;
    enum metric_kind kind;
    bool             is_usec;
} metrics_rows[METRICS] = {
#define STATS_ROWS ROWS_OF_ALL
#define METRIC_ROW(id, number, kind_, key, value, metric, help) \
    [id] = { .name = (metric), .kind = KIND_##kind_ },
#include "types/statistics.def"
};

void
metrics_collect(struct metrics_sum *sum, const struct metrics *row)
{
    for (size_t i = 0; i < METRICS; i++) {
        sum->value[i] += atomic_load_explicit(&row->value[i], memory_order_relaxed);
    }
}

int64_t
metrics_since(const struct metrics_sum *now, const struct metrics_sum *base, enum metric id)
{
    assert((unsigned)id < METRICS);
    return metrics_rows[id].kind == METRIC_GAUGE ? now->value[id]
                                                 : now->value[id] - base->value[id];
}

enum metric_kind
metric_kind(enum metric id)
{
    assert((unsigned)id < METRICS);
    return metrics_rows[id].kind;
}

bool
metric_is_usec(enum metric id)
{
    assert((unsigned)id < METRICS);
    return metrics_rows[id].is_usec;
}

const char *
metric_name(enum metric id)
{
    assert((unsigned)id < METRICS);
    return metrics_rows[id].name;
}
