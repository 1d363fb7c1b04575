#include "store/evict/reuse_distance.h"

#define ENTRY_EPOCHS (1u << 24)

#define LASTING_EPOCHS 512.0f /* time constants of the two averages */
#define RECENT_EPOCHS  8.0f
#define SMOOTH_KEYS    16.0f  /* weight of the previous bin's chance, as a number of keys */
#define TREND_READS    12.0f  /* weight of the previous bin's trend, as a number of reads */
#define SURPLUS_WEIGHT 4.0f   /* more of it, for each key that is on its way beyond the usual */
#define OVERDUE_MAX    16.0f  /* expected reads that fail to come before reads count as stopped */
#define PRESUMED_HITS  0.1f   /* for each read so far, while the age grows e-fold */
#define INHERIT_KEYS   512.0f /* weight of the density with one read less, as a number of keys */
#define LOOP_RETURNS   0.4f   /* share of new keys that are ghosts; the sample loses some */
#define LOOP_GAIN      7.0f   /* of the density with age; less also fits keys read back and forth */
#define LOOP_LATE      0.8f   /* share of the first reads that come after LOOP_YOUNG */
#define LOOP_YOUNG     (ITEM_AGE_TURNOVER / 16)
#define CHANCE_MIN     0.003f /* of a read while the age doubles; less is noise */

static inline struct reuse_distance_cell *
entry_cell(struct reuse_distance *r, uint64_t entry, uint32_t epoch)
{
    uint32_t age = (epoch - ((uint32_t)entry >> 8)) % ENTRY_EPOCHS;

    if (age > ITEM_AGE_MAX) { /* another thread may be in a later epoch already */
        age = age > ENTRY_EPOCHS - ITEM_AGE_MAX ? 0 : ITEM_AGE_MAX;
    }
    return &r->cell[(uint8_t)entry - 1][reuse_distance_bin(age)];
}

static inline void
slot_replace(struct reuse_distance *r, uint64_t hash, uint32_t epoch, uint64_t entry, bool read)
{
    uint64_t old = atomic_exchange_explicit(&r->slot[hash % REUSE_DISTANCE_SLOTS], entry,
                                            memory_order_relaxed);

    if (entry == 0 ? read : !read && (old ^ hash) >> 32 != 0) {
        atomic_fetch_add_explicit(read ? &r->returned : &r->entered, 1, memory_order_relaxed);
    }
    if (old != 0) {
        struct reuse_distance_cell *cell = entry_cell(r, old, epoch);
        read = read && (old ^ hash) >> 32 == 0;
        atomic_fetch_add_explicit(read ? &cell->reads : &cell->losses, 1, memory_order_relaxed);
    }
}

void
reuse_distance_access(struct reuse_distance *r, uint64_t hash, uint32_t epoch, unsigned category,
                      bool read)
{
    uint64_t entry = hash >> 32 << 32 | epoch << 8 | (category + 1);

    if (read || atomic_load_explicit(&r->slot[hash % REUSE_DISTANCE_SLOTS], memory_order_relaxed) !=
                    entry) {
        slot_replace(r, hash, epoch, entry, read);
    }
}

void
reuse_distance_remove(struct reuse_distance *r, uint64_t hash, uint32_t epoch, bool read)
{
    slot_replace(r, hash, epoch, 0, read);
}

/* -- learning ---------------------------------------------------------------------------------- */

/* Epochs. */
static float
bin_width(unsigned bin)
{
    return (float)(1u << bin / 4);
}

/* The age at which the next bin starts. */
static float
bin_end(unsigned bin)
{
    return (float)(((5 + bin % 4) << bin / 4) - 4);
}

static float
larger(float a, float b)
{
    return a > b ? a : b;
}

static float
counter_take(_Atomic uint32_t *n)
{
    return atomic_load_explicit(n, memory_order_relaxed) == 0
               ? 0
               : (float)atomic_exchange_explicit(n, 0, memory_order_relaxed);
}

/*
 * Fills `step` as a life table does: a key was at risk in every bin that it passed and in the bin
 * in which it was read.  It counts half in the bin in which it was lost or still is.
 */
static void
category_count(struct reuse_distance_cell *cells)
{
    float passed = 0;

    for (unsigned bin = REUSE_DISTANCE_BINS; bin-- > 0;) {
        struct reuse_distance_cell *c = &cells[bin];
        float reads = counter_take(&c->reads);
        float others = counter_take(&c->losses) + (float)c->keys - (float)c->keys_before;

        c->step = (struct reuse_distance_rate){ passed + reads + others / 2, reads };
        passed += reads + others;
        c->keys_before = c->keys;
        c->keys = 0;
    }
}

/* Denormal numbers are slow. */
static float
tiny_to_zero(float x)
{
    return x > 1e-9f ? x : 0;
}

static void
rate_add(struct reuse_distance_rate *to, struct reuse_distance_rate step, float decay)
{
    to->at_risk = tiny_to_zero(to->at_risk * decay + step.at_risk);
    to->reads = tiny_to_zero(to->reads * decay + step.reads);
}

