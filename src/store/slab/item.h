/*
 * item.h - defines the memory layout of an item.
 *
 * A chunk of the arena is one of four kinds: free, an item in the table, a piece of a large value,
 * or private (being filled by the thread that allocated it).  All start with the same words:
 *
 *     version   u64   HLC stamp (item) | next piece (piece) | next free chunk of the page (free)
 *     meta      u32   key length 8 | size 12 | bits 12 (item) | bytes in it 20 | mark (piece) | 0
 *     seen      u32   reads so far, up to 3 | fetched << 2 | access stamp << 3 (item_age.h)
 *
 * An item continues with these optional parts, selected by its bits,
 *
 *     BIG       u32 value bytes, u32 references, u64 first piece     16 bytes
 *     EXT       u32 expires, u16 touches, u16 client flags            8 bytes
 *     FLAGS32   u32 client flags that need more than 16 bits          8 bytes
 *     CAS       u64 cas unique chosen by a client (meta E)            8 bytes
 *
 * then the key, which starts at a multiple of 8, and directly after it the value.  An item of a
 * short value without expiry or flags costs 16 bytes.  Values of ITEM_BIG bytes and more are BIG
 * (with EXT, FLAGS32 and, unless clients see none, CAS, which are negligible at that size):
 * readers hold them by reference instead of copying them.
 *
 * A SHORT item has no optional part and no `seen` word: its key starts at byte 12.  Its meta word
 * keeps the reads and a shorter stamp in the bits that it does not need; item_meta() hides them:
 *
 *     key length 5 | reads 3 | size 6 | stamp 13 | bits 5
 *
 * Items persist in the memory file: a layout change needs a new RESTART_FORMAT (restart.h).
 *
 * Readers look at items while writers reuse them; a bucket's sequence tells them afterwards.  So
 * every word that a reader may see is read and written by relaxed atomics, eight bytes at a time.
 * meta and seen of a linked item change only under its bucket's lock, except for a short stamp.
 */
#pragma once
#include "base/slice.h"
#include <assert.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct item {
    _Atomic uint64_t version;
    _Atomic uint32_t meta;
    _Atomic uint32_t seen; /* SHORT: the start of the key */
};
static_assert(sizeof(struct item) == 16, "an item's header is 16 bytes");

#define ITEM_BIG 4096u /* bytes of value; from here on values are pinned, not copied */

#define ITEM_SIZE_SHIFT 8
#define ITEM_SIZE_MASK  0xfffu

enum item_kind { ITEM_FREE, ITEM_LINKED, ITEM_PIECE, ITEM_PRIVATE };

enum item_bits {
    ITEM_KEY_BINARY = 1 << 20,
    ITEM_COMPRESSED = 1 << 21, /* compressed_item.h, packed_value.h or stub_layout.h */
    ITEM_TEMP = 1 << 22,       /* evicted last: tuning.temporary_ttl; only with EXT */
    ITEM_IS_BIG = 1 << 23,
    ITEM_HAS_EXT = 1 << 24,
    ITEM_HAS_FLAGS = 1 << 25,
    ITEM_HAS_CAS = 1 << 26,
    ITEM_SHORT = 1 << 27,
    ITEM_STALE = 1 << 28,
    ITEM_WIN_SENT = 1 << 29,
    ITEM_TOMBSTONE = 1 << 30,
};
#define ITEM_IS_LINKED (1u << 31)
#define ITEM_LAYOUT (ITEM_IS_BIG | ITEM_HAS_EXT | ITEM_HAS_FLAGS | ITEM_HAS_CAS)
#define ITEM_MARKS  (ITEM_TOMBSTONE | ITEM_STALE | ITEM_WIN_SENT)
#define ITEM_UNVERIFIED (ITEM_TOMBSTONE | ITEM_STALE) /* its value may be outdated: verify.c */
#define ITEM_LEFTOVER   (ITEM_TOMBSTONE | ITEM_WIN_SENT) /* see store_flash.h */

#define SHORT_HEADER      12u
#define SHORT_KEY_MIN     4u
#define SHORT_KEY_MAX     31u
#define SHORT_VALUE_MAX   47u /* longer ones may be compressed */
#define SHORT_READS_SHIFT 5
#define SHORT_STAMP_SHIFT 14
#define SHORT_STAMPS      8192u
#define SHORT_STAMP_MASK  ((SHORT_STAMPS - 1) << SHORT_STAMP_SHIFT)
#define SHORT_SEEN_MASK   (SHORT_STAMP_MASK | SEEN_READS << SHORT_READS_SHIFT)

