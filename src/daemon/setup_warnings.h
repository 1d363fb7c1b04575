/*
 * setup_warnings.h - warns when valid settings do not fit the node's files or its cluster.
 *
 * settings_warning() has what follows from the settings alone.
 * Main thread. Tested in t/system/setup_warnings.py.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct node;

/* What the last review has seen. Starts zeroed, but for first_limit. */
struct setup_warnings {
    size_t first_limit; /* memory_limit at the start */
    const struct pools *pools;
    uint64_t view;
    bool has_witness;
    unsigned logged; /* a bit for each warning that applies */
};

/* Logs each warning that has begun to apply since the last call. */
void setup_warnings_review(struct setup_warnings *w, const struct node *n);