/* Returns the lasting reads in this bin and in later ones. */
static float
category_reads(const struct reuse_distance_cell *cells, unsigned bin)
{
    float reads = 0;

    for (; bin < REUSE_DISTANCE_BINS; bin++) {
        reads += cells[bin].lasting.reads;
    }
    return reads;
}

/*
 * Adds the step to the averages and returns the chance of a read in each bin.  That is the lasting
 * chance times a trend: recent reads divided by those that were expected.  A bin with little data
 * follows the previous bin in both.  weight: how much keys count that were not read, 0 to 1.
 */
static void
category_estimate(struct reuse_distance_cell *cells, float epochs, float weight, float *ret_chance)
{
    float lasting = LASTING_EPOCHS / (LASTING_EPOCHS + epochs * weight);
    float recent = RECENT_EPOCHS / (RECENT_EPOCHS + epochs * weight);
    float chance = 0, trend = 1, coming = 0;

    for (unsigned bin = 0; bin < REUSE_DISTANCE_BINS; bin++) {
        struct reuse_distance_cell *c = &cells[bin];

        c->step.at_risk = c->step.reads + (c->step.at_risk - c->step.reads) * weight;
        rate_add(&c->lasting, c->step, lasting);
        rate_add(&c->recent, c->step, recent);
        /* Keys that are on their way here in unusual numbers may differ from those before. */
        float unknown = SURPLUS_WEIGHT * larger(coming - c->recent.at_risk, 0);
        chance = tiny_to_zero((c->lasting.reads + SMOOTH_KEYS * chance) /
                              (larger(c->lasting.at_risk, c->lasting.reads) + SMOOTH_KEYS));
        float inertia = TREND_READS + unknown * chance;
        trend = tiny_to_zero((c->recent.reads + inertia * trend) /
                             (c->recent.at_risk * chance + inertia));
        c->chance = chance;
        ret_chance[bin] = chance * trend < 1 ? chance * trend : 1;
        coming = larger(coming, c->recent.at_risk) * (1 - ret_chance[bin]);
    }
}

/* What keeping an item through some consecutive bins brings and costs. */
struct stay {
    float hits, epochs;
};

/*
 * Finds the best stay from each bin on: it includes the following stay while that one is denser.
 * Returns the highest density.
 */
static float
category_density(const float *chance, float *ret_density)
{
    struct stay later[REUSE_DISTANCE_BINS];
    unsigned count = 0;
    float highest = 0;

    for (unsigned bin = REUSE_DISTANCE_BINS; bin-- > 0;) {
        struct stay s = { chance[bin], bin_width(bin) * (1 - chance[bin] / 2) };

        while (count > 0 && later[count - 1].hits * s.epochs > s.hits * later[count - 1].epochs) {
            float unread = 1 - s.hits;
            count--;
            s.hits += unread * later[count].hits;
            s.epochs += unread * later[count].epochs;
        }
        later[count++] = s;
        ret_density[bin] = larger(s.hits / s.epochs - CHANCE_MIN / bin_end(bin), 0);
        highest = larger(highest, ret_density[bin]);
    }
    return highest;
}

/*
 * Adds what recency and frequency alone predict.  Real loads change faster than they are learned;
 * this bounds the loss against a segmented LRU while the estimates are missing or outdated.  It
 * counts as far as items of the category are read again at all.
 */
static void
category_presume(const struct reuse_distance_cell *cells, unsigned reads, float *density)
{
    float again = category_reads(cells, 0);
    float share = again / (larger(cells[0].lasting.at_risk, again) + SMOOTH_KEYS);

    for (unsigned bin = 0; bin < REUSE_DISTANCE_BINS; bin++) {
        density[bin] += PRESUMED_HITS * (float)reads * share / bin_end(bin);
    }
}

/*
 * Raises the density towards that of items with one read less, which is in `fewer`, and then stores
 * it there.  A read lowers the worth of an item only if many keys have shown that it should.
 */
static void
category_inherit(const struct reuse_distance_cell *cells, float *fewer, float *density)
{
    for (unsigned bin = 0; bin < REUSE_DISTANCE_BINS; bin++) {
        float weight = INHERIT_KEYS / (INHERIT_KEYS + larger(cells[bin].lasting.at_risk, 0));

        density[bin] = larger(density[bin], tiny_to_zero(fewer[bin] * weight));
        fewer[bin] = density[bin];
    }
}

/*
 * Detects a loop that exceeds the memory: most new keys were evicted before, and unread items are
 * read late and gain with age.  Replacing an item by a newer one is then useless, whatever its own
 * category has shown so far.  Returns the least density of items that were read; 0 if there is no
 * loop.  The arguments describe the unread items.
 */
static float
loop_density(const struct reuse_distance *r, const struct reuse_distance_cell *cells,
             const float *density, float highest)
{
    unsigned bin = reuse_distance_bin(LOOP_YOUNG);
    bool returning = r->returns.reads > LOOP_RETURNS * r->returns.at_risk;
    bool late = category_reads(cells, bin) >= LOOP_LATE * category_reads(cells, 0);

    return returning && late && highest > LOOP_GAIN * density[bin] ? 2 * density[bin] : 0;
}

