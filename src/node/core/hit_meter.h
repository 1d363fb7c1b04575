/*
 * hit_meter.h - estimates a primary's recent hit rate, and the share of those hits with a copy.
 *
 * A hit has a copy if the key's next primary has the key. The workers check that for a sample of
 * their hits (node/replication/copies/replica_heat.h). The meter reads their counters, so requests
 * pay nothing, and "stats reset" has no effect.
 *
 * Both values are exponentially weighted averages. The rate forgets with a time constant of 5 s.
 * The share forgets by the number of samples: it rests on about the last 2,400, for a standard
 * error of at most one point. At 250 samples a second, it follows a change within ten seconds. It
 * also forgets slowly with time, and is unknown below about one sample a second.
 *
 * Any thread. A spin lock is held during a reading.
 */
#pragma once
#include "base/clock.h"
#include "types/hit_report.h"
#include <stdint.h>

/* Totals since the node's start; none of them ever decreases. */
struct hit_meter_counts {
    int64_t hits, sampled, copied;
};

struct hit_meter;
struct node;

/* Returns NULL if out of memory. The caller frees the result with hit_meter_free(). */
struct hit_meter *hit_meter_new(usec_t now);
void hit_meter_free(struct hit_meter *m);

/* Takes in the counts, unless it did so a moment ago, and returns the estimate. The calls may be
 * any time apart. */
struct hit_report hit_meter_update(struct hit_meter *m, const struct hit_meter_counts *counts,
                                   usec_t now);
/* The same with the node's meter and the counters of its workers. */
struct hit_report hit_meter_read(const struct node *n, usec_t now);
