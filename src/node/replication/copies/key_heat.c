#include "node/replication/copies/key_heat.h"

#include <math.h>
#include <stdatomic.h>
#include <stdlib.h>

#define MEMORY_SHARE 128u
#define LINES_MIN    256u
#define LINE_WORDS   7u /* of eight counters each */
#define LINE_CELLS   (8 * LINE_WORDS)
#define MISSED_SLOTS 8192u
#define MARK_BITS    48u
#define PERIOD_SHIFT 48
#define STEP_SHIFT   56

#define ONE_READ    8u /* in a counter, so that a decay by an eighth is exact enough */
#define CELL_MAX    255u
#define STEPS_TO_0  32u /* decays after which any counter is empty */
#define WINDOW_ITEM 16u /* reads for each item, in which a count decays to 1/e */
#define WINDOW_CELL 4u  /* at most so many for each counter; more would only be noise */
#define WINDOW_MIN  4096u

#define HOT_MIN       (ONE_READ + ONE_READ / 2) /* a single read proves nothing */
#define WINDOW_SHARE  0.38f                     /* of the own items are new, however cold; */
#define COLD_SHARE    0.25f                     /* of them are the next coldest */
#define GRADE_STEP    1.5f                      /* ratio of the counts of two grades */
#define MISSES_SPENT  0.1f                      /* copies may add this share to the misses, */
#define HOT_SHARE_MIN 0.08f                     /* ... but get at least this share of the memory, */
#define HOT_SHARE     0.17f                     /* ... and at most this one, */
#define HOT_SHARE_MAX 0.33f /* ... or this with compression, or in place of unread items */
#define GAIN_MIN      2.0f  /* a hot key is read at least so much more than the coldest items, */
#define GAIN_MAX      12.0f /* ... and this much is enough */
#define NEW_WEIGHT    0.25f /* of one sample of the store */

/* All of a key's state is in one cache line. A line decays when it is next written. */
struct line {
    _Atomic uint64_t head; /* step 8 | period 8 | marks 48 */
    _Atomic uint64_t word[LINE_WORDS];
};

struct key_heat {
    struct line *line;
    void *memory;
    uint64_t line_count;
    _Atomic uint32_t step;   /* number of decays so far */
    _Atomic float threshold; /* 0: not calibrated */
    _Atomic float cold;      /* count of the coldest items; likewise */
    _Atomic uint64_t misses; /* decays like the counts */
    _Atomic uint64_t window; /* reads */
    _Atomic uint64_t reads, stepped_at;
    _Atomic uint32_t missed[MISSED_SLOTS]; /* hashes of the last misses */
};

#define LOAD(x)     atomic_load_explicit(&(x), memory_order_relaxed)
#define STORE(x, v) atomic_store_explicit(&(x), v, memory_order_relaxed)

struct key_heat *
key_heat_new(uint64_t store_bytes)
{
    uint64_t count = store_bytes / MEMORY_SHARE / sizeof(struct line);
    struct key_heat *k = calloc(1, sizeof *k);

    count = count < LINES_MIN ? LINES_MIN : count > UINT32_MAX ? UINT32_MAX : count;
    if (!k) {
        return NULL;
    }
    k->memory = calloc(count + 1, sizeof(struct line)); /* untouched pages take no memory */
    if (!k->memory) {
        free(k);
        return NULL;
    }
    k->line = (void *)((char *)k->memory + (-(uintptr_t)k->memory) % sizeof(struct line));
    k->line_count = count;
    STORE(k->window, count * LINE_CELLS * WINDOW_CELL);
    return k;
}

void
key_heat_free(struct key_heat *k)
{
    if (k) {
        free(k->memory);
        free(k);
    }
}

/* -- counters ---------------------------------------------------------------------------------- */

/* The low half of the hash: a node of a large cluster has few values in the top bits. */
static struct line *
line_of(const struct key_heat *k, uint64_t hash)
{
    return &k->line[(hash & UINT32_MAX) * k->line_count >> 32];
}

/* Returns the key's first or second counter in its line. */
static unsigned
cell_of(uint64_t hash, unsigned which)
{
    return (unsigned)(hash >> (32 + 10 * which) & 1023) * LINE_CELLS >> 10;
}

