/*
 * removal_note.h - represents one piece of what a store remembers of removed records.
 *
 * store/replica/removals.h produces and consumes these notes.  Snapshots and the cluster protocol
 * carry them in the encoding of proto/block.h.
 */
#pragma once
#include <stdint.h>

/* A KEY with one of these hashes saves a member of struct store_region_marks. */
#define REMOVAL_NOTE_MARK_HASH  UINT64_C(0x52474e5f4d41524b)
#define REMOVAL_NOTE_SINCE_HASH UINT64_C(0x52474e53494e4345)

enum removal_note_kind {
    REMOVAL_NOTE_FLOOR,    /* keys with the top 12 bits of hash may have had versions up to this */
    REMOVAL_NOTE_KEY,      /* the key with this hash has had this version */
    REMOVAL_NOTE_WORD,     /* a word of a Bloom filter of keys with versions up to this */
    REMOVAL_NOTE_OLD_WORD, /* the same of a filter that may be overloaded */
    REMOVAL_NOTE_PREFIX,   /* keys with the prefix of this hash are deleted up to this version */
    REMOVAL_NOTE_SCOPE_ENTRY, /* hash is an entry of the scope with the id in index: key_scope.h */
    /* That scope was flushed at this version. hash: the version at which the command applies, which
     * is later if it has a delay; 0 if the note only tells of keys that are gone. */
    REMOVAL_NOTE_SCOPE_FLUSH,
    REMOVAL_NOTE_RUN, /* the next notes, as many as hash says, are words with its digest */
    REMOVAL_NOTE_KINDS
};

struct removal_note {
    enum removal_note_kind kind;
    bool is_learned;  /* another node has removed the records */
    bool is_local;    /* KEY: its pool does not have regions=writes; this is not encoded */
    bool is_strict;   /* words: of a filter without the keys at level one */
    uint16_t touches; /* KEY: of that version; PREFIX: see store_has_room_for_prefix() */
    uint8_t scale;    /* words: the size of their table; PREFIX: its length in bytes */
    uint32_t index;   /* words: the position in it */
    /* A digest of types/pools.h, or 0. KEY: the key is at level one by such a table. Words: the
     * strict words of their run have all their keys that are above level one by it. */
    uint32_t digest;
    uint64_t hash; /* words: their bits */
    uint64_t version;
};

/* Gives a decoded word the digest of its run. Call it for each note of a sequence without gaps;
 * *run starts zeroed. */
static inline void
removal_note_follow(struct removal_note *run, struct removal_note *note)
{
    if (note->kind == REMOVAL_NOTE_RUN) {
        *run = *note;
    } else if (run->hash > 0) {
        run->hash--;
        note->digest = run->digest;
    }
}

static inline bool
removal_note_is_of_scope(const struct removal_note *note)
{
    return note->kind == REMOVAL_NOTE_SCOPE_ENTRY || note->kind == REMOVAL_NOTE_SCOPE_FLUSH;
}

/* True if it is for store/replica/prefix_rules.h. */
static inline bool
removal_note_is_rule(const struct removal_note *note)
{
    return note->kind == REMOVAL_NOTE_PREFIX || removal_note_is_of_scope(note);
}

/* True if a KEY is of a newer record than that. A touch keeps the version, and may have made the
 * record expire sooner. */
static inline bool
removal_note_outdates(const struct removal_note *key, uint64_t version, uint32_t touches)
{
    return key->version > version || (key->version == version && key->touches > touches);
}
