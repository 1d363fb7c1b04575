/*
 * arena.h - reserves the address range for slab pages and commits memory on demand.
 *
 * It is anonymous memory, or a file for warm restarts. arena_is_short() and arena_set_small(): any
 * thread; all others: one at a time. Tested in t/unit/store/memory.c and restart.c.
 */
#pragma once
#include "base/err.h"
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

struct arena {
    char *base;
    size_t reserved;  /* bytes */
    size_t committed; /* bytes from the start that are writable */
    int file;         /* -1: anonymous memory */
    size_t kept_free; /* bytes of the file system that the file does not grow into */
    _Atomic bool is_short;
    _Atomic bool small_pages; /* huge pages are off */
};

/* file: a descriptor that must outlive the arena; -1: anonymous memory. */
MUST_CHECK err_t arena_init(struct arena *a, size_t reserve, int file, struct err_detail *d);
void arena_fini(struct arena *a);

/* Makes the first `bytes` writable; keeps a file's content. Returns false if out of memory. */
MUST_CHECK bool arena_commit(struct arena *a, size_t bytes);
/* Discards the file's content, then acts as arena_commit(). Returns false on failure. */
MUST_CHECK bool arena_empty(struct arena *a, size_t bytes);
/* Like arena_commit(), but prefaults the memory.  Succeeds early if is_stopping, which may be NULL,
 * returns true. */
MUST_CHECK bool arena_populate(struct arena *a, size_t bytes, bool (*is_stopping)(void));
/* Returns a range's memory to the system. */
void arena_discard(struct arena *a, size_t at, size_t bytes);
/* Backs a discarded range again. Returns false if out of memory. */
MUST_CHECK bool arena_regain(struct arena *a, size_t at, size_t bytes);

/* True after the file system was full, until arena_hope(). Meanwhile requests for space fail at
 * once, because a retry would cost more than the write. */
static inline bool
arena_is_short(const struct arena *a)
{
    return atomic_load_explicit(&a->is_short, memory_order_relaxed);
}

/* Allows another attempt to get space. */
static inline void
arena_hope(struct arena *a)
{
    atomic_store_explicit(&a->is_short, false, memory_order_relaxed);
}

/*
 * Turns huge pages off or on. With them the kernel refills a discarded range within a minute (29
 * MiB became 63 after -m 256 was lowered to 16). So they are off from the first discard until the
 * limit is back at the peak usage.
 */
void arena_set_small(struct arena *a, bool small);
