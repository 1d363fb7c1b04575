/*
 * metrics.h - keeps counters and gauges in one row per thread; readers sum the rows.
 *
 * Only the owner thread writes its row, so counting needs no lock prefix. Any thread may read.
 * Tested in t/unit/types/tables.c.
 */
#pragma once
#include <stdalign.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum metric {
#define STATS_ROWS ROWS_OF_ALL
#define METRIC_ROW(id, number, ...) id = (number),
#include "types/statistics.def"
    METRICS = 0
#define STATS_ROWS ROWS_OF_ALL
#define METRIC_ROW(...) +1
#include "types/statistics.def"
};

enum metric_kind { METRIC_COUNTER, METRIC_GAUGE, METRIC_HISTOGRAM };

/* One thread's counters; aligned so that rows never share a cache line. */
struct metrics {
    _Alignas(64) _Atomic int64_t value[METRICS];
};

/* A sum of rows, or a baseline. Not atomic. */
struct metrics_sum {
    int64_t value[METRICS];
};

/* Adds n.  No lock prefix: the calling thread is the only writer of *m. */
static inline void
metric_add(struct metrics *m, enum metric id, int64_t n)
{
    int64_t v = atomic_load_explicit(&m->value[id], memory_order_relaxed);

    atomic_store_explicit(&m->value[id], v + n, memory_order_relaxed);
}

/* The count of one row.  Any thread. */
static inline int64_t
metric_get(const struct metrics *m, enum metric id)
{
    return atomic_load_explicit(&m->value[id], memory_order_relaxed);
}

/* Sets a gauge. The owner thread only. */
static inline void
metric_set(struct metrics *m, enum metric id, int64_t value)
{
    atomic_store_explicit(&m->value[id], value, memory_order_relaxed);
}

/* Adds row to sum.  Any thread. */
void metrics_collect(struct metrics_sum *sum, const struct metrics *row);

/*
 * "stats reset" must not make a Prometheus counter jump back, so a reset is a
 * baseline that only the memcached view subtracts: counters only, gauges stay.
 */
int64_t metrics_since(const struct metrics_sum *now, const struct metrics_sum *base,
                      enum metric id);

/* True if the metric is shown only with flash.  Most have consecutive numbers. */
static inline bool
metric_is_of_flash(enum metric id)
{
    return (id >= M_FLASH_HITS && id <= M_FLASH_STATE) || id == M_FLASH_EVICTED_MISSES;
}

enum metric_kind metric_kind(enum metric id);
/* True if it counts microseconds, which are to be shown as seconds under its Prometheus name. */
bool metric_is_usec(enum metric id);
/* Returns the Prometheus name after "magpie_", with its labels; static. */
const char *metric_name(enum metric id);
