/*
 * removal_note.h - represents one piece of what a store remembers of removed records.
 *
 * store/replica/removals.h produces and consumes these notes.  Snapshots and the cluster protocol
 * carry them in the encoding of proto/block.h.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

enum removal_note_kind {
    REMOVAL_NOTE_FLOOR,    /* keys with the top 12 bits of hash may have had versions up to this */
    REMOVAL_NOTE_KEY,      /* the key with this hash has had this version */
    REMOVAL_NOTE_WORD,     /* a word of a Bloom filter of keys with versions up to this */
    REMOVAL_NOTE_OLD_WORD, /* the same of a filter that may be overloaded */
    REMOVAL_NOTE_PREFIX,   /* keys with the prefix of this hash are deleted up to this version */
    REMOVAL_NOTE_KINDS
};

struct removal_note {
    enum removal_note_kind kind;
    bool is_learned;  /* another node has removed the records */
    uint16_t touches; /* KEY: of that version */
    uint8_t scale;    /* words: the size of their table; PREFIX: its length in bytes */
    uint32_t index;   /* words: the position in it */
    uint64_t hash;    /* words: their bits */
    uint64_t version;
};

/* True if a KEY is of a newer record than that. A touch keeps the version, and may have made the
 * record expire sooner. */
static inline bool
removal_note_outdates(const struct removal_note *key, uint64_t version, uint32_t touches)
{
    return key->version > version || (key->version == version && key->touches > touches);
}
