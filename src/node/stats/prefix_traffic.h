/*
 * prefix_traffic.h - adds up sampled commands and evictions by key prefix.
 *
 * Every 15 seconds the weight of all earlier samples is halved, and a flush_all removes them.  A
 * thread drops its sample if another one holds the lock.
 *
 * Any thread.  Tested in t/unit/node/stats/stats_survey.c.
 */
#pragma once
#include "base/clock.h"
#include "encoding/prefix_tree.h"
#include "types/command.h"

struct store;

/* Makes the store report its evictions, so it must not have a ctx yet.  Returns NULL if out of
 * memory.  The caller frees the result after the store's last ctx.  Without shows_keys, misses
 * count for the empty prefix, and evictions do not count. */
struct prefix_traffic *prefix_traffic_new(struct store *store, bool shows_keys);
/* NULL is allowed. */
void prefix_traffic_free(struct prefix_traffic *p);

/* Counts an executed command with a key, which stands for `weight` commands. */
void prefix_traffic_count(struct prefix_traffic *p, const struct command *c, enum reply_code reply,
                          uint32_t weight, usec_t now);
/* Adds to a measure of misses, for miss_causes.h. */
void prefix_traffic_count_miss(struct prefix_traffic *p, struct slice key, unsigned measure,
                               uint32_t weight, usec_t now);
/* Counts a sample for stampedes.h, with an amount for each measure, at exactly this prefix. */
void prefix_traffic_count_at(struct prefix_traffic *p, struct slice prefix,
                             const double amount[PREFIX_MEASURES], usec_t now);
/* Returns the factor, from 1, by which the samples of misses or of old misses may become rarer,
 * because there are plenty of recent ones. */
uint32_t prefix_traffic_thinning(const struct prefix_traffic *p, bool of_old);
/* Returns a number that changes whenever the samples are halved or removed. */
unsigned prefix_traffic_period(const struct prefix_traffic *p);
/* Adds the rates per second, and the numbers of samples, to a tree. */
void prefix_traffic_read(struct prefix_traffic *p, usec_t now, struct prefix_tree *to);
void prefix_traffic_clear(struct prefix_traffic *p);
