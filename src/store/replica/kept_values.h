/*
 * kept_values.h - keeps copies of values that other nodes have sent, for conditional reads.
 *
 * A copy is found by its key's hash, and carries the tag under which the primary has sent it. It
 * may be outdated, so the caller must have the primary confirm that tag. The copies
 * are no items: scans, snapshots and replication never see them.
 *
 * They are in one ring buffer, which overwrites the oldest. A copy that is read shortly before its
 * end is written again. A value is admitted when it arrives for the second time with the same tag,
 * or at once if the key's previous copy was read more than once.
 *
 * Memory is taken as it is used, and counts against the store's limit. The ring may take a quarter
 * of the limit while that much is free. It shrinks to 1/64 before the store evicts anything, and to
 * nothing in a store that does not evict. It also returns more than 1/64 when no value has been
 * offered or read for five seconds. See also store_config.kept.
 *
 * Reads take no lock. Writers hold a spin lock, which is a leaf, for one piece at a time.
 * Tested in t/unit/store/replica/kept_values.c and t/stress/kept_values.c.
 */
#pragma once
#include "base/slice.h"
#include "base/spin.h"
#include <stddef.h>
#include <stdint.h>

struct store_ctx;

/* Part of struct store, and private to store/. Zeroed: it has no memory yet. */
struct kept_values {
    _Atomic size_t capacity;  /* bytes of index and ring; 0: nothing is kept */
    _Atomic bool can_yield;   /* the capacity is above that of a full store */
    _Atomic uint32_t used_at; /* store second of the last offer or read */
    _Atomic size_t reserved;  /* bytes of address space; 0: none yet */
    char *base;               /* the index, followed by the ring */
    _Atomic uint64_t *ring;
    struct spin resizing; /* precedes lock, and those of classes */
    struct spin lock;     /* for writes to the ring, head and used */
    size_t used;          /* bytes of the ring that have been written */
    /* Position of the next copy: a lap and an offset. The lap behind it is valid. */
    alignas(64) _Atomic uint64_t head;
    alignas(64) _Atomic uint32_t clock; /* counts the bytes of all offers */
};

/* Describes a copy. */
struct kept_value {
    uint64_t hash, tag;
    uint32_t len;
    uint32_t written;  /* bytes that kept_values_write() has taken */
    uint64_t position; /* private */
};

/* Looks for a copy and counts a read of it. Returns false if there is none. */
bool kept_values_find(struct store_ctx *c, uint64_t hash, struct kept_value *ret);
/* Copies its v->len bytes to out. Returns false if it has been overwritten meanwhile. */
bool kept_values_read(struct store_ctx *c, const struct kept_value *v, char *out);
/* The same, but it never writes the copy again, and so takes no lock. */
bool kept_values_peek(struct store_ctx *c, const struct kept_value *v, char *out);
/* Forgets the copy of a key, if there is one. */
void kept_values_drop(struct store_ctx *c, uint64_t hash);

/* Reports that the value with v's hash, tag and len is arriving, and drops a copy with another tag.
 * Returns true if the value is worth keeping; pass its bytes to kept_values_write() then. */
bool kept_values_offer(struct store_ctx *c, struct kept_value *v);
/* The same for a value that is worth keeping at first sight. The tag 0 replaces any copy. */
bool kept_values_admit(struct store_ctx *c, struct kept_value *v);
/* False if a value of that length is too long to be kept now. */
bool kept_values_fits(struct store_ctx *c, uint32_t len);
/* Adds the next bytes. The last ones make the copy visible. Returns true if it awaits more; false
 * if it is complete, too long or overwritten. The caller may give up at any time. */
bool kept_values_write(struct store_ctx *c, struct kept_value *v, struct slice bytes);

/* -- for store/ -------------------------------------------------------------------------------- */

/* Adapts the capacity to the limit and the free memory. A change drops all copies. */
void kept_values_tick(struct store_ctx *c);
/* Shrinks to the capacity of a full store. The caller holds no lock but a bucket's. */
void kept_values_yield(struct store_ctx *c);
void kept_values_fini(struct kept_values *k);