/* True if these lengths fit the SHORT form, and it saves a step of 8 bytes. */
static inline bool
item_may_be_short(uint32_t key_len, uint32_t value_len)
{
    return value_len <= SHORT_VALUE_MAX && key_len >= SHORT_KEY_MIN && key_len <= SHORT_KEY_MAX &&
           (key_len + value_len - 1) % 8 < 4 && key_len + value_len > 16;
}

/* The BIG part, at offset 16. */
struct item_big {
    _Atomic uint32_t size;  /* bytes of the value */
    _Atomic uint32_t refs;  /* 1 for being linked or private, and one for each reader */
    _Atomic uint64_t piece; /* handle of the first piece; 0: the value lies behind the key */
};

/* Marks a private BIG item that still lacks pieces (store_extend()); never set on a linked item.
 * Uses the size field, which BIG items do not need. */
#define ITEM_GROWS (1u << ITEM_SIZE_SHIFT)
/* Likewise marks an item in the heap that gets its bytes as they are read (unfolding.h). */
#define ITEM_UNFOLDS (2u << ITEM_SIZE_SHIFT)

/* A piece of a large value. version: handle of the next piece, 0 at the end. */
struct piece {
    struct item head;
    _Atomic uint64_t owner; /* handle of its item */
};
#define PIECE_HEADER     ((uint32_t)sizeof(struct piece))
#define PIECE_BYTES_MASK 0xfffffu /* of meta; a page is 1 MiB at most */
#define PIECE_MARK       ((uint32_t)ITEM_TEMP) /* its other bits; no item has this one alone */

/* True if a private item still lacks memory for its value. */
static inline bool
meta_grows(uint32_t meta)
{
    return (meta & (ITEM_IS_BIG | ITEM_GROWS)) == (ITEM_IS_BIG | ITEM_GROWS);
}

#define SEEN_FREQ_MASK 3u
#define SEEN_FETCHED   4u
#define SEEN_READS     (SEEN_FETCHED | SEEN_FREQ_MASK)
#define SEEN_SPARE     SEEN_FETCHED /* without a read, which no other item has: STORE_SPARE */
#define SEEN_SHIFT     3

static inline bool
seen_is_spare(uint32_t seen)
{
    return (seen & SEEN_READS) == SEEN_SPARE;
}

static inline bool
seen_is_fetched(uint32_t seen)
{
    return (seen & SEEN_READS) > SEEN_SPARE;
}

/* The meta word as it is stored. */
static inline uint32_t
item_load_meta(const struct item *it)
{
    return atomic_load_explicit(&it->meta, memory_order_relaxed);
}

static inline void
item_store_meta(struct item *it, uint32_t word)
{
    atomic_store_explicit(&it->meta, word, memory_order_relaxed);
}

static inline uint32_t
item_meta(const struct item *it)
{
    uint32_t word = item_load_meta(it);

    return word & ITEM_SHORT ? word & ~SHORT_SEEN_MASK : word;
}

/* Sets and clears marks or ITEM_IS_LINKED; other bits only if the item is not SHORT. */
static inline void
item_change_bits(struct item *it, uint32_t clear, uint32_t set)
{
    item_store_meta(it, (item_load_meta(it) & ~clear) | set);
}

static inline enum item_kind
meta_kind(uint32_t meta)
{
    return meta & ITEM_IS_LINKED                      ? ITEM_LINKED
           : meta == 0                                ? ITEM_FREE
           : (meta & ~PIECE_BYTES_MASK) == PIECE_MARK ? ITEM_PIECE
                                                      : ITEM_PRIVATE;
}

static inline enum item_kind
item_kind(const struct item *chunk)
{
    return meta_kind(item_load_meta(chunk));
}

static inline bool
meta_is_unverified(uint32_t meta)
{
    return (meta & ITEM_UNVERIFIED) == ITEM_UNVERIFIED;
}

static inline bool
meta_is_leftover(uint32_t meta)
{
    return (meta & ITEM_MARKS) == ITEM_LEFTOVER;
}

/* True for a tombstone, also an unverified one: that has all three marks. */
static inline bool
meta_is_deletion(uint32_t meta)
{
    return (meta & ITEM_MARKS) == ITEM_TOMBSTONE || (meta & ITEM_MARKS) == ITEM_MARKS;
}

