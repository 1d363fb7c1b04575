/*
 * item_age.h - measures how long items have been idle, in bytes written instead of seconds.
 *
 * An epoch ends when new items of 1/AGE_TURNOVER of the memory limit have been stored.  An item's
 * age is the number of epochs since its last access, so pauses and bursts do not distort it.
 *
 * The access stamp in an item's `seen` word gives both the second and the epoch.  Its two forms:
 *
 *     plain     0 | second 28                      the epoch is the one in which that second began
 *     precise   1 | epoch mod 2^10 | second mod 2^18      a new epoch had begun in that second
 *
 * A precise stamp is ambiguous after three days; reclaim.c makes it plain before that.
 *
 * A SHORT item (slab/item.h) has 13 bits for its stamp: an index into a table of such stamps.  A
 * tick, which is a new second or epoch, writes the next entry of a ring.  Before the ring comes
 * round, item_age_review() points the items to a coarser ring.  So a short stamp is exact for 2,048
 * ticks, and up to 1/32 of its ticks too late for a year of them.  Ticks are uneven in time.
 *
 * Private to store/.  Any thread.
 * Tested in t/unit/store/evict/evict_rank.c and item_age.c.
 */
#pragma once
#include "base/clock.h"
#include "base/spin.h"
#include "store/slab/item.h"

#define ITEM_AGE_TURNOVER 128u  /* epochs in which the whole memory is written once */
#define ITEM_AGE_HISTORY  4096u /* epochs with a known start */
#define ITEM_AGE_MAX      4000u /* greater ages count as this */

#define STAMP_PRECISE     (1u << 31)
#define STAMP_SECONDS     (1u << 18)
#define STAMP_EPOCHS      (1u << 10)
#define STAMP_EPOCH_SHIFT (SEEN_SHIFT + 18)
#define STAMP_AHEAD       4096u /* seconds that another thread's clock may be ahead */

struct slab;

/* Part of the memory file. */
struct item_age_table {
    _Atomic uint32_t tick;
    _Atomic uint32_t reviewed; /* tick at the start of the last complete review */
    _Atomic uint32_t stamp[SHORT_STAMPS];
};

/* Starts zeroed, in epoch 0. */
struct item_age_clock {
    _Alignas(64) _Atomic uint32_t epoch;
    _Atomic uint32_t stamp; /* precise stamp of the epoch's first second, */
    _Atomic uint32_t since; /* and that store second */
    _Atomic uint32_t newest; /* short stamp of the last tick, at its place in a meta word */
    _Alignas(64) struct spin lock;
    uint32_t second;                          /* of the last tick */
    uint64_t bytes;                           /* written in this epoch */
    _Atomic uint32_t began[ITEM_AGE_HISTORY]; /* store second, by epoch */
    _Atomic usec_t began_at[ITEM_AGE_TURNOVER]; /* steady time, for the last of them */
    struct item_age_table table;
    uint32_t review_tick, review_page; /* start and position of a review; page 0: there is none */
};

static inline uint32_t
item_age_epoch(const struct item_age_clock *a)
{
    return atomic_load_explicit(&a->epoch, memory_order_acquire);
}

/* Returns the stamp of an access in store second `now`; the low SEEN_SHIFT bits are zero. */
static inline uint32_t
item_age_stamp(const struct item_age_clock *a, uint32_t now)
{
    return atomic_load_explicit(&a->since, memory_order_acquire) == now
               ? atomic_load_explicit(&a->stamp, memory_order_relaxed)
               : now << SEEN_SHIFT;
}

static inline uint32_t
item_age_epoch_began(const struct item_age_clock *a, uint32_t epoch)
{
    return atomic_load_explicit(&a->began[epoch % ITEM_AGE_HISTORY], memory_order_relaxed);
}

/* Returns the stamp of an access so many epochs ago, below STAMP_EPOCHS. That may be before the
 * first epoch. */
uint32_t item_age_stamp_before(const struct item_age_clock *a, uint32_t age, uint32_t now);

/* Returns the `seen` word of any item. */
static inline uint32_t
item_age_seen(const struct item_age_clock *a, const struct item *it, uint32_t meta)
{
    if (!(meta & ITEM_SHORT)) {
        return atomic_load_explicit(&it->seen, memory_order_relaxed);
    }
    uint32_t word = item_load_meta(it);
    return atomic_load_explicit(&a->table.stamp[word >> SHORT_STAMP_SHIFT & (SHORT_STAMPS - 1)],
                                memory_order_relaxed) |
           (word >> SHORT_READS_SHIFT & SEEN_READS);
}

