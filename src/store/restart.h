/*
 * restart.h - what lies at the front of a store's file: how the rest of it is to be read.
 *
 * Private to store/.  The file is a struct restart_header, one byte for each page, and from the
 * next page on the arena's pages.  While a store uses it `sum` is 0, so that what a crash leaves is
 * not taken for whole.
 */
#pragma once
#include "store/store_impl.h"

/* A change of anything that lies in the file, items among it (item.h), is another format. */
#define RESTART_FORMAT 1u
#define RESTART_MAGIC  UINT64_C(0x656c69662d70616d) /* "map-file" on a little machine */

/* What must be as it was for the pages to mean the same. */
struct restart_shape {
    uint32_t format;
    uint32_t first; /* page of the arena */
    uint64_t memory_limit, item_size_max;
    uint32_t no_cas;
    uint32_t tombstone_life;
    struct {
        uint32_t page_size, count, item_max, classic;
        uint32_t chunk[SLAB_CLASS_MAX + 1];
    } classes;
};

struct restart_header {
    uint64_t magic;
    uint64_t sum; /* hash of all behind it, the pages' bytes included; 0: in use */
    struct restart_shape shape;
    uint32_t pages;   /* that have a byte behind this */
    uint32_t granted; /* as in struct slab */
    int64_t epoch;    /* as in struct store, like the next ones */
    uint64_t floor, flush_version;
    uint32_t flush_at;
    uint32_t seconds; /* on the store's clock, at the end */
    uint64_t version; /* none that was given or seen is greater */
    uint64_t keys;
    uint64_t purged[STORE_PARTS];
    uint8_t class_of[]; /* 0: in the pool */
};
static_assert(sizeof(struct restart_header) == offsetof(struct restart_header, class_of),
              "no byte is left to chance");

/* Bytes of the front of a file for so many pages. */
static inline size_t
restart_bytes(size_t pages)
{
    return sizeof(struct restart_header) + pages;
}

/* restart_items.c */
/*
 * Links the items that lie in the pages, which have their classes already, and frees all other
 * chunks.  Whatever cannot be as it is gets lost.  keep: what the file said.
 */
MUST_CHECK err_t restart_items_load(struct store_ctx *c, const struct restart_header *keep,
                                    struct store_adopted *ret, struct err_detail *d);
