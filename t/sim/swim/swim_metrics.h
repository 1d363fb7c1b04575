/*
 * swim_metrics.h - measures simulated SWIM clusters and checks the results against limits.
 *
 * `contrib/check seeds` uses few runs and small clusters. `make sim` uses the full set and writes
 * t/sim/README.md.
 */
#pragma once
#include <stdbool.h>
#include <stdio.h>

struct swim_metrics {
    bool     full;
    unsigned jobs;   /* processes at a time */
    FILE    *page;   /* NULL: none */
    const char *only; /* NULL: all; or part of a measurement's name */
    unsigned passed, failed;
};

/* Runs the measurements, prints them and counts the results. */
void swim_metrics_run(struct swim_metrics *g);
