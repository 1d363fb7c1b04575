/*
 * slab.h - allocates chunks from equal-sized pages, each of which belongs to one slab class.
 *
 * Address space is never unmapped, so a reader may access a freed chunk. A handle is a chunk's
 * offset in the arena in units of 8 bytes, never 0. Pages move from the pool to a class and, after
 * draining (slab_mover.h), back.
 *
 * Each class has a lock for its pages, free chunks and survey; the pool has one too.
 * Order: bucket, class, pool. A thread that holds a class lock may only try a bucket lock. Tested
 * in t/unit/store/memory.c.
 */
#pragma once
#include "base/err.h"
#include "base/spin.h"
#include "store/slab/arena.h"
#include "store/slab/item.h"
#include "store/slab/slab_class.h"
#include "types/metrics.h"

#define SLAB_NO_PAGE UINT32_MAX
#define SLAB_GROUP   64u /* pages that share an entry of group_due */
#define TABLE_SHARE  20  /* the table does not count up to this fraction of the limit */
#define SURVEY_PICKS 10u

enum page_state { PAGE_SPARE, PAGE_IN_CLASS, PAGE_DRAINING };

struct page {
    _Atomic uint8_t class_id;
    _Atomic uint8_t state; /* enum page_state */
    bool listed;           /* in its class's list of pages with free chunks */
    uint8_t rest;          /* reclaim.c: minimum seconds between sweeps */
    uint16_t free_head;    /* chunk number + 1, 0: none */
    uint16_t free_count;
    uint32_t slot;       /* where in its class's pages[] */
    uint32_t next, prev; /* list of pages with free chunks; spare pages use next */
    uint32_t stuck;       /* slab_mover.c: store_moment() at which it could not be emptied */
    uint32_t swept;       /* reclaim.c: store second of the last sweep, */
    _Atomic uint32_t due; /* and of the first expiry; 0: none */
};

/* Why a class is walked. */
enum walk_kind { WALK_NONE, WALK_DUE, WALK_ASKED };

/* What evict.c found in a sample of a class.  The atomic members are read without the lock. */
struct class_survey {
    uint64_t cutoff;             /* items up to this rank may be evicted */
    uint64_t pick[SURVEY_PICKS]; /* chunks of such items, lowest rank first */
    uint32_t count, next;        /* of pick[] */
    uint32_t block;              /* chunks that the hand sweeps around a pick */
    uint32_t left;               /* of those, that no thread has claimed */
    uint64_t hand;               /* the next of those */
    unsigned claimer;            /* index of the ctx that has surveyed or claimed last */
    _Atomic float chunk_price;   /* worth of a typical victim */
    _Atomic float page_price;    /* worth of the best item that is lost with a page */
    _Atomic uint32_t until;      /* store_written_epochs() from which on it is too old */
    _Atomic bool compared;       /* alloc_slow.c has found no cheaper class */
};

struct slab_class {
    _Alignas(64) struct spin lock;
    uint8_t id;
    bool had_page;     /* ever */
    uint32_t chunk;    /* bytes */
    uint32_t per_page; /* chunks */
    uint32_t *pages;   /* page numbers; page_cap allocated */
    uint32_t page_count, page_cap;
    uint32_t draining; /* pages taken out of pages[] that may come back */
    _Atomic uint32_t partial; /* first page with free chunks, or SLAB_NO_PAGE */
    uint64_t free_chunks;
    struct class_survey survey;
    _Atomic uint32_t victim_age; /* seconds since the last victim was used when it was evicted */
    /* alloc_slow.c */
    _Atomic uint32_t short_until; /* store_written_epochs() until which it lacks memory */
    _Atomic uint32_t stuck;       /* store_moment() at which it could give no page */
    uint32_t wants_since;         /* store second since when a move would pay; 0: it would not */
    /* slab_automove.c */
    uint32_t spare_since; /* store second since when it has had chunks to spare */
    /* expire.c */
    enum walk_kind walk;
    uint32_t crawl_page, crawl_chunk; /* next position */
    uint32_t crawl_end;               /* page count at the start */
    uint32_t crawl_since;             /* store second of the start */
    uint64_t crawl_seen, crawl_dead;  /* items */
};

