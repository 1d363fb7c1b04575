/*
 * compare_report.h - prints a comparison to standard output as text, Markdown, JSON or CSV.
 *
 * Shows the median and range of each server's results and of the pairwise ratios. Each load is
 * printed as it finishes. Tested in t/system/compare.py.
 */
#pragma once
#include "base/json.h"
#include "bench/compare/compare_options.h"
#include "bench/compare/compare_stats.h"
#include "bench/load/cpu_affinity.h"

/* Where the servers and the load run. */
struct compare_report_cores {
    bool                pinned;
    struct cpu_affinity all, servers, load; /* the last two only if pinned */
};

/* Zeroed at first.  It must not move, and holds no memory between the calls. */
struct compare_report {
    struct buf  text;
    struct json json;
};

/* Call before the first load. */
void compare_report_begin(struct compare_report *r, const struct compare_options *s,
                          const struct compare_report_cores *where);
/* Prints one load; load counts from 0. */
void compare_report_print(struct compare_report *r, const struct compare_options *s, unsigned load,
                          const struct compare_stats *f);
/* Call after the last load.  Returns false if any part ran out of memory. */
bool compare_report_end(struct compare_report *r, const struct compare_options *s);
