/*
 * key_scope.h - describes a set of keys by prefixes, such as "a:, but not a:b:".
 *
 * Each entry is a prefix that includes or excludes its keys. The longest entry of a key decides,
 * and a key without one is excluded. The prefix may be empty. An entry is one number, which is part
 * of the disk format and the cluster protocol. From its lowest bit on:
 *
 *     includes (1 bit) . length (8) . first byte (8) . the top of the prefix's hash (47)
 *
 * The id of a scope is the sum of a digest of each entry. So entries may arrive in any order, and
 * their receiver knows when it has all. Tested in t/unit/store/replica/prefix_scopes.c.
 */
#pragma once
#include "base/hash.h"
#include "base/slice.h"

#define KEY_SCOPE_ENTRIES  1280u /* the prefixes of pools_file and of write_levels, and one more */
#define KEY_SCOPE_INCLUDES UINT64_C(1)
/* Excludes the empty prefix, which changes nothing. It says that the scope is no flush_all. */
#define KEY_SCOPE_NO_FLUSH UINT64_C(0)

struct key_scope {
    uint32_t id, count;
    uint64_t entry[KEY_SCOPE_ENTRIES];
};

/* The prefix has at most 255 bytes. */
static inline uint64_t
key_scope_entry(struct slice prefix, bool includes)
{
    if (prefix.len == 0) {
        return includes;
    }
    return hash_bytes(prefix.ptr, prefix.len) >> 17 << 17 | (uint64_t)(uint8_t)prefix.ptr[0] << 9 |
           prefix.len << 1 | includes;
}

static inline uint8_t
key_scope_length(uint64_t entry)
{
    return (uint8_t)(entry >> 1);
}

static inline uint8_t
key_scope_first_byte(uint64_t entry)
{
    return (uint8_t)(entry >> 9);
}

static inline uint32_t
key_scope_digest(uint64_t entry)
{
    return (uint32_t)hash_bytes(&entry, sizeof entry);
}

/* Returns false if the scope is full. */
static inline bool
key_scope_add(struct key_scope *scope, struct slice prefix, bool includes)
{
    uint64_t entry = key_scope_entry(prefix, includes);

    for (uint32_t i = 0; i < scope->count; i++) {
        if (scope->entry[i] == entry) {
            return true;
        }
    }
    if (scope->count == KEY_SCOPE_ENTRIES) {
        return false;
    }
    scope->entry[scope->count++] = entry;
    scope->id += key_scope_digest(entry);
    return true;
}
