/*
 * load.h - runs a benchmark load on several threads and merges their results.
 *
 * The default is a closed loop: each connection keeps depth requests in flight, so a slow server
 * gets fewer. Latencies are those of a saturated server, and a stall counts once per connection
 * (coordinated omission). A rate or a timed trace makes the loop open; see load_thread.h.
 *
 * The result includes client CPU time, which shows if the load generator was the bottleneck. One
 * load at a time. Tested in t/system/bench.py.
 */
#pragma once
#include "base/err.h"
#include "bench/load/load_options.h"
#include "bench/load/result.h"
#include "bench/workload/keyspace.h"

/* Stores each key of the load once, and each counter if it increments. Refused keys (out of
 * memory, too large) are reported on stderr; they are an error only if all keys are refused. */
MUST_CHECK err_t load_prefill(const struct load_options *p, const struct keyspace *k,
                              struct err_detail *d);

/* Runs and measures the load. On failure *ret holds the partial result. */
MUST_CHECK err_t load_run(const struct load_options *p, const struct keyspace *k,
                          struct load_result *ret, struct err_detail *d);

/* Stops the running load, or else the next one: load_run() returns a partial result, and
 * load_prefill() fails. Any thread; async-signal-safe. */
void load_interrupt(void);
