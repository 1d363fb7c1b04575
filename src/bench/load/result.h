/*
 * result.h - collects the counters and latency histograms of a benchmark run.
 *
 * Each load thread is the single writer of its own result and needs no atomic read-modify-write.
 * Other threads may read and merge it concurrently. A zeroed result is empty. Tested in
 * t/system/bench.py.
 */
#pragma once
#include "base/clock.h"
#include "base/hist.h"
#include "bench/workload/client_proto.h"
#include <stdatomic.h>
#include <stdint.h>

/* Excludes warm-up and prefill. */
struct load_result {
    struct hist      latency[VERBS]; /* by operation, nanoseconds */
    _Atomic uint64_t requests;       /* answered */
    _Atomic uint64_t keys[VERBS];    /* keys fetched, stored, deleted, incremented */
    _Atomic uint64_t found[VERBS];   /* hits among them; every set counts */
    _Atomic uint64_t filled;         /* keys stored because a get missed them; in keys too */
    _Atomic uint64_t late_gets;      /* keys fetched after the trace's warm-up */
    _Atomic uint64_t late_hits;      /* hits among them */
    _Atomic uint64_t errors;         /* error replies */
    _Atomic uint64_t wrong;          /* verify: wrong key, flags, length, bytes or number */
    uint64_t         unanswered;     /* with a rate: requests due, but not answered at the end */
    uint64_t         pending;        /* requests still in flight at the end */
    char             complaint[200]; /* the first error or wrong value, or empty */
    nsec_t           elapsed;
    usec_t           client_cpu;     /* of this program, all threads */
    double           client_busiest; /* CPU utilization of the busiest thread, 0..1 */
    usec_t           server_cpu;     /* -1: unknown */
};

static inline void
result_count(_Atomic uint64_t *cell, uint64_t n)
{
    atomic_store_explicit(cell, atomic_load_explicit(cell, memory_order_relaxed) + n,
                          memory_order_relaxed);
}

/* Resets the measurements, but keeps errors and wrong values. Owner thread. */
void result_clear(struct load_result *r);
/* Adds the counts and the histograms of from, but no text and no times. */
void result_merge(struct load_result *r, const struct load_result *from);

/* Operations: every key counts as one. */
uint64_t result_operations(const struct load_result *r);
/* The latencies of all kinds of requests, added to *ret. */
void result_latency(const struct load_result *r, struct hist *ret);
/* Returns the hit ratio of gets, 0..1; negative if there were none. */
double result_hit_ratio(const struct load_result *r);
/* Like result_hit_ratio(), excluding the trace's warm-up. */
double result_late_hit_ratio(const struct load_result *r);
