/*
 * refill_table.h - remembers which missing keys a client is computing, and which none has stored.
 *
 * The first miss takes a claim (claim.h), and the write ends it. A claim that passes its deadline
 * bars the key: its misses neither claim nor wait, as with Varnish's hit-for-miss.
 * - While the key stays absent, each miss renews the bar. It ends REFILL_TABLE_BAR after the last.
 * - A late write lifts the bar, unless readers have waited in vain. Then it lasts REFILL_TABLE_BAR.
 *
 * A delete makes an open claim vacant, because its holder may have read the old data. The next miss
 * takes it over with the same deadline, so a key that is only ever deleted is barred too.
 *
 * A holder that closes its connection leaves the claim vacant too. After the first holder, the next
 * miss gets a new deadline. After later ones it does not: the readers of a flag that is never
 * stored would otherwise wait for each other without end.
 *
 * Keys are told apart by 29 bits of their hash. A key that finds no cell is not remembered. It may
 * take the cell of a key that has missed only once, so a scan displaces no bar of a hot key.
 *
 * Any thread; no lock. Tested in t/unit/node/core/refill_table.c.
 */
#pragma once
#include "node/core/claim.h"

#define REFILL_TABLE_BAR   (10 * USEC_PER_SEC)
#define REFILL_TABLE_CELLS 131072U
#define REFILL_TABLE_FINAL UINT64_C(0x8000) /* in a claim's tag: no holder gets a new deadline */

struct refill_table;

enum refill_table_result {
    REFILL_TABLE_NOTHING, /* the key is barred, or there is no room */
    REFILL_TABLE_TAKEN,
    REFILL_TABLE_CLAIMED, /* by an earlier miss */
};

/* Returns NULL if out of memory. The caller frees the result with free(). */
struct refill_table *refill_table_new(void);

/* Notes a miss. A new claim gets the deadline. *ret is the key's claim, without CLAIM_AWAITED. */
enum refill_table_result refill_table_miss(struct refill_table *t, uint64_t hash, usec_t now,
                                           usec_t deadline, uint64_t *ret);
/* Notes a write. Returns true if readers wait for it. */
bool refill_table_store(struct refill_table *t, uint64_t hash, usec_t now);
/* Note a delete of that key, or of any. Return true if readers wait for a claim that is now vacant.
 */
bool refill_table_vacate(struct refill_table *t, uint64_t hash, usec_t now);
bool refill_table_vacate_all(struct refill_table *t, usec_t now);
/* Notes that the holder of that claim has gone. Returns true if readers wait for it. */
bool refill_table_leave(struct refill_table *t, uint64_t hash, uint64_t claim, usec_t now);
/* Returns true once after each such result: one of those readers has to compute the key. */
bool refill_table_take_loss(struct refill_table *t, uint64_t hash, usec_t now);
/* Returns the cell of the key's claim or bar, with its content in *ret; or NULL. */
claim_cell *refill_table_find(struct refill_table *t, uint64_t hash, usec_t now, uint64_t *ret);
