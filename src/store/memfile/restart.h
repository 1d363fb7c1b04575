/*
 * restart.h - defines the header of the memory file for warm restarts.
 *
 * The file holds a struct restart_header, one byte per page and, from the next page boundary, the
 * arena. After the last page follow a struct item_age_table and the dictionaries
 * (dictionary_save()), if there was room for them.
 * `sum` is 0 while the file is in use, so it is rejected after a crash. Private to store/.
 */
#pragma once
#include "store/store_impl.h"

/* Increase on any change of the file's layout, including slab/item.h.  Older formats are read. */
#define RESTART_FORMAT       4u
#define RESTART_FORMAT_WHOLE 3u /* no packed items; still written if there are none */
#define RESTART_FORMAT_LONG  2u /* no SHORT items and no table; other places for meta's bits */
#define RESTART_FORMAT_PLAIN 1u /* no compressed items either */
#define RESTART_MAGIC  UINT64_C(0x656c69662d70616d) /* "map-file" in little-endian */

/* Parameters that must match for a warm restart. */
struct restart_shape {
    uint32_t format;
    uint32_t first; /* page of the arena */
    uint64_t memory_limit;
    uint64_t item_size_max; /* only releases up to 0.3.0 compare it */
    uint32_t no_cas;
    uint32_t tombstone_life;
    struct {
        uint32_t page_size, count, item_max, classic;
        uint32_t chunk[SLAB_CLASS_MAX + 1];
    } classes;
};

struct restart_header {
    uint64_t magic;
    uint64_t sum; /* hash of the rest, including class_of[]; 0: in use */
    struct restart_shape shape;
    uint32_t pages;   /* length of class_of[] */
    uint32_t granted; /* as in struct slab */
    int64_t epoch;    /* as in struct store, like the next ones */
    uint64_t floor, flush_version;
    uint32_t flush_at;
    uint32_t seconds; /* store clock at shutdown */
    uint64_t version; /* highest issued or seen */
    uint64_t keys;
    uint64_t purged[STORE_PARTS];
    uint8_t class_of[]; /* 0: in the pool */
};
static_assert(sizeof(struct restart_header) == offsetof(struct restart_header, class_of),
              "no byte is left to chance");

/* Returns the header size for this many pages. */
static inline size_t
restart_bytes(size_t pages)
{
    return sizeof(struct restart_header) + pages;
}

/* restart_items.c */
/* Links the valid items in the pages, which already have their classes, and frees all other
 * chunks. keep: the file's header.  format: that of the items. */
MUST_CHECK err_t restart_items_load(struct store_ctx *c, const struct restart_header *keep,
                                    uint32_t format, struct store_adopted *ret,
                                    struct err_detail *d);
