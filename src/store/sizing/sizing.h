/*
 * sizing.h - simulates the store, to choose its order of eviction and to estimate other limits.
 *
 * Eviction is not LRU, so a curve of stack distances would be wrong. The maintenance thread runs
 * simulated caches instead (mini_cache.h), for five sizes from a quarter to four times the limit.
 * At each size two orders compete (order_duel.h), and a third cache follows the leader. So does the
 * store at its own size. The workers only queue the accesses to a sample of the keys
 * (sizing_note.h). sizing_estimate.h compares the hits of the followers with the real ones.
 *
 * Clients would act otherwise at another size. Where a simulated cache misses a key that the store
 * has, it assumes that the client stores it, if clients do so after real misses. Where it has a key
 * that the store misses, it ignores the write that follows.
 *
 * Compression and the copies that a replica must keep scale the room of all sizes alike.
 * The memory is about 4 MB, less for a limit below 8 MB. The sample shrinks if it brings more than
 * 20,000 events a second, or more keys than the table holds. Compression shrinks it too.
 *
 * Private to store/; store_size_report() has the result. Tested in t/unit/store/sizing/sizing.c and
 * t/scenarios/sizing.py.
 */
#pragma once
#include "store/sizing/sizing_feed.h"

struct sizing;
struct store;
struct store_ctx;

/* Sets s->sizing and s->feed. Returns false if out of memory. */
bool sizing_init(struct store *s);
/* Also after a failed or no sizing_init(). */
void sizing_fini(struct store *s);
/* Makes the next tick forget the past reads, but not the simulated caches. Any thread. */
void sizing_reset(struct store *s);
/* Simulates up to `budget` events. Returns true if there are more. For store_tick(). */
bool sizing_tick(struct store_ctx *c, unsigned budget);