static unsigned
cell_get(const struct line *l, unsigned cell)
{
    return (uint8_t)(LOAD(l->word[cell / 8]) >> cell % 8 * 8);
}

static void
cell_raise(struct line *l, unsigned cell, unsigned to)
{
    uint64_t word = LOAD(l->word[cell / 8]);
    unsigned is = (uint8_t)(word >> cell % 8 * 8);

    if (is < to) {
        STORE(l->word[cell / 8], word + ((uint64_t)(to - is) << cell % 8 * 8));
    }
}

/* Takes an eighth, rounded up, from each byte so many times. */
static uint64_t
word_decay(uint64_t word, unsigned steps)
{
    const uint64_t ones = UINT64_C(0x0101010101010101);

    for (unsigned i = 0; i < steps && i < STEPS_TO_0 && word != 0; i++) {
        word -= (word >> 3 & 31 * ones) + (((word & 7 * ones) + 7 * ones) >> 3 & ones);
    }
    return word;
}

/* Another thread may have seen a later step: that counts as none. */
static unsigned
steps_due(const struct key_heat *k, uint64_t head)
{
    unsigned steps = (uint8_t)(LOAD(k->step) - (head >> STEP_SHIFT));

    return steps == UINT8_MAX ? 0 : steps;
}

static unsigned
line_count(const struct line *l, uint64_t hash)
{
    unsigned a = cell_get(l, cell_of(hash, 0)), b = cell_get(l, cell_of(hash, 1));

    return a < b ? a : b;
}

void
key_heat_count(struct key_heat *k, uint64_t hash, bool is_miss)
{
    struct line *l = line_of(k, hash);
    uint64_t head = LOAD(l->head);
    unsigned steps = steps_due(k, head), count;

    if (is_miss) {
        STORE(k->missed[hash % MISSED_SLOTS], (uint32_t)(hash >> 16));
    }
    if (steps > 0) {
        STORE(l->head, head + ((uint64_t)steps << STEP_SHIFT));
        for (unsigned i = 0; i < LINE_WORDS; i++) {
            STORE(l->word[i], word_decay(LOAD(l->word[i]), steps));
        }
    }
    count = line_count(l, hash) + ONE_READ;
    count = count < CELL_MAX ? count : CELL_MAX;
    cell_raise(l, cell_of(hash, 0), count);
    cell_raise(l, cell_of(hash, 1), count);
}

void
key_heat_advance(struct key_heat *k, uint32_t reads, uint32_t misses)
{
    uint64_t total = atomic_fetch_add_explicit(&k->reads, reads, memory_order_relaxed) + reads;
    uint64_t last = LOAD(k->stepped_at);

    atomic_fetch_add_explicit(&k->misses, misses, memory_order_relaxed);
    if (total >= last + LOAD(k->window) / 8 &&
        atomic_compare_exchange_strong(&k->stepped_at, &last, total)) {
        atomic_fetch_add_explicit(&k->step, 1, memory_order_relaxed);
        atomic_fetch_sub_explicit(&k->misses, LOAD(k->misses) / 8, memory_order_relaxed);
    }
}

uint64_t
key_heat_reads(const struct key_heat *k)
{
    return LOAD(k->reads);
}

bool
key_heat_mark(struct key_heat *k, uint64_t hash, uint32_t period)
{
    struct line *l = line_of(k, hash);
    uint64_t head = LOAD(l->head);
    /* The bit depends on the period, so that two keys do not share one for long. */
    uint64_t mixed = (hash + period) * UINT64_C(0x9e3779b97f4a7c15);
    uint64_t bit = UINT64_C(1) << (((mixed ^ mixed >> 29) * (2 * period + 1) >> 32) % MARK_BITS);

    if ((uint8_t)(head >> PERIOD_SHIFT) != (uint8_t)period) {
        head = head >> STEP_SHIFT << STEP_SHIFT | (uint64_t)(uint8_t)period << PERIOD_SHIFT;
    }
    if (head & bit) {
        return false;
    }
    STORE(l->head, head | bit);
    return true;
}

/* -- scores ------------------------------------------------------------------------------------ */

static unsigned
count_of(const struct key_heat *k, uint64_t hash)
{
    const struct line *l = line_of(k, hash);

    return (unsigned)word_decay(line_count(l, hash), steps_due(k, LOAD(l->head)));
}

