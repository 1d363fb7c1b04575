/*
 * key_heat.c - the sketch finds the keys that bring the most hits for their size.
 */
#include "node/replication/copies/key_heat.h"
#include "base/hash.h"
#include "base/rng.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <math.h>

#define STORED 4000u /* keys 0 to this are in the store */
#define KEYS   16000u
#define BYTES  1000u

static struct key_heat *heat;
static struct rng rng;

static void
begin(void)
{
    heat = key_heat_new(8u << 20);
    cr_assert_not_null(heat);
    rng_init(&rng, 1);
}

static void
end(void)
{
    key_heat_free(heat);
}

TestSuite(key_heat, .init = begin, .fini = end);

static uint64_t
hash_of(unsigned key)
{
    return hash_bytes(&key, sizeof key);
}

/* Reads keys from `first` on, by Zipf's law with that exponent. */
static void
read_keys(unsigned reads, unsigned first, unsigned keys, double exponent)
{
    double e = 1 - exponent, low = pow(0.5, e), high = pow(keys + 0.5, e);

    while (reads-- > 0) {
        unsigned rank = (unsigned)(pow(low + rng_unit(&rng) * (high - low), 1 / e) - 0.5);

        key_heat_count(heat, hash_of(first + rank), rank >= STORED);
        key_heat_advance(heat, 1, rank >= STORED);
    }
}

static void
calibrate_with(unsigned first, uint64_t free_bytes, float density)
{
    static struct key_heat_item own[STORED];

    for (unsigned round = 0; round < 20; round++) {
        struct key_heat_sample s = { own, STORED, STORED * BYTES, free_bytes, STORED, density };

        for (unsigned i = 0; i < STORED; i++) {
            own[i] = (struct key_heat_item){ .hash = hash_of(first + i), .bytes = BYTES };
        }
        key_heat_calibrate(heat, &s);
    }
}

static void
calibrate(unsigned first)
{
    calibrate_with(first, 0, 1);
}

static unsigned
count_hot(unsigned from, unsigned to)
{
    unsigned hot = 0;

    for (unsigned key = from; key < to; key++) {
        hot += key_heat_of(heat, hash_of(key), BYTES) >= 1;
    }
    return hot;
}

Test(key_heat, skewed_reads_make_the_top_tenth_hot)
{
    calibrate(0);
    read_keys(40 * STORED, 0, KEYS, 0.9);
    calibrate(0);
    cr_expect(ge(uint, count_hot(0, 200), 196));
    cr_expect(le(uint, count_hot(STORED / 2, STORED), STORED / 200));
    cr_expect(ge(uint, count_hot(0, STORED), STORED * 7 / 100));
    cr_expect(le(uint, count_hot(0, STORED), STORED * 13 / 100));
}

Test(key_heat, free_memory_or_compression_makes_more_keys_hot)
{
    calibrate(0);
    read_keys(40 * STORED, 0, KEYS, 0.9);
    for (unsigned is_free = 0; is_free < 2; is_free++) {
        calibrate(0);
        calibrate_with(0, is_free * STORED * BYTES, is_free ? 1 : 4);
        cr_expect(ge(uint, count_hot(0, STORED), STORED * 25 / 100));
        cr_expect(le(uint, count_hot(0, STORED), STORED * 35 / 100));
    }
}

Test(key_heat, even_reads_make_hardly_any_key_hot)
{
    calibrate(0);
    read_keys(60 * STORED, 0, STORED, 0);
    calibrate(0);
    cr_expect(le(uint, count_hot(0, STORED), STORED * 3 / 100));
}

Test(key_heat, larger_item_needs_more_reads)
{
    calibrate(0);
    read_keys(40 * STORED, 0, KEYS, 0.9);
    calibrate(0);
    cr_expect(ge(flt, key_heat_of(heat, hash_of(200), BYTES), 1));
    cr_expect(lt(flt, key_heat_of(heat, hash_of(200), 100 * BYTES), 1));
    key_heat_count(heat, hash_of(0), false);
    cr_expect(ge(flt, key_heat_of(heat, hash_of(0), 100 * BYTES), 1), "its counter is full");
}

Test(key_heat, old_working_set_cools_down)
{
    calibrate(0);
    read_keys(30 * STORED, 0, KEYS, 0.9);
    read_keys(50 * STORED, KEYS, KEYS, 0.9);
    calibrate(KEYS);
    cr_expect(le(uint, count_hot(0, 200), 4));
    cr_expect(ge(uint, count_hot(KEYS, KEYS + 200), 196));
}

Test(key_heat, single_read_proves_nothing)
{
    key_heat_count(heat, hash_of(1), false);
    cr_expect(eq(flt, key_heat_of(heat, hash_of(1), 1), 0));
    key_heat_count(heat, hash_of(1), false);
    cr_expect(ge(flt, key_heat_of(heat, hash_of(1), 1), 1));
}

Test(key_heat, grade_rises_with_the_reads)
{
    cr_expect(eq(uint, key_heat_grade(heat, hash_of(0)), 0), "nothing is known yet");
    read_keys(20 * STORED, 0, KEYS, 0.9);
    calibrate(0);
    cr_expect(eq(uint, key_heat_grade(heat, hash_of(10)), 3));
    cr_expect(eq(uint, key_heat_grade(heat, hash_of(10 * KEYS)), 1), "written without a miss");
    key_heat_count(heat, hash_of(10 * KEYS), true);
    cr_expect(eq(uint, key_heat_grade(heat, hash_of(10 * KEYS)), 0));
}

Test(key_heat, each_key_gets_one_mark_in_a_period)
{
    unsigned never = 0, first = 0;

    for (unsigned key = 0; key < STORED; key++) {
        first += key_heat_mark(heat, hash_of(key), 1);
        cr_assert(not(key_heat_mark(heat, hash_of(key), 1)));
    }
    cr_expect(ge(uint, first, STORED * 9 / 10));
    static bool marked[STORED];
    for (unsigned period = 2; period < 6; period++) {
        for (unsigned key = 0; key < STORED; key++) {
            marked[key] |= key_heat_mark(heat, hash_of(key), period);
        }
    }
    for (unsigned key = 0; key < STORED; key++) {
        never += !marked[key];
    }
    cr_expect(le(uint, never, 2), "two keys do not share their mark for long");
}