/* Returns true if keys have entered the category in the last few epochs. */
static bool
category_is_written(const struct reuse_distance_cell *cells)
{
    uint32_t keys = 0;

    for (unsigned bin = 0; bin < reuse_distance_bin(4); bin++) {
        keys += cells[bin].keys_before;
    }
    return keys > 0;
}

/* Fills the steps of one size.  Returns true if its reads are overdue. */
static bool
size_count(struct reuse_distance *r, unsigned size, float epochs)
{
    struct reuse_distance_pause *p = &r->pause[size];
    float reads = 0, resumed = 0;

    for (unsigned kind = 0; kind < REUSE_DISTANCE_KINDS; kind++) {
        struct reuse_distance_cell *cells = r->cell[size * REUSE_DISTANCE_KINDS + kind];

        category_count(cells);
        for (unsigned bin = 0; bin < REUSE_DISTANCE_BINS; bin++) {
            reads += cells[bin].step.reads;
            resumed += kind > 0 && bin_end(bin) > p->epochs ? cells[bin].step.reads : 0;
        }
    }
    p->epochs += epochs;
    if (reads > 0) {
        p->longest *= LASTING_EPOCHS / (LASTING_EPOCHS + epochs);
        p->longest = larger(tiny_to_zero(p->longest), resumed > 0 ? p->epochs : 0);
        p->reads = (p->reads * RECENT_EPOCHS + reads) / (RECENT_EPOCHS + p->epochs);
        p->epochs = 0;
    }
    return p->reads * p->epochs > OVERDUE_MAX;
}

/*
 * Updates the categories of one size.  Nothing is expected once its reads have stopped, so eviction
 * is LRU.  The exception is a scan, which stores items of this size after misses: it says nothing
 * about items that were being read, and they keep their estimates.  Older unread items do too if
 * reads have come back after such a pause before.
 */
static void
size_learn(struct reuse_distance *r, unsigned size, float epochs, bool misses)
{
    struct reuse_distance_cell(*cells)[REUSE_DISTANCE_BINS] = &r->cell[size * REUSE_DISTANCE_KINDS];
    float chance[REUSE_DISTANCE_BINS], density[REUSE_DISTANCE_BINS], least = 0;
    float fewer[REUSE_DISTANCE_BINS] = { 0 };
    const struct reuse_distance_pause *p = &r->pause[size];
    bool overdue = size_count(r, size, epochs), stopped = overdue && p->epochs > 2 * p->longest;
    bool scan =
        overdue && misses && category_is_written(cells[0]) &&
        category_reads(cells[REUSE_DISTANCE_KINDS - 1], reuse_distance_bin(2)) > TREND_READS;

    for (unsigned reads = 0; reads < REUSE_DISTANCE_KINDS; reads++) {
        bool frozen = scan && (reads > 0 || !stopped);

        category_estimate(cells[reads], epochs, frozen ? 0 : 1, chance);
        float highest = category_density(chance, density);
        least = reads == 0 ? loop_density(r, cells[0], density, highest) : least;
        if (least == 0) {
            category_presume(cells[reads], reads, density);
        }
        category_inherit(cells[reads], fewer, density);
        for (unsigned bin = 0; bin < REUSE_DISTANCE_BINS; bin++) {
            bool scanned = scan && reads == 0 && bin_end(bin) - bin_width(bin) / 2 <= p->epochs;

            if (reads > 0 && least > density[bin] && category_reads(cells[0], bin) > TREND_READS) {
                density[bin] = least;
            }
            atomic_store_explicit(&r->density[size * REUSE_DISTANCE_KINDS + reads][bin],
                                  scanned || (stopped && !frozen) ? 0 : density[bin],
                                  memory_order_relaxed);
        }
    }
    atomic_store_explicit(&r->loops[size], least > 0 && !stopped, memory_order_relaxed);
    atomic_store_explicit(&r->scans[size], scan, memory_order_relaxed);
}

void
reuse_distance_learn(struct reuse_distance *r, uint32_t epoch)
{
    bool misses = 2 * counter_take(&r->misses) > counter_take(&r->inserts);
    struct reuse_distance_rate step = { counter_take(&r->entered), counter_take(&r->returned) };
    float epochs = (float)(epoch - r->epoch);

    rate_add(&r->returns, step, RECENT_EPOCHS / (RECENT_EPOCHS + epochs));
    for (unsigned i = 0; i < REUSE_DISTANCE_SLOTS; i++) {
        uint64_t entry = atomic_load_explicit(&r->slot[i], memory_order_relaxed);
        if (entry != 0) {
            entry_cell(r, entry, epoch)->keys++;
        }
    }
    for (unsigned size = 0; size < REUSE_DISTANCE_SIZES; size++) {
        size_learn(r, size, epochs, misses);
    }
    r->epoch = epoch;
}
