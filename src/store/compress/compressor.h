/*
 * compressor.h - declares the state of store_compress(), which is split into four parts.
 *
 *   compressor.c        decides when to compress, and which items
 *   compressor_item.c   replaces one small item by its compressed or plain form
 *   compressor_large.c  the same for a BIG item
 *   compressor_train.c  trains the dictionaries
 *
 * Small values form kinds by the size of their plain chunk; each kind has its own dictionary.
 * The BIG values of up to one block (packed_value.h) are a further kind.
 * Private to store/.  Tested in t/unit/store/compress/compressor.c and t/stress/compressor.c.
 */
#pragma once
#include "base/slice.h"
#include "base/spin.h"
#include "store/slab/slab.h"

struct item_lock;
struct store_ctx;

#define COMPRESSOR_KINDS     6u  /* chunks up to 128, 256 ... 2048 bytes, and larger ones */
#define COMPRESSOR_VALUE_MIN 48u /* bytes */
#define COMPRESSOR_HOT_SLOTS 256u
#define COMPRESSOR_GAIN_MIN  8u /* a value must shrink by one part in so many */

struct compressor_kind {
    unsigned dictionary;    /* id of the current one; 0: values of this kind are left alone */
    uint64_t tried, stored; /* bytes of values before and after, in this window */
    float expected, recent; /* stored / tried at the last training, and in the last window */
    uint32_t epoch, second; /* of the last training */
    uint32_t pause;         /* seconds before the next; grows until a dictionary pays */
};

/* Counts of one pass over all pages. */
struct compressor_pass {
    uint64_t work;       /* chunks looked at; a failed compression counts as several */
    uint64_t compressed; /* items */
    size_t hot_bytes;    /* of hot items that were left plain */
};

/* The pass over the BIG items. */
struct compressor_large {
    struct compressor_kind kind;
    bool pays;         /* lately one has shrunk; otherwise only a few are tried */
    unsigned failures; /* in a row */
    uint32_t page, chunk; /* the next */
    uint32_t began_in; /* the epoch in which this pass began, plus 1; 0: none has */
    uint32_t largest, had; /* bytes of the largest value in this pass, and in the last */
    struct compressor_pass pass;
};

struct compressor {
    /* Read without the lock. */
    _Atomic bool active; /* memory is short, and there are values that shrink */
    _Atomic bool behind; /* see store_compress_is_behind() */
    _Atomic bool overflowed; /* a writer has found no free memory since the reserve was full */
    _Atomic uint64_t hot[COMPRESSOR_HOT_SLOTS]; /* key hashes of compressed items; 0: none */

    struct spin lock; /* taken before all other locks of the store */
    struct compressor_kind kinds[COMPRESSOR_KINDS];
    uint32_t page;             /* the next of this pass */
    uint32_t rest_since, rest; /* epochs before the next pass */
    uint32_t kept_up;          /* last epoch with a reserve, or with time to rest */
    bool exhausted;            /* a whole pass has not filled the reserve */
    bool untimed;              /* the clock stands still: store_compress_all() */
    struct compressor_pass pass;
    struct compressor_large large;
};

/* An unlocked copy of a plain item's value; it may be torn. */
struct compressor_copy {
    struct item *it;
    uint32_t meta;
    struct slice value;
    uint64_t room[ITEM_BIG / 8 + 2];
};

/* compressor.c */
/* True for one in `sample` reads of hot items, by the `seen` word before the read.  Any thread. */
bool compressor_read_is_hot(struct store_ctx *c, uint32_t seen, unsigned sample);
/* Notes a read of a compressed item, with its `seen` word before that.  Any thread, no lock. */
void compressor_note_read(struct store_ctx *c, uint64_t hash, uint32_t seen);

/* compressor_item.c */
/* Returns the kind of a page's plain items, or COMPRESSOR_KINDS if it has none to compress. */
unsigned compressor_page_kind(const struct slab *s, uint32_t page);
/* True for a linked, plain item with a value of a suitable size. */
bool compressor_accepts(uint32_t meta);
/* Judges by up to 128 bytes from its middle. */
bool compressor_looks_random(struct slice value);
/* Copies the value of an accepted item.  Returns false if it looks like random bytes. */
bool compressor_copy(const struct slab *s, struct item *it, uint32_t meta,
                     struct compressor_copy *ret);
/* Returns the bytes to store for a value: the compressed ones if that gains enough. */
size_t compressor_stored_len(size_t plain_len, size_t compressed_len);

/* Where the chunk for a compressed item may come from.  No source evicts an item within the window
 * (evict_rank.h); the result is then COMPRESSOR_NO_ROOM. */
enum compressor_source {
    COMPRESSOR_FROM_FREE,    /* free memory only */
    COMPRESSOR_FROM_ANY,     /* an eviction if there is none */
    COMPRESSOR_FROM_EVICTED, /* an eviction first, to spare the reserve */
};
enum compressor_result { COMPRESSOR_DONE, COMPRESSOR_NO_GAIN, COMPRESSOR_BUSY, COMPRESSOR_NO_ROOM };
/* Replaces the item by a compressed one, if it is unchanged. */
enum compressor_result compressor_shrink(struct store_ctx *c, struct compressor_kind *k,
                                         const struct compressor_copy *copy,
                                         enum compressor_source from);
/* Links `to` in place of the locked item, with its version and reads.  Unlocks and frees that. */
void compressor_replace(struct store_ctx *c, struct item_lock *g, struct item *to, uint32_t meta);
/* Makes the compressed item with this key hash plain again, if there is a free chunk.  A large one
 * may take so many bytes. */
void compressor_expand(struct store_ctx *c, uint64_t hash, int64_t free_bytes);

/* compressor_large.c */
/* True for a linked, plain BIG item that has not been tried.  The chunk may be in reuse. */
bool compressor_accepts_large(const struct slab *s, const struct item *it);
/* Copies up to `room` bytes from the start of such an item, if its value is of the kind and does
 * not look random.  Returns their number, or 0. */
size_t compressor_copy_large(struct store_ctx *c, struct item *it, char *to, size_t room);
/* Replaces such an item by a packed one. */
enum compressor_result compressor_pack(struct store_ctx *c, struct compressor_kind *k,
                                       struct item *it, enum compressor_source from);
/* Makes a pinned packed item plain again, unless it needs more than so many bytes. */
void compressor_unpack(struct store_ctx *c, struct item *it, int64_t free_bytes);

/* compressor_train.c */
/* Counts a value that was tried with the kind's dictionary. */
void compressor_train_note(struct compressor_kind *k, size_t plain_len, size_t stored_len);
/* Trains one dictionary if one is due.  Returns true if it has looked at a kind. */
bool compressor_train(struct store_ctx *c);