static float
score_of(unsigned count, uint32_t bytes)
{
    float root = sqrtf((float)bytes + 1);

    return (float)count / (root * sqrtf(root));
}

float
key_heat_of(const struct key_heat *k, uint64_t hash, uint32_t bytes)
{
    unsigned count = count_of(k, hash);
    float threshold = LOAD(k->threshold), score = score_of(count, bytes);

    if (count < HOT_MIN) {
        return 0;
    }
    /* A full counter says only that the key is read at least that often. */
    if (count > CELL_MAX - CELL_MAX / 8) {
        return score > 2 * threshold ? INFINITY : 2;
    }
    return threshold > 0 ? score / threshold : INFINITY;
}

unsigned
key_heat_grade(const struct key_heat *k, uint64_t hash)
{
    float cold = LOAD(k->cold);
    unsigned count;

    if (cold == 0) {
        return 0;
    }
    count = count_of(k, hash);
    /* Keys that have missed once are evicted early. A new session or lock is not one of them. */
    if (count < HOT_MIN || (float)count < cold) {
        return LOAD(k->missed[hash % MISSED_SLOTS]) != (uint32_t)(hash >> 16);
    }
    cold *= GRADE_STEP;
    return (float)count < cold ? 1 : (float)count < cold * GRADE_STEP ? 2 : 3;
}

/* -- calibration ------------------------------------------------------------------------------- */

static int
by_score(const void *a, const void *b)
{
    const struct key_heat_item *x = a, *y = b;

    return (x->score < y->score) - (x->score > y->score);
}

/* Returns the score of the item at which the hottest ones add up to so many bytes; 0: they fit. */
static float
score_at(const struct key_heat_sample *sorted, float bytes)
{
    for (size_t i = 0; i < sorted->count; i++) {
        bytes -= (float)sorted->own[i].bytes;
        if (bytes < 0) {
            return sorted->own[i].score;
        }
    }
    return 0;
}

static float
clamp(float x, float low, float high)
{
    return x < low ? low : x > high ? high : x;
}

static void
average_add(_Atomic float *average, float x)
{
    float was = LOAD(*average);

    STORE(*average, was > 0 ? was + NEW_WEIGHT * (x - was) : x);
}

/* Returns the bytes of the sample that copies of hot keys may take. They replace cold items. */
static float
budget_of(const struct key_heat *k, const struct key_heat_sample *s)
{
    float lost_reads = (float)s->own_total * LOAD(k->cold) / ONE_READ; /* if they replaced all */
    float share = MISSES_SPENT * (float)LOAD(k->misses) / (lost_reads + 1);
    float bytes = clamp(share, HOT_SHARE_MIN, HOT_SHARE) * (float)s->bytes;

    bytes *= s->density > 1 ? s->density : 1; /* what compression gains goes to copies first */
    return bytes > (float)s->free_bytes ? bytes : (float)s->free_bytes;
}

void
key_heat_calibrate(struct key_heat *k, struct key_heat_sample *s)
{
    uint64_t window = s->own_total * WINDOW_ITEM, most = k->line_count * LINE_CELLS * WINDOW_CELL;
    float own_bytes = 0, cold, threshold, least;

    if (s->count == 0) {
        return;
    }
    STORE(k->window, window < WINDOW_MIN ? WINDOW_MIN : window > most ? most : window);
    for (struct key_heat_item *it = s->own; it < s->own + s->count; it++) {
        it->score = score_of(count_of(k, it->hash), it->bytes);
        own_bytes += (float)it->bytes;
    }
    qsort(s->own, s->count, sizeof s->own[0], by_score);
    /* In a full store, a copy cannot displace the new items, but only the next coldest. */
    float promised = s->free_bytes > 0 ? 0 : WINDOW_SHARE / fmaxf(s->density, 1);

    cold = score_at(s, (1 - COLD_SHARE - promised) * own_bytes);
    average_add(&k->cold, cold / score_of(1, (uint32_t)(own_bytes / (float)s->count)));
    threshold = clamp(score_at(s, budget_of(k, s)), GAIN_MIN * cold, GAIN_MAX * cold);
    least = score_at(s, HOT_SHARE_MAX * (float)s->bytes);
    average_add(&k->threshold, threshold > least ? threshold : least);
}
