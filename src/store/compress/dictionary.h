/*
 * dictionary.h - keeps the compression dictionaries of a store for as long as items need them.
 *
 * A dictionary has an id, which its items store.  It is current while the compressor uses it, and
 * is freed once it is neither current nor has items.  Readers take no lock: each announces the id
 * that it uses (a hazard pointer, Michael 2004), and a dictionary outlives such announcements.
 *
 * The holder of the compressor's lock adds and frees dictionaries.  Private to store/.  Tested in
 * t/unit/store/compress/compressor.c and t/stress/compressor.c.
 */
#pragma once
#include "store/compress/zstd_block.h"

#include <stdatomic.h>
#include <stdint.h>

struct store;
struct store_ctx;

#define DICTIONARY_IDS       64u /* 0 means none */
#define DICTIONARY_BYTES_MAX (64u << 10)

struct dictionary {
    struct zstd_decoding *_Atomic published; /* NULL: readers cannot get it */
    struct zstd_decoding *decoding;          /* NULL: the id is free */
    struct zstd_encoding *encoding;          /* NULL: it is not current */
    char *content;                           /* for the memory file */
    uint32_t content_len;
    size_t memory;                      /* as counted against the limit */
    _Alignas(64) _Atomic int64_t items; /* chunks that refer to it */
};

/* Adds a current dictionary and takes over its encoding.  Returns the id, or 0 if there is no room;
 * the encoding is then freed. */
unsigned dictionary_add(struct store_ctx *c, struct slice content, struct zstd_encoding *encoding);
/* Ends a dictionary's time as the current one.  0 is a no-op. */
void dictionary_retire(struct store_ctx *c, unsigned id);
/* Frees the dictionaries that are no longer needed. */
void dictionary_collect(struct store_ctx *c);
void dictionary_free_all(struct store *s);

/* Returns a dictionary that stays valid until dictionary_leave(), or NULL.  Any thread. */
const struct zstd_decoding *dictionary_enter(struct store_ctx *c, unsigned id);
void dictionary_leave(struct store_ctx *c);

/* Returns the bytes that dictionary_save() writes. */
size_t dictionary_saved_bytes(const struct store *s);
void dictionary_save(const struct store *s, char *to);
/* Restores them from the start of `saved`, which is untrusted.  Skips what is damaged. */
void dictionary_load(struct store_ctx *c, struct slice saved);
