/*
 * progress.h - prints a running load's progress to standard error. Tested in t/system/bench.py.
 */
#pragma once
#include "base/hist.h"
#include "bench/load/result.h"

/* The totals at the previous line. Initially zeroed. */
struct progress {
    nsec_t      at; /* since the beginning */
    uint64_t    operations, gets, hits;
    struct hist latency;
};

/* Prints the change since the previous line. now: time since the start. r: the totals. */
void progress_print(struct progress *p, const char *phase, nsec_t now,
                    const struct load_result *r);
