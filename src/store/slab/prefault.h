/*
 * prefault.h - takes memory from the system just before a large, growing store needs it.
 *
 * The first write to a huge page takes 0.1 ms, and several ms in a virtual machine. This moves that
 * time from the workers to the thread of store_tick(). It stays within the memory limit.
 *
 * Tested in t/unit/store/slab/prefault.c.
 */
#pragma once
#include "base/clock.h"
#include "store/slab/hashtable.h"
#include "store/slab/slab.h"

/* Starts zeroed. */
struct prefault {
    size_t pages, buckets; /* bytes of each that are done */
    usec_t grown_at;
};

/* Returns the time until the next step is due. */
usec_t prefault_step(struct prefault *p, struct slab *s, struct hashtable *t, usec_t now);