struct slab {
    struct arena arena;
    struct slab_class_table table;
    unsigned page_shift;
    struct page *pages;
    _Atomic uint32_t *group_due; /* not later than `due` of any page of the group */
    _Atomic bool *has_plain;     /* by page: it may have items that the compressor has not seen */
    _Atomic bool *has_large;     /* the same for BIG items */
    _Alignas(64) struct spin lock; /* the pool, and the arena's end */
    uint32_t first;                /* those before it are never in a class */
    uint32_t fresh;                /* pages from here on were never used */
    uint32_t page_max;
    uint32_t spare;                /* list of the pool's pages: empty, their memory kept */
    uint32_t gone;                 /* list of pages returned to the system */
    _Atomic uint32_t spare_count;
    _Atomic uint32_t in_classes; /* pages */
    _Atomic uint32_t granted;    /* pages beyond the limit: first ones of their classes */
    _Atomic size_t limit;        /* bytes: see slab_used() */
    _Atomic size_t *table_bytes; /* the hash table's size; not owned */
    _Atomic size_t table_excess; /* the part of that which the table is about to give back */
    _Atomic size_t other_bytes;  /* outside the pages, but counted against the limit */
    _Atomic size_t kept_bytes;   /* likewise: store/replica/kept_values.h */
    _Atomic uint64_t with_pages; /* bit i: class i has a page, */
    _Atomic uint64_t with_spare; /* and as many free chunks as a page holds */
    struct slab_class classes[SLAB_CLASS_MAX + 1];
};

/* Memory parameters. */
struct slab_room {
    size_t reserve, limit; /* bytes of address space; initial memory limit */
    int file;              /* as arena_init() takes it */
    size_t head;           /* bytes reserved for the file's header */
};

MUST_CHECK err_t slab_init(struct slab *s, const struct slab_class_table *table,
                           const struct slab_room *room, _Atomic size_t *table_bytes,
                           struct err_detail *d);
/* Replaces the table by one of the same page size, before any page is used. */
void slab_set_table(struct slab *s, const struct slab_class_table *table);
/* Restores the pages' classes at a warm restart, before any allocation. class_of has `pages`
 * ids, 0 for the pool. All chunks count as used until slab_give(). granted: as in struct slab. */
MUST_CHECK err_t slab_take_up(struct slab *s, const uint8_t *class_of, uint32_t pages,
                              uint32_t granted, struct err_detail *d);
/* Takes the memory of the whole limit from the system now; see arena_populate(). */
MUST_CHECK err_t slab_preallocate(struct slab *s, bool (*is_stopping)(void), struct err_detail *d);
void slab_fini(struct slab *s);

static inline struct item *
slab_item(const struct slab *s, uint64_t handle)
{
    return (struct item *)(void *)(s->arena.base + handle * 8);
}

static inline uint64_t
slab_handle(const struct slab *s, const void *chunk)
{
    return (uint64_t)((const char *)chunk - s->arena.base) / 8;
}

static inline uint32_t
slab_page_of(const struct slab *s, const void *chunk)
{
    return (uint32_t)((size_t)((const char *)chunk - s->arena.base) >> s->page_shift);
}

static inline uint8_t
slab_class_of(const struct slab *s, const void *chunk)
{
    return atomic_load_explicit(&s->pages[slab_page_of(s, chunk)].class_id, memory_order_relaxed);
}

/* True if the chunk's page is being drained, so that its class cannot reuse the chunk. */
static inline bool
slab_is_draining(const struct slab *s, const void *chunk)
{
    const struct page *p = &s->pages[slab_page_of(s, chunk)];

    return atomic_load_explicit(&p->state, memory_order_relaxed) == PAGE_DRAINING;
}

/* Notes that the chunk has become a plain item.  Writes only once, since threads share the line. */
static inline void
slab_note_plain(const struct slab *s, const void *chunk, uint32_t meta)
{
    _Atomic bool *has = &(meta & ITEM_IS_BIG ? s->has_large : s->has_plain)[slab_page_of(s, chunk)];

    if (!atomic_load_explicit(has, memory_order_relaxed)) {
        atomic_store_explicit(has, true, memory_order_relaxed);
    }
}

