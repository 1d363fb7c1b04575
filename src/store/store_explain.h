/*
 * store_explain.h - tells where a key's value is, or why the key is gone.
 *
 * Nothing here counts as an access.  Tested in t/unit/store/explain.c.
 */
#pragma once
#include "base/slice.h"
#include "types/key_fate.h"

#define STORE_EXPLAIN_NO_ANSWER KEY_FATE_KINDS
#define STORE_EXPLAIN_EVERY     8u /* keys for one sampled key */

struct store_ctx;
struct store_txn;

/* Locks the key briefly, and changes nothing. */
struct key_fate store_explain(struct store_ctx *c, struct slice key);
/* As store_remove(), for another cause than a client's deletion. */
void store_remove_as(struct store_txn *t, enum key_fate_kind cause);

/* Returns why a read has just missed.  KEY_FATE_NONE: the store has never had the key.
 * STORE_EXPLAIN_NO_ANSWER: it is an old miss, of which the cause may be forgotten.  Takes no lock.
 */
enum key_fate_kind store_explain_miss(struct store_ctx *c, uint64_t hash);
/* The same, but answers only for old misses of sampled keys.  It is KEY_FATE_DROPPED for a part of
 * those keys that does not depend on their causes. */
enum key_fate_kind store_explain_old_miss(struct store_ctx *c, uint64_t hash);
/* Counts an old miss of a sampled key.  Returns about how many the key has had in this period since
 * its last removal, up to 15. */
unsigned store_explain_count_repeat(struct store_ctx *c, uint64_t hash, unsigned period);

/* True for the sampled keys. */
static inline bool
store_explain_samples(uint64_t hash)
{
    return __builtin_expect((hash >> 32) % STORE_EXPLAIN_EVERY == 0, 0);
}
