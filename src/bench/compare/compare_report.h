/*
 * compare_report.h - what a comparison found, on standard output.
 *
 * Each server's figures, and the ratios of each pair; medians of the rounds with
 * their spread.  One load at a time, so that a long suite can be followed.
 */
#pragma once
#include "bench/compare/compare_options.h"
#include "bench/compare/compare_stats.h"
#include "bench/load/cpu_affinity.h"

/* Where the servers and the load run. */
struct compare_report_cores {
    bool                pinned;
    struct cpu_affinity all, servers, load; /* the last two only if pinned */
};

/* In front of the first load. */
void compare_report_begin(const struct compare_options *s,
                          const struct compare_report_cores *where);
/* The load of this number, first 0. */
void compare_report_print(const struct compare_options *s, unsigned load,
                          const struct compare_stats *f);
/* Behind the last load. */
void compare_report_end(const struct compare_options *s);
