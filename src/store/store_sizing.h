/*
 * store_sizing.h - reports what a store's memory buys, and what other limits would.
 *
 * store_tick() computes the hit ratios (store/sizing/sizing.h) from the threads' counts of hits and
 * misses of gets and touches, which the callers of the store keep. Tested in
 * t/unit/store/sizing/sizing.c and t/unit/store/evict/window.c.
 */
#pragma once
#include "base/clock.h"
#include "types/size_report.h"

struct store;
struct store_txn;

/* Returns false if the store makes no estimate, because it has flash, refuses to evict or limits
 * the number of items. *ret then has only the measured figures. Any thread. */
bool store_size_report(struct store *s, struct size_report *ret);
/* Sets *ret to the time for which eviction spares an item that is written now, at the recent rate
 * of writes. `now` is steady time. Returns false if the store refuses to evict. Any thread. */
bool store_safe_time(const struct store *s, usec_t now, usec_t *ret);
/* Notes that a read (is_read) or a delete has found no item under the lock. A larger store might
 * have had one. store_get() does this by itself. */
void store_note_absent(const struct store_txn *t, bool is_read);
