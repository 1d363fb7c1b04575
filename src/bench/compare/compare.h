/*
 * compare.h - benchmarks several servers under the same loads and computes their ratios.
 *
 * A machine's speed drifts. All servers therefore stay up and are measured one at a time, in an
 * order that rotates each round. The result is the median and range of the per-round ratios. Tested
 * in t/system/compare.py.
 */
#pragma once
#include "bench/compare/compare_options.h"

/* Starts the servers, runs every load on each and prints the report. Always stops the servers.
 * Returns false after printing an error. */
bool compare_run(const struct compare_options *suite);
