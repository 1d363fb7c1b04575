#include "disk/tombstone_index.h"
#include "base/rng.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdlib.h>

Test(tombstone_index, empty_index_covers_nothing)
{
    struct tombstone_index g = { 0 };

    cr_expect(not(tombstone_index_covers(&g, 0, 1, 0)));
    tombstone_index_prefetch(&g, 0);
    cr_expect(not(tombstone_index_may_hold(&g, 0)));
    cr_expect(tombstone_index_add(&g, 5, 0, 7), "version 0 is none");
    cr_expect(eq(sz, g.count, 0));
    tombstone_index_free(&g);
}

Test(tombstone_index, rank_is_version_then_touches)
{
    struct tombstone_index g = { 0 };

    cr_assert(tombstone_index_add(&g, 5, 100, 7));
    cr_expect(tombstone_index_covers(&g, 5, 100, 7));
    cr_expect(tombstone_index_covers(&g, 5, 99, TOMBSTONE_INDEX_ALL_TOUCHES));
    cr_expect(not(tombstone_index_covers(&g, 5, 100, 8)));
    cr_expect(not(tombstone_index_covers(&g, 5, 101, 0)));
    cr_expect(not(tombstone_index_covers(&g, 6, 1, 0)), "another key");
    cr_assert(tombstone_index_add(&g, 5, 99, TOMBSTONE_INDEX_ALL_TOUCHES),
              "an older one changes nothing");
    cr_expect(tombstone_index_covers(&g, 5, 100, 7));
    cr_assert(tombstone_index_add(&g, 5, 100, 0x8000), "where the touches are split");
    cr_expect(tombstone_index_covers(&g, 5, 100, 0x8000));
    cr_expect(not(tombstone_index_covers(&g, 5, 100, 0x8001)));
    cr_expect(eq(sz, g.count, 1));
    tombstone_index_free(&g);
}

Test(tombstone_index, the_greatest_version_is_held)
{
    struct tombstone_index g = { 0 };

    cr_assert(tombstone_index_add(&g, 1, UINT64_MAX, TOMBSTONE_INDEX_ALL_TOUCHES));
    cr_expect(tombstone_index_covers(&g, 1, RECORD_VERSION_MAX, TOMBSTONE_INDEX_ALL_TOUCHES));
    tombstone_index_free(&g);
}

/* Beside a plain table, while it grows. */
Test(tombstone_index, many_keys)
{
    enum { KEYS = 20000, ROUNDS = 100000 };
    struct tombstone_index g = { 0 };
    struct rng rng;
    size_t maybe = 0;
    uint64_t *hash = calloc(KEYS, sizeof *hash), *rank = calloc(KEYS, sizeof *rank), keys = 0;

    rng_init(&rng, 1);
    for (size_t i = 0; i < KEYS; i++) {
        hash[i] = rng_next(&rng);
    }
    for (size_t i = 0; i < ROUNDS; i++) {
        size_t key = rng_below(&rng, KEYS);
        uint64_t r = 1 << 16 | rng_below(&rng, 1 << 24);
        keys += rank[key] == 0;
        rank[key] = r > rank[key] ? r : rank[key];
        cr_assert(tombstone_index_add(&g, hash[key], r >> 16, (uint16_t)r));
    }
    cr_expect(eq(sz, g.count, keys));
    for (size_t i = 0; i < KEYS; i++) {
        uint64_t r = rank[i] != 0 ? rank[i] : 1 << 16;
        cr_assert(eq(int, tombstone_index_covers(&g, hash[i], r >> 16, (uint16_t)r), rank[i] != 0));
        if (rank[i] != 0) {
            cr_assert(tombstone_index_may_hold(&g, hash[i]));
        }
        maybe += tombstone_index_may_hold(&g, ~hash[i]);
        r++;
        cr_assert(not(tombstone_index_covers(&g, hash[i], r >> 16, (uint16_t)r)));
    }
    cr_expect(lt(sz, maybe, KEYS / 10), "most others are known to have none");
    free(hash);
    free(rank);
    tombstone_index_free(&g);
}
