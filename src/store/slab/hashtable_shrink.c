/*
 * hashtable_shrink.c - makes the table smaller, a bucket at a time, while it is in use.
 *
 * Three phases: the last buckets are merged into those that they were split from; the remaining
 * overflow buckets are copied to the other half of their address range; the memory is given back.
 *
 * A merge moves items to a bucket that a scan may have passed.  So a scan's cursor carries the
 * number of shrinks, and the scan starts again when that has changed.
 * Tested in t/stress/growth.c.
 */
#include "store/slab/hashtable.h"

#include "base/vm.h"

#define SPARSE_PERCENT 66 /* of the greatest load, or less: shrinking pays */
#define TARGET_PERCENT 90
#define DISCARD_STEP   32768u /* buckets: 2 MiB */
#define CURSOR_SHRINKS 16u    /* that a cursor tells apart */

static enum hashtable_phase
phase_of(const struct hashtable *t)
{
    return atomic_load(&t->phase);
}

uint64_t
hashtable_shrink_target(const struct hashtable *t, uint64_t keys_min)
{
    int64_t keys = atomic_load_explicit(&t->keys, memory_order_relaxed);
    uint64_t needed = (keys > (int64_t)keys_min ? (uint64_t)keys : keys_min) / HASHTABLE_LOAD;

    needed = needed > HASHTABLE_START ? needed : HASHTABLE_START;
    return phase_of(t) != HASHTABLE_STABLE ||
                   needed * 100 <= atomic_load(&t->count) * SPARSE_PERCENT
               ? needed * 100 / TARGET_PERCENT
               : 0;
}

void
hashtable_shrink_begin(struct hashtable *t, uint64_t target)
{
    spin_lock(&t->grow_lock);
    if (phase_of(t) == HASHTABLE_STABLE) {
        spin_lock(&t->overflow_lock);
        t->old_base = t->overflow_base;
        t->old_fresh = t->overflow_fresh;
        t->overflow_base = t->old_base == 0 ? (uint32_t)(t->overflow_max / 2) : 0;
        t->overflow_committed = t->overflow_base;
        t->overflow_fresh = t->overflow_base + 1;
        t->overflow_free = 0;
        spin_unlock(&t->overflow_lock);
        t->old_count = atomic_load(&t->count);
        t->shrink_at = target;
        atomic_store(&t->phase, HASHTABLE_MERGING);
        atomic_fetch_add(&t->shrinks, 1);
    }
    spin_unlock(&t->grow_lock);
}

/* Adds all slots of one chain to another.  Returns false, and adds none, if out of memory. */
static bool
chain_copy(struct hashtable *t, struct bucket *to, const struct bucket *from)
{
    bool ok = true;

    for (const struct bucket *b = from; b != NULL; b = bucket_next(t, b)) {
        for (unsigned i = 0; i < HASHTABLE_SLOTS && ok; i++) {
            uint64_t v = bucket_load(b, i);
            ok = v == 0 || hashtable_insert(t, to, v, v & SLOT_HANDLE_MASK) != NULL;
        }
    }
    for (const struct bucket *b = from; b != NULL && !ok; b = bucket_next(t, b)) {
        for (unsigned i = 0; i < HASHTABLE_SLOTS; i++) {
            uint64_t handle = bucket_handle(b, i);
            _Atomic uint32_t *slot = handle != 0 ? hashtable_slot_of(t, to, handle) : NULL;
            if (slot != NULL) {
                hashtable_remove(t, to, slot);
            }
        }
    }
    return ok;
}

/* Undoes the last split.  Returns false if out of memory. */
static bool
merge_last(struct hashtable *t, uint64_t count)
{
    struct bucket *from = &t->buckets[count - 1];
    struct bucket *to = &t->buckets[hashtable_index(count - 1, count - 1)];

    bucket_lock(to);
    bucket_lock(from);
    bool ok = chain_copy(t, to, from);
    if (ok) {
        if ((count & (count - 1)) == 0) {
            atomic_store(&t->mask, count - 1);
        }
        atomic_store(&t->count, count - 1);
        for (unsigned i = 0; i < HASHTABLE_SLOTS; i++) {
            bucket_store(from, i, 0);
        }
        hashtable_overflow_give(t, atomic_exchange_explicit(&from->next, 0, memory_order_relaxed));
        atomic_fetch_sub_explicit(&t->bytes, sizeof *from, memory_order_relaxed);
        /* A later split passes this on, so that `from` repeats no sequence number. */
        atomic_fetch_add(&to->seq, atomic_load(&from->seq) + 1);
    }
    bucket_unlock(from);
    bucket_unlock(to);
    return ok;
}