/* Returns the class for statistics: with a classic table, the largest for a chunked item. */
static inline uint8_t
slab_shown_class(const struct slab *s, const struct item *it, uint32_t meta)
{
    if ((meta & ITEM_IS_BIG) && s->table.classic && item_first_piece(it, meta) != 0) {
        return (uint8_t)s->table.count;
    }
    return slab_class_of(s, it);
}

static inline char *
slab_page_start(const struct slab *s, uint32_t page)
{
    return s->arena.base + ((size_t)page << s->page_shift);
}

static inline uint64_t
slab_class_bit(const struct slab_class *c)
{
    return UINT64_C(1) << c->id;
}

static inline uint64_t
slab_chunks_locked(const struct slab_class *c)
{
    return (uint64_t)c->page_count * c->per_page;
}

/* index is below slab_chunks_locked(). */
static inline struct item *
slab_chunk_locked(const struct slab *s, const struct slab_class *c, uint64_t index)
{
    char *start = slab_page_start(s, c->pages[index / c->per_page]);

    return (struct item *)(void *)(start + index % c->per_page * c->chunk);
}

/* Returns true if the page belongs to this class and is not being drained.  That stays so only
 * while the class is locked. */
static inline bool
slab_page_is_in(const struct slab *s, const struct slab_class *c, uint32_t page)
{
    return atomic_load_explicit(&s->pages[page].state, memory_order_acquire) == PAGE_IN_CLASS &&
           atomic_load_explicit(&s->pages[page].class_id, memory_order_relaxed) == c->id;
}

/* Returns the bytes from the chunk to the end of its page, which are always readable. */
static inline uint32_t
slab_room(const struct slab *s, const void *chunk)
{
    uint32_t at = (uint32_t)((const char *)chunk - s->arena.base);

    return s->table.page_size - (at & (s->table.page_size - 1));
}

/* Allocates up to max chunks and returns their number. grow: may add a page from the pool. */
unsigned slab_take(struct slab *s, uint8_t class_id, struct item **ret, unsigned max, bool grow);
/* Gives a chunk back. The caller cleared its kind (slab_wipe). */
void slab_give(struct slab *s, struct item *chunk);
void slab_give_locked(struct slab *s, struct slab_class *c, struct item *chunk);
/* Marks a chunk as free for page scans. */
void slab_wipe(struct item *chunk);

/* Takes a page out of its class's lists: its chunks can be freed, but not allocated. */
void slab_page_drain_locked(struct slab *s, struct slab_class *c, uint32_t page);
/* Undoes that. */
void slab_page_restore_locked(struct slab *s, struct slab_class *c, uint32_t page);
/* Moves a fully drained page to the pool. */
void slab_page_put(struct slab *s, uint32_t page);
/* Gives the pool's pages back to the system as long as the limit is exceeded. */
void slab_trim(struct slab *s);
/* Moves a page from the pool to a class. Returns false if there is none, or out of memory. */
bool slab_page_grant(struct slab *s, struct slab_class *to);
/* Adds a page to a class even beyond the limit, while fewer than `most` pages are beyond it. */
bool slab_page_grant_extra(struct slab *s, struct slab_class *to, uint32_t most);
/* Moves a drained page directly to a class, regardless of the limit. Returns false if out of
 * memory; the page is then in the pool. */
bool slab_page_pass(struct slab *s, uint32_t page, struct slab_class *to);
/* Changes the limit; pages that were granted beyond it are within it again as far as they fit. */
void slab_set_limit(struct slab *s, size_t bytes);
/* Returns the part of the limit that pages cannot have, such as the table beyond its share. */
size_t slab_overhead_bytes(const struct slab *s);
/* True if pages, and the table beyond its share, are above the limit. */
bool slab_is_over(const struct slab *s);
/* True if one more page, beyond those of the pool, is within it. */
bool slab_may_grow(const struct slab *s);
/* Returns the memory that any class can get without an eviction; negative above the limit. */
int64_t slab_free_bytes(struct slab *s);
/* Returns the first page that was never used. */
uint32_t slab_page_end(struct slab *s);
