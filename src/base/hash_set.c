#include "base/hash_set.h"

#include <stdlib.h>

#define SLOTS_MIN 8u

/* Returns the slot that has the hash, or the free one for it. */
static uint64_t *
table_find(const struct hash_set_table *t, uint64_t hash)
{
    /* The high half, because a scan of a hash table brings keys with equal low bits together. */
    uint32_t at = (uint32_t)(hash >> 32) & (t->cap - 1);

    while (t->slot[at] != 0 && t->slot[at] != hash) {
        at = (at + 1) & (t->cap - 1);
    }
    return &t->slot[at];
}

static bool
table_grow(struct hash_set *set, struct hash_set_table *t)
{
    struct hash_set_table old = *t;
    uint32_t cap = old.cap > 0 ? 2 * old.cap : SLOTS_MIN;

    t->slot = cap > old.cap ? calloc(cap, sizeof *t->slot) : NULL;
    if (t->slot == NULL) {
        *t = old;
        return false;
    }
    t->cap = cap;
    for (uint32_t i = 0; i < old.cap; i++) {
        if (old.slot[i] != 0) {
            *table_find(t, old.slot[i]) = old.slot[i];
        }
    }
    set->bytes += (cap - old.cap) * sizeof *t->slot;
    free(old.slot);
    return true;
}

enum hash_set_result
hash_set_add(struct hash_set *set, uint64_t hash)
{
    struct hash_set_table *t = &set->table[(hash >> 24) % HASH_SET_TABLES];
    uint64_t *slot;

    hash += hash == 0;
    if (t->count >= t->cap / 4 * 3 && !table_grow(set, t)) {
        return HASH_SET_NO_MEMORY;
    }
    slot = table_find(t, hash);
    if (*slot == hash) {
        return HASH_SET_PRESENT;
    }
    *slot = hash;
    t->count++;
    return HASH_SET_ADDED;
}

bool
hash_set_has(const struct hash_set *set, uint64_t hash)
{
    const struct hash_set_table *t = &set->table[(hash >> 24) % HASH_SET_TABLES];

    hash += hash == 0;
    return t->cap > 0 && *table_find(t, hash) == hash;
}

void
hash_set_fini(struct hash_set *set)
{
    for (unsigned i = 0; i < HASH_SET_TABLES; i++) {
        free(set->table[i].slot);
    }
    *set = (struct hash_set){ 0 };
}
