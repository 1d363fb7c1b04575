/*
 * hist.h - records latencies and other values in a fixed-size histogram.
 *
 * Buckets are log-linear: values below 64 are exact, and larger ones share a bucket with values at
 * most 1/32 apart.  A percentile is never too low and at most 3.2 % too high.  Values are clamped
 * to HIST_VALUE_MAX.  A zeroed struct is an empty histogram.
 *
 * One thread records.  Another may merge concurrently; each count is read atomically.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#define HIST_SUB_BITS  5                          /* 32 buckets for each power of two */
#define HIST_VALUE_BITS 40
#define HIST_VALUE_MAX ((UINT64_C(1) << HIST_VALUE_BITS) - 1)
#define HIST_BUCKETS   ((HIST_VALUE_BITS - HIST_SUB_BITS + 1) << HIST_SUB_BITS)
#define HIST_EXACT     (UINT64_C(2) << HIST_SUB_BITS) /* values below have a bucket each */

struct hist {
    _Atomic uint64_t bucket[HIST_BUCKETS];
    _Atomic uint64_t sum; /* of values >= HIST_EXACT; the rest follows from the buckets */
    _Atomic uint64_t max; /* likewise */
};

/* Slow path of hist_add(), for values >= HIST_EXACT. */
void hist_add_long(struct hist *h, uint64_t value, uint64_t times);

/* Records a value the given number of times.  Owner thread. */
static inline void
hist_add(struct hist *h, uint64_t value, uint64_t times)
{
    if (__builtin_expect(value < HIST_EXACT, 1)) {
        /* No lock prefix: the calling thread is the only writer. */
        uint64_t before = atomic_load_explicit(&h->bucket[value], memory_order_relaxed);

        atomic_store_explicit(&h->bucket[value], before + times, memory_order_relaxed);
    } else {
        hist_add_long(h, value, times);
    }
}

/* Records one value.  Owner thread. */
static inline void
hist_record(struct hist *h, uint64_t value)
{
    hist_add(h, value, 1);
}

/* Adds from to h; h belongs to the calling thread. */
void hist_merge(struct hist *h, const struct hist *from);
/* Subtracts an earlier copy of h.  No count falls below 0, and the maximum is only accurate to
 * its bucket.  h belongs to the calling thread. */
void hist_subtract(struct hist *h, const struct hist *earlier);
/* Empties h; owner thread. */
void hist_clear(struct hist *h);

uint64_t hist_count(const struct hist *h);
/* Counts the values <= value.  Excludes a bucket that extends beyond it. */
uint64_t hist_count_to(const struct hist *h, uint64_t value);
/* Adds to counts[i] the values above bounds[i - 1] up to bounds[i], as hist_count_to() divides
 * them, and the rest to counts[n].  Reads each bucket once, so no count falls between calls. */
void hist_add_to_ranges(const struct hist *h, const uint32_t *bounds, unsigned n, uint64_t *counts);
uint64_t hist_sum(const struct hist *h);
/* Average, rounded down; 0 if empty. */
uint64_t hist_mean(const struct hist *h);
uint64_t hist_max(const struct hist *h);
/* Returns the upper bound of the percentile's bucket, at most hist_max(); 0 if empty.  percent
 * is in 0..100. */
uint64_t hist_percentile(const struct hist *h, double percent);