/* Writes both words.  A SHORT item takes only the reads of `seen`, with the present time.  The
 * item is private, or its bucket is locked. */
static inline void
item_age_set_seen(const struct item_age_clock *a, struct item *it, uint32_t meta, uint32_t seen)
{
    if (meta & ITEM_SHORT) {
        meta |= (seen & SEEN_READS) << SHORT_READS_SHIFT |
                atomic_load_explicit(&a->newest, memory_order_acquire);
    } else {
        atomic_store_explicit(&it->seen, seen, memory_order_relaxed);
    }
    item_store_meta(it, meta);
}

/* Replaces the SEEN_READS bits and keeps the stamp.  The item's bucket is locked. */
static inline void
item_age_set_reads(struct item *it, uint32_t meta, uint32_t reads)
{
    if (meta & ITEM_SHORT) {
        item_change_bits(it, SEEN_READS << SHORT_READS_SHIFT, reads << SHORT_READS_SHIFT);
    } else {
        uint32_t seen = atomic_load_explicit(&it->seen, memory_order_relaxed);

        atomic_store_explicit(&it->seen, (seen & ~SEEN_READS) | reads, memory_order_relaxed);
    }
}

/* Returns the store second of a `seen` word. */
static inline uint32_t
item_age_second(uint32_t seen, uint32_t now)
{
    if (__builtin_expect(!(seen & STAMP_PRECISE), 1)) {
        return seen >> SEEN_SHIFT;
    }
    return now + STAMP_AHEAD - (now + STAMP_AHEAD - (seen >> SEEN_SHIFT)) % STAMP_SECONDS;
}

static inline uint32_t
item_age_idle_seconds(uint32_t seen, uint32_t now)
{
    uint32_t last = item_age_second(seen, now);

    return now > last ? now - last : 0;
}

/* Returns the `seen` word with a plain stamp that is not later than `now`. */
static inline uint32_t
item_age_plain(uint32_t seen, uint32_t now)
{
    return (now - item_age_idle_seconds(seen, now)) << SEEN_SHIFT | (seen & SEEN_READS);
}

/* Sets the steady time at which epoch 0 begins. */
void item_age_start(struct item_age_clock *a, usec_t time);
/* Counts written bytes against a memory limit.  `now` and `time` are the present store second and
 * steady time.  Returns true if an epoch ended. */
bool item_age_advance(struct item_age_clock *a, uint64_t bytes, size_t limit, uint32_t now,
                      usec_t time);
/* Returns the age of an access at a steady time; ITEM_AGE_TURNOVER if it is more, or unknown. */
uint32_t item_age_of_time(const struct item_age_clock *a, usec_t time);
/* Returns how long an epoch takes at least, by the pace of the last ones up to that steady time. */
usec_t item_age_epoch_time(const struct item_age_clock *a, usec_t time);
/* Notes that a thread has reached this store second. */
void item_age_turn(struct item_age_clock *a, uint32_t now);
/* Makes old short stamps coarser, in about `budget` chunks.  Returns true if there is more to do.
 * One thread at a time. */
bool item_age_review(struct item_age_clock *a, struct slab *s, unsigned budget);
/* Takes over the table of a memory file that was saved in that store second; NULL: it is lost.
 * No other thread runs yet. */
void item_age_resume(struct item_age_clock *a, const struct item_age_table *saved, uint32_t second);

/* Returns the age of a `seen` word, 0 to ITEM_AGE_MAX. */
static inline uint32_t
item_age_of(const struct item_age_clock *a, uint32_t seen, uint32_t now)
{
    uint32_t epoch = item_age_epoch(a), second = item_age_second(seen, now), age = 0;

    if (seen & STAMP_PRECISE) {
        age = (epoch - (seen >> STAMP_EPOCH_SHIFT)) % STAMP_EPOCHS;
        while (age < ITEM_AGE_MAX && item_age_epoch_began(a, epoch - age) > second) {
            age += STAMP_EPOCHS;
        }
    } else { /* binary search: the number of epochs that began in that second or later */
        for (uint32_t step = ITEM_AGE_HISTORY / 2; step > 0; step /= 2) {
            age += item_age_epoch_began(a, epoch - (age + step - 1)) >= second ? step : 0;
        }
    }
    return age < ITEM_AGE_MAX ? age : ITEM_AGE_MAX;
}
