/*
 * key_filter.h - remembers which keys were added since a given time, in a Bloom filter.
 *
 * A key selects one word, which also holds the second of its last addition. A word that is older
 * than the time of interest counts as empty, so the filter is never cleared. It can match other
 * keys: 1 % of them after 1,000 additions per MiB of the store, 15 % after 4,000.
 *
 * Any thread; no lock and no allocation. Tested in t/unit/node/replication/resync/key_filter.c.
 */
#pragma once
#include "base/clock.h"

#include <stdint.h>

struct key_filter;

/* Takes 0.4 % of the store's memory, which stays untouched until keys are added. Returns NULL if
 * out of memory. Free it with free(). */
struct key_filter *key_filter_new(uint64_t store_bytes);

/* Adds a key by its hash. Keys from before `since` may be forgotten. Times are steady times. */
void key_filter_add(struct key_filter *f, uint64_t hash, usec_t since, usec_t now);
/* Returns false only if the key was not added since that time. */
bool key_filter_has(const struct key_filter *f, uint64_t hash, usec_t since);