/* Replaces a chain's overflow buckets that lie in the old half.  Returns false if out of memory. */
static bool
chain_relocate(struct hashtable *t, struct bucket *first)
{
    bool ok = true;

    bucket_lock(first);
    for (struct bucket *b = first, *old; ok && (old = bucket_next(t, b)) != NULL;
         b = bucket_next(t, b)) {
        if (hashtable_overflow_is_current(t, (uint32_t)(old - t->overflow))) {
            continue;
        }
        uint32_t n = hashtable_overflow_take(t);
        ok = n != 0;
        if (ok) {
            for (unsigned i = 0; i < HASHTABLE_SLOTS; i++) {
                bucket_store(&t->overflow[n], i, bucket_load(old, i));
            }
            atomic_store(&t->overflow[n].next, atomic_load(&old->next));
            atomic_store(&b->next, n);
        }
    }
    bucket_unlock(first);
    return ok;
}

/* Gives back the last step of buckets[from..to).  Returns the new end. */
static uint64_t
discard_last(struct bucket *buckets, uint64_t from, uint64_t to)
{
    uint64_t start = (to - 1) / DISCARD_STEP * DISCARD_STEP;

    start = start > from ? start : from;
    vm_discard(&buckets[start], (size_t)(to - start) * sizeof *buckets);
    return start;
}

/* Returns false if the next step should wait. */
static bool
shrink_step_locked(struct hashtable *t)
{
    uint64_t count = atomic_load(&t->count);

    switch (phase_of(t)) {
    case HASHTABLE_MERGING:
        if (count <= t->shrink_at || hashtable_wants_growth(t) || !merge_last(t, count)) {
            t->shrink_at = 0;
            atomic_store(&t->phase, HASHTABLE_RELOCATING);
        }
        return true;
    case HASHTABLE_RELOCATING:
        if (t->shrink_at >= count) {
            atomic_fetch_sub(&t->bytes, (t->old_fresh - t->old_base - 1) * sizeof *t->buckets);
            atomic_store(&t->phase, HASHTABLE_DISCARDING);
        } else if (chain_relocate(t, &t->buckets[t->shrink_at])) {
            t->shrink_at++;
            return true;
        }
        return false;
    case HASHTABLE_DISCARDING:
        if (t->old_count > count) {
            t->old_count = discard_last(t->buckets, count, t->old_count);
        } else if (t->old_fresh > t->old_base) {
            t->old_fresh = (uint32_t)discard_last(t->overflow, t->old_base, t->old_fresh);
        } else {
            atomic_store(&t->phase, HASHTABLE_STABLE);
        }
        return false;
    case HASHTABLE_STABLE:
        break;
    }
    return false;
}

bool
hashtable_shrink(struct hashtable *t, unsigned budget)
{
    if (phase_of(t) != HASHTABLE_STABLE && spin_try(&t->grow_lock)) {
        for (unsigned i = 0; i < budget && shrink_step_locked(t); i++) {
        }
        spin_unlock(&t->grow_lock);
    }
    return phase_of(t) != HASHTABLE_STABLE;
}

enum hashtable_scan
hashtable_scan_at(struct hashtable *t, uint64_t *cursor)
{
    uint64_t shrinks = atomic_load(&t->shrinks);

    if (phase_of(t) == HASHTABLE_MERGING) {
        (void)hashtable_shrink(t, 1);
        return HASHTABLE_SCAN_WAIT;
    }
    if (*cursor / HASHTABLE_BUCKETS_MAX != shrinks % CURSOR_SHRINKS) {
        *cursor = shrinks % CURSOR_SHRINKS * HASHTABLE_BUCKETS_MAX;
    }
    if (*cursor % HASHTABLE_BUCKETS_MAX >= atomic_load(&t->count)) {
        return atomic_load(&t->shrinks) == shrinks ? HASHTABLE_SCAN_END : HASHTABLE_SCAN_WAIT;
    }
    if (!atomic_load_explicit(&t->scanned, memory_order_relaxed)) {
        atomic_store_explicit(&t->scanned, true, memory_order_relaxed);
    }
    return HASHTABLE_SCAN_BUCKET;
}
