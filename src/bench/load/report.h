/*
 * report.h - prints benchmark results as text, JSON or CSV. Tested in t/system/bench.py.
 */
#pragma once
#include "bench/load/load.h"
#include "bench/load/load_options.h"
#include "bench/load/result.h"
#include <stdbool.h>

/* The summary of a run. */
struct report_results {
    double rate;        /* operations per second */
    double server_cost; /* microseconds of the server's CPU per operation; negative: unknown */
    double client_load; /* cores used by the load generator */
    double client_busiest; /* busiest thread, 0..1; near 1 the client is the bottleneck */
    double hit_ratio;   /* 0..1, excluding a trace's warm-up; negative: no gets */
    double p50, p99, p999; /* latency of all requests, microseconds */
};

/* Scans about 10,000 buckets; call it after a run. */
struct report_results report_results(const struct load_result *r);

/* Prints the results as text, with any errors and wrong values. */
void report_print(const struct load_options *p, const struct load_result *r);
/* Print one JSON object, or a CSV header and row, with the same field names.  The first returns
 * false after reporting a lack of memory. */
bool report_print_json(const struct load_options *p, const struct load_result *r);
void report_print_csv(const struct load_options *p, const struct load_result *r);
/* Prints a field of CSV in quotes. */
void report_print_quoted(const char *text);
