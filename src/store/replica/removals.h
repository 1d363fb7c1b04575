/*
 * removals.h - remembers, key by key, the versions of records that have left the store.
 *
 * A node that was away may bring a record that was overwritten or deleted meanwhile.  This table
 * recognizes such a record after the newer one has expired or was evicted.
 *
 * A key belongs to one bucket.  The bucket keeps its 32 latest changes exactly, with their key
 * hashes.  Earlier ones move into Bloom filters, which know only their highest version and can
 * match other keys: a match is a doubt, not a proof.  A full filter is followed by a new one.  The
 * third and older ones are merged, so that doubts increase gradually and only for older versions.
 * What other nodes have removed has filters of its own.
 *
 * Where keys at level one are mixed with others, their evictions must not cast doubt on those. So a
 * third, strict set of filters gets all keys that are not known to be at level one. A key above
 * that level is in doubt only if these match too. Levels can change, and differ between nodes. So a
 * note names its levels by a digest, and counts as strict unless that is the table's own.
 *
 * Versions below the horizon are of no use to any node that is away.  They only raise one floor,
 * which casts doubt on all keys.  Release 0.2.0 knows nothing but floors, one for each of 4,096
 * parts of the keys; those are kept beside it.
 *
 * Private to store/.  Any thread; a bucket's spin lock is a leaf.  Tested in
 * t/unit/store/replica/removals.c.
 */
#pragma once
#include "store/store_replication.h"
#include "types/pools.h"
#include "types/removal_note.h"

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

/* A note on a key with this hash sets `lost`. Older releases take it for that of any key. */
#define REMOVALS_LOST_HASH UINT64_C(0x4c4f53544e4f5445)

/* A write that finds no key is noted under the key's hash with these bits flipped, as the removal
 * of a key that no store has.  They select neither the bucket nor the part. */
#define REMOVALS_MISS_BITS UINT64_C(0x000d1f5500000000)

#define REMOVALS_SCALE_MAX 95u /* the index of a word has 32 bits */

struct removals_bucket;

struct removals {
    struct removals_bucket *buckets;
    uint64_t *words;                   /* of all filters; untouched until a filter is needed */
    uint32_t count;                    /* of buckets; 0: there are only floors */
    uint8_t scale;                     /* that count, as in a note */
    const struct pools *_Atomic pools; /* tells the levels; may be NULL */
    _Atomic uint64_t horizon;
    _Atomic uint64_t whole;               /* see store_none_away_at() */
    _Atomic uint64_t not_held;            /* the complement of store_hold_removals() */
    _Atomic uint64_t mark, since;         /* struct store_region_marks */
    _Atomic uint64_t forgotten;           /* the floor of versions below the horizon */
    _Atomic uint64_t lost;                /* removals up to this version may be unknown */
    _Atomic uint64_t newest_word;         /* highest version of words from notes */
    _Atomic uint64_t newest[STORE_PARTS]; /* highest version of the other removals */
    _Atomic uint64_t floor[STORE_PARTS];  /* from notes */
};

/* What is known of one key.  A version of 0 means nothing. */
struct removals_match {
    struct removal_note exact; /* the key has certainly had this version */
    uint64_t own;              /* it may have had versions up to this on this node, */
    uint64_t learned;          /* ... or on other nodes, */
    uint64_t floor;            /* ... or by a floor */
    uint64_t exact_above;      /* this node's removals of higher versions are all known exactly */
};

/* Sizes a zeroed table for a store of so many bytes.  Returns false if out of memory. */
bool removals_init(struct removals *r, uint64_t memory_bytes);
/* A zeroed table is allowed. */
void removals_fini(struct removals *r);

/* Forgets all removals. */
void removals_clear(struct removals *r);
/* Takes a note; ignores one that is malformed.  now is the current version. */
void removals_add(struct removals *r, const struct removal_note *note, uint64_t now);
/* Tells that the store has a record again, as when a replica fetches the value of a touch.  A note
 * on that version then neither enters a filter nor is read: it would cast doubt on that record.
 * This lasts until the key's next note, or until removals_on_dropped(). */
void removals_on_stored(struct removals *r, uint64_t hash, uint64_t version, uint32_t touches);
/* Tells that the key's record leaves the store without a note, so that its earlier one counts. */
void removals_on_dropped(struct removals *r, uint64_t hash);
struct removals_match removals_find(struct removals *r, struct slice key, uint64_t hash);
/* True if over 1 % of the keys in that hash's bucket are in doubt at that version by chance. */
bool removals_are_crowded(struct removals *r, uint64_t hash, uint64_t version);
/* Returns a version that is not below any removal of a key in that part. */
uint64_t removals_newest(const struct removals *r, unsigned part);
/* See store_read_removals(). */
bool removals_read(struct removals *r, uint64_t *cursor, struct store_removals *ret);

static inline unsigned
removals_part(uint64_t hash)
{
    return (unsigned)(hash >> STORE_PART_SHIFT);
}
