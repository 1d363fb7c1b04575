/*
 * store_explain.h - tells where a key's value is, or why the key is gone.
 *
 * Nothing here counts as an access.  Tested in t/unit/store/explain.c.
 */
#pragma once
#include "base/slice.h"
#include "types/key_fate.h"

#define STORE_EXPLAIN_NO_ANSWER KEY_FATE_KINDS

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

/* True for the sampled keys, which are one in 32. */
static inline bool
store_explain_samples(uint64_t hash)
{
    return __builtin_expect((hash & UINT64_C(31) << 32) == 0, 0);
}
