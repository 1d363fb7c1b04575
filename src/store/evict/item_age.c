#include "store/evict/item_age.h"

#include "store/slab/slab.h"

#define RINGS        5u
#define EXACT_TICKS  2048u /* half of the first ring */
#define REVIEW_TICKS (EXACT_TICKS / 4)
#define REVIEW_SPEED 4u /* chunks for one unit of budget */
#define PACE_EPOCHS  16u /* an eighth of the memory gives the rate of writes, */
#define BURST_EPOCHS 2u  /* or this part, if it was faster */
#define SHORT_CHUNK_MAX (SHORT_HEADER + SHORT_KEY_MAX + SHORT_VALUE_MAX + 7)

/* The parts of the table.  An entry stands for 2^shift ticks, and has the stamp of the last. */
static const struct ring {
    uint32_t first, count, shift;
} rings[RINGS] = {
    { 0, 2 * EXACT_TICKS, 0 }, { 4096, 1024, 4 },  { 5120, 1024, 8 },
    { 6144, 1024, 12 },        { 7168, 1024, 16 },
};

static uint32_t
ring_index(const struct ring *r, uint32_t tick)
{
    return r->first + (tick >> r->shift) % r->count;
}

/* Without a review in time, the last tick lasts longer: no entry that is in use is overwritten. */
static void
tick_locked(struct item_age_clock *a, uint32_t now)
{
    uint32_t tick = atomic_load(&a->table.tick);

    tick += tick - atomic_load(&a->table.reviewed) < EXACT_TICKS - 1;
    a->second = now > a->second ? now : a->second;
    for (unsigned i = 0; i < RINGS; i++) { /* a precise stamp does not last */
        atomic_store_explicit(&a->table.stamp[ring_index(&rings[i], tick)],
                              i == 0 ? item_age_stamp(a, a->second) : a->second << SEEN_SHIFT,
                              memory_order_relaxed);
    }
    atomic_store(&a->table.tick, tick);
    atomic_store(&a->newest, ring_index(&rings[0], tick) << SHORT_STAMP_SHIFT);
}

void
item_age_turn(struct item_age_clock *a, uint32_t now)
{
    spin_lock(&a->lock);
    if (now > a->second) {
        tick_locked(a, now);
    }
    spin_unlock(&a->lock);
}

void
item_age_start(struct item_age_clock *a, usec_t time)
{
    for (unsigned i = 0; i < ITEM_AGE_TURNOVER; i++) {
        atomic_store_explicit(&a->began_at[i], time, memory_order_relaxed);
    }
}

bool
item_age_advance(struct item_age_clock *a, uint64_t bytes, size_t limit, uint32_t now, usec_t time)
{
    uint64_t epoch_bytes = limit / ITEM_AGE_TURNOVER + 1;

    spin_lock(&a->lock);
    uint32_t epoch = item_age_epoch(a);

    a->bytes += bytes;
    bool ended = a->bytes >= epoch_bytes;
    for (; a->bytes >= epoch_bytes; a->bytes -= epoch_bytes) {
        atomic_store_explicit(&a->began[++epoch % ITEM_AGE_HISTORY], now, memory_order_relaxed);
        atomic_store_explicit(&a->began_at[epoch % ITEM_AGE_TURNOVER], time, memory_order_relaxed);
    }
    if (ended) {
        uint32_t stamp = STAMP_PRECISE | epoch % STAMP_EPOCHS << STAMP_EPOCH_SHIFT |
                         now % STAMP_SECONDS << SEEN_SHIFT;
        atomic_store_explicit(&a->epoch, epoch, memory_order_release);
        atomic_store_explicit(&a->stamp, stamp, memory_order_release);
        atomic_store_explicit(&a->since, now, memory_order_release);
        tick_locked(a, now);
    }
    spin_unlock(&a->lock);
    return ended;
}

static usec_t
began_at(const struct item_age_clock *a, uint32_t epoch)
{
    return atomic_load_explicit(&a->began_at[epoch % ITEM_AGE_TURNOVER], memory_order_relaxed);
}

uint32_t
item_age_of_time(const struct item_age_clock *a, usec_t time)
{
    uint32_t epoch = item_age_epoch(a), age = 0;

    for (uint32_t step = ITEM_AGE_TURNOVER / 2; step > 0; step /= 2) {
        age += began_at(a, epoch - (age + step - 1)) >= time ? step : 0;
    }
    return age + (began_at(a, epoch - age) >= time);
}

