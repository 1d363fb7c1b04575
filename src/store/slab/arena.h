/*
 * arena.h - the memory that pages are cut from: one range of addresses, reserved once, that gets
 * memory from its start on as that is needed.
 *
 * It is anonymous memory, or a file that the next process may take up (restart.c).
 *
 * arena_is_short() and arena_set_small() are for any thread; all others for one at a time.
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
    _Atomic bool is_short;
    _Atomic bool small_pages; /* large ones are not asked for */
};

/* file: a descriptor, kept; -1: anonymous memory. */
MUST_CHECK err_t arena_init(struct arena *a, size_t reserve, int file, struct err_detail *d);
void arena_fini(struct arena *a);

/* Makes so many bytes from the start writable; what a file holds there stays.  False: no memory. */
MUST_CHECK bool arena_commit(struct arena *a, size_t bytes);
/* Throws away all that a file holds, and commits as arena_commit().  False: it cannot be, or there
 * is no memory. */
MUST_CHECK bool arena_empty(struct arena *a, size_t bytes);
/* The same as arena_commit(), and takes the memory now. */
MUST_CHECK bool arena_populate(struct arena *a, size_t bytes);
/* Gives the memory of a part back to the system. */
void arena_discard(struct arena *a, size_t at, size_t bytes);
/* Makes sure that there is memory for a part that was given back; false: there is none. */
MUST_CHECK bool arena_regain(struct arena *a, size_t at, size_t bytes);

/*
 * True from the moment on at which the file system had no room, until arena_hope().  Meanwhile all
 * is refused that needs some: to ask again at every write would cost more than the write.
 */
static inline bool
arena_is_short(const struct arena *a)
{
    return atomic_load_explicit(&a->is_short, memory_order_relaxed);
}

/* After a while: there may be room again. */
static inline void
arena_hope(struct arena *a)
{
    atomic_store_explicit(&a->is_short, false, memory_order_relaxed);
}

/*
 * Where large pages are asked for, the kernel makes one of what is left of a discarded range, and
 * the memory is back within a minute (29 MiB became 63 after -m 256 was lowered to 16).  So none
 * are asked for from the first page that leaves until the limit is as high again as memory ever
 * was.
 */
void arena_set_small(struct arena *a, bool small);