static inline uint32_t
meta_key_len(uint32_t meta)
{
    return meta & 0xff;
}

/* Bytes before the key. */
static inline uint32_t
meta_key_at(uint32_t meta)
{
    static const uint8_t by_layout[32] = {
        16, 32, 24, 40, 24, 40, 32, 48, 24, 40, 32, 48, 32, 48, 40, 56, /* BIG 16, the others 8 */
        12, 12, 12, 12, 12, 12, 12, 12, 12, 12, 12, 12, 12, 12, 12, 12, /* SHORT */
    };
    static_assert((ITEM_LAYOUT | ITEM_SHORT) == 31 * ITEM_IS_BIG, "these bits are the index");

    return by_layout[meta / ITEM_IS_BIG % 32];
}

/* Bytes before the value. */
static inline uint32_t
meta_value_at(uint32_t meta)
{
    return meta_key_at(meta) + meta_key_len(meta);
}

static inline uint32_t
piece_bytes(const struct item *piece)
{
    return item_load_meta(piece) & PIECE_BYTES_MASK;
}

static inline void
piece_set_bytes(struct item *piece, uint32_t n)
{
    assert(n > 0 && n <= PIECE_BYTES_MASK);
    item_store_meta(piece, PIECE_MARK | n);
}

static inline uint64_t
item_load_version(const struct item *it)
{
    return atomic_load_explicit(&it->version, memory_order_relaxed);
}

static inline void
item_store_version(struct item *it, uint64_t v)
{
    atomic_store_explicit(&it->version, v, memory_order_relaxed);
}

/* The SEEN_READS bits; item_age_seen() has the stamp as well. */
static inline uint32_t
item_reads(const struct item *it)
{
    uint32_t word = item_load_meta(it);

    return SEEN_READS & (word & ITEM_SHORT ? word >> SHORT_READS_SHIFT
                                           : atomic_load_explicit(&it->seen, memory_order_relaxed));
}

/* The word at a byte offset that is a multiple of 8. */
static inline _Atomic uint64_t *
item_word(const struct item *it, uint32_t at)
{
    return (_Atomic uint64_t *)((uintptr_t)it + at);
}

static inline uint64_t
item_load_word(const struct item *it, uint32_t at)
{
    return atomic_load_explicit(item_word(it, at), memory_order_relaxed);
}

static inline void
item_store_word(struct item *it, uint32_t at, uint64_t v)
{
    atomic_store_explicit(item_word(it, at), v, memory_order_relaxed);
}

static inline struct item_big *
item_big(const struct item *it)
{
    return (struct item_big *)((uintptr_t)it + 16);
}

/* Bytes of the value as it is stored, of any item. */
static inline uint32_t
item_size(const struct item *it, uint32_t meta)
{
    return meta & ITEM_IS_BIG ? atomic_load_explicit(&item_big(it)->size, memory_order_relaxed)
                              : meta >> ITEM_SIZE_SHIFT & ITEM_SIZE_MASK;
}

/* The handle of the first piece; 0: the value is not in pieces. */
static inline uint64_t
item_first_piece(const struct item *it, uint32_t meta)
{
    return meta & ITEM_IS_BIG ? atomic_load_explicit(&item_big(it)->piece, memory_order_relaxed)
                              : 0;
}

/* See packed_value.h. */
#define PACKED_NOTE_AT   40u /* the FLAGS32 word of a BIG item */
#define PACKED_IN_VAIN   1u  /* the note of a plain item that does not compress */

static inline bool
meta_is_packed(uint32_t meta)
{
    return (meta & (ITEM_IS_BIG | ITEM_COMPRESSED)) == (ITEM_IS_BIG | ITEM_COMPRESSED);
}

/* Of a BIG item: its value's length if it is packed, else 0 or PACKED_IN_VAIN. */
static inline uint32_t
packed_note(const struct item *it)
{
    return (uint32_t)(item_load_word(it, PACKED_NOTE_AT) >> 32);
}

/* The item is private, or its bucket is locked. */
static inline void
packed_set_note(struct item *it, uint32_t note)
{
    item_store_word(it, PACKED_NOTE_AT,
                    (uint32_t)item_load_word(it, PACKED_NOTE_AT) | (uint64_t)note << 32);
}

/* The EXT word in parts; all zero without one. */
struct item_ext {
    uint32_t expires;
    uint16_t touches;
    uint16_t flags;
};

static inline uint32_t
meta_ext_at(uint32_t meta)
{
    return meta & ITEM_IS_BIG ? 32 : 16;
}

