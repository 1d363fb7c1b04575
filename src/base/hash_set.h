/*
 * hash_set.h - remembers 64-bit hashes, to drop duplicates.
 *
 * The set consists of tables that grow one by one, so that no call copies more than a small part of
 * it. A hash takes 11 to 22 bytes. One thread. Tested in t/unit/base/hash_set.c.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#define HASH_SET_TABLES 256u

/* Zeroed: empty. */
struct hash_set {
    size_t bytes; /* allocated */
    struct hash_set_table {
        uint64_t *slot; /* open addressing; 0: free */
        uint32_t count, cap;
    } table[HASH_SET_TABLES];
};

enum hash_set_result { HASH_SET_ADDED, HASH_SET_PRESENT, HASH_SET_NO_MEMORY };

enum hash_set_result hash_set_add(struct hash_set *set, uint64_t hash);
bool hash_set_has(const struct hash_set *set, uint64_t hash);
/* Frees the memory and leaves an empty set. */
void hash_set_fini(struct hash_set *set);