usec_t
item_age_epoch_time(const struct item_age_clock *a, usec_t time)
{
    uint32_t epoch = item_age_epoch(a), ended = epoch < PACE_EPOCHS ? epoch : PACE_EPOCHS;
    usec_t pace = (time - began_at(a, epoch - ended)) / (ended + 1); /* this one may end now */
    usec_t burst = (time - began_at(a, epoch - BURST_EPOCHS)) / BURST_EPOCHS;

    pace = burst < pace ? burst : pace;
    return pace > 0 ? pace : 0; /* another thread's clock may be ahead */
}

uint32_t
item_age_stamp_before(const struct item_age_clock *a, uint32_t age, uint32_t now)
{
    uint32_t epoch = item_age_epoch(a) - age, second = item_age_epoch_began(a, epoch);

    if (second == 0) {
        second = now; /* the store is younger */
    } else if (now - second > STAMP_SECONDS / 2 && now > second) {
        return second << SEEN_SHIFT;
    }
    return STAMP_PRECISE | epoch % STAMP_EPOCHS << STAMP_EPOCH_SHIFT |
           second % STAMP_SECONDS << SEEN_SHIFT;
}

/* Returns an index that lies in the newer half of its ring, seen from the review's start. */
static uint32_t
index_renew(const struct item_age_clock *a, uint32_t index)
{
    const struct ring *r = rings;

    while (index >= r->first + r->count) {
        r++;
    }
    uint32_t end = atomic_load(&a->table.tick); /* not before the index, which was read first */
    uint32_t span = r->count << r->shift, oldest = a->review_tick - span / 2;
    uint32_t tick = end - (end - ((index - r->first) << r->shift)) % span;

    if ((int32_t)(tick - oldest) >= 0) {
        return index;
    }
    return r < &rings[RINGS - 1] ? ring_index(r + 1, tick) : ring_index(r, oldest);
}

/*
 * Returns the number of chunks that it has looked at.  It takes no bucket lock.  A writer or a page
 * move may hide an item from it; the next review is early enough.
 */
static unsigned
page_review(const struct item_age_clock *a, struct slab *s, uint32_t page)
{
    char *start = slab_page_start(s, page);
    struct slab_class *k = &s->classes[slab_class_of(s, start)];
    unsigned i = 0;

    if (k->chunk > SHORT_CHUNK_MAX) {
        return 0;
    }
    spin_lock(&k->lock);
    for (bool held = slab_page_is_in(s, k, page); held && i < k->per_page; i++) {
        struct item *it = (struct item *)(void *)(start + (size_t)i * k->chunk);
        uint32_t word = item_load_meta(it), index = (word & SHORT_STAMP_MASK) >> SHORT_STAMP_SHIFT;

        if ((word & ITEM_SHORT) && (word & ITEM_IS_LINKED) && index_renew(a, index) != index) {
            (void)atomic_compare_exchange_strong(
                &it->meta, &word,
                (word & ~SHORT_STAMP_MASK) | index_renew(a, index) << SHORT_STAMP_SHIFT);
        }
    }
    spin_unlock(&k->lock);
    return i;
}

bool
item_age_review(struct item_age_clock *a, struct slab *s, unsigned budget)
{
    if (a->review_page == 0) {
        a->review_tick = atomic_load(&a->table.tick);
        if (a->review_tick - atomic_load(&a->table.reviewed) < REVIEW_TICKS) {
            return false;
        }
        a->review_page = s->first;
    }
    uint32_t end = s->table.classic ? 0 : slab_page_end(s);

    for (unsigned spent = 0; a->review_page < end; a->review_page++) {
        if (spent / REVIEW_SPEED > budget) {
            return true;
        }
        spent += 1 + page_review(a, s, a->review_page);
    }
    a->review_page = 0;
    atomic_store(&a->table.reviewed, a->review_tick);
    return false;
}

void
item_age_resume(struct item_age_clock *a, const struct item_age_table *saved, uint32_t second)
{
    if (saved != NULL) {
        atomic_store(&a->table.tick, atomic_load(&saved->tick));
        atomic_store(&a->table.reviewed, atomic_load(&saved->reviewed));
    }
    for (uint32_t i = 0; i < SHORT_STAMPS; i++) {
        uint32_t stamp = saved != NULL ? atomic_load(&saved->stamp[i]) : second << SEEN_SHIFT;

        atomic_store(&a->table.stamp[i], item_age_plain(stamp, second) & ~SEEN_READS);
    }
}