static inline struct item_ext
item_ext(const struct item *it, uint32_t meta)
{
    if (!(meta & ITEM_HAS_EXT)) {
        return (struct item_ext){ 0, 0, 0 };
    }
    uint64_t w = item_load_word(it, meta_ext_at(meta));
    return (struct item_ext){ (uint32_t)w, (uint16_t)(w >> 32), (uint16_t)(w >> 48) };
}

static inline void
item_set_ext(struct item *it, uint32_t meta, struct item_ext x)
{
    assert(meta & ITEM_HAS_EXT);
    item_store_word(it, meta_ext_at(meta),
                    x.expires | (uint64_t)x.touches << 32 | (uint64_t)x.flags << 48);
}

static inline uint32_t
item_flags(const struct item *it, uint32_t meta)
{
    if (meta & ITEM_HAS_FLAGS) {
        return (uint32_t)item_load_word(it, meta_ext_at(meta) + (meta & ITEM_HAS_EXT ? 8 : 0));
    }
    return item_ext(it, meta).flags;
}

static inline uint32_t
meta_cas_at(uint32_t meta)
{
    return meta_key_at(meta) - 8;
}

/* The cas that a client chose, or 0. */
static inline uint64_t
item_own_cas(const struct item *it, uint32_t meta)
{
    return meta & ITEM_HAS_CAS ? item_load_word(it, meta_cas_at(meta)) : 0;
}

/* Returns the bytes used in the item's own chunk, without pieces. */
static inline uint32_t
item_chunk_bytes(const struct item *it, uint32_t meta)
{
    uint32_t n = meta_value_at(meta);

    return item_first_piece(it, meta) != 0 ? n : n + item_size(it, meta);
}

/*
 * Copies bytes into a chunk at any offset, by whole relaxed words.  The chunk is the caller's alone
 * (or its bucket is locked); words at both ends keep their other bytes.
 */
void item_put_bytes(struct item *it, uint32_t at, const void *bytes, size_t n);

/*
 * Copies n bytes at offset `at` of a chunk out to room, by whole relaxed words: room is 8-byte
 * aligned and has (n + 14) / 8 * 8 bytes.  Returns where in room the bytes start.
 */
static inline const char *
item_get_bytes(const struct item *it, uint32_t at, uint32_t n, uint64_t *room)
{
    uint32_t skew = at & 7;
    uint32_t words = (skew + n + 7) / 8;
    const _Atomic uint64_t *from = item_word(it, at - skew);

#pragma GCC unroll 4
    for (uint32_t i = 0; i < words; i++) {
        room[i] = atomic_load_explicit(&from[i], memory_order_relaxed);
    }
    return (const char *)room + skew;
}

/* Loads an unaligned word in native byte order. */
static inline uint64_t
word_load(const void *p)
{
    uint64_t w;

    memcpy(&w, p, sizeof w);
    return w;
}

/* True if the first n bytes (1 to 7) of `starts` equal the last n of `ends`. */
static inline bool
word_starts_as_ends(uint64_t starts, uint64_t ends, size_t n)
{
    unsigned others = 64 - 8 * (unsigned)n;

#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    return ((starts << others) ^ ends) >> others == 0;
#else
    return ((starts >> others) ^ ends) << others == 0;
#endif
}

/* True if the item's key at key_at equals key. The lengths must be equal. */
static inline bool
item_key_is(const struct item *it, uint32_t key_at, struct slice key)
{
    const _Atomic uint64_t *w = item_word(it, key_at);
    const char *p = key.ptr;
    size_t n = key.len;
    uint64_t diff = 0;

    if (key_at == SHORT_HEADER) {
        uint32_t start = atomic_load_explicit(&it->seen, memory_order_relaxed);

        if (n < sizeof start || memcmp(&start, p, sizeof start) != 0) {
            return false;
        }
        w = item_word(it, sizeof *it);
        p += sizeof start;
        n -= sizeof start;
    }
    for (; n >= 8; n -= 8, p += 8, w++) {
        diff |= atomic_load_explicit(w, memory_order_relaxed) ^ word_load(p);
    }
    if (n == 0 || diff != 0) {
        return diff == 0;
    }
    uint64_t have = atomic_load_explicit(w, memory_order_relaxed);
    return key.len >= 8 ? word_starts_as_ends(have, word_load(p + n - 8), n)
                        : memcmp(&have, p, n) == 0;
}
