/*
 * hashtable.c - the arithmetic of linear hashing.
 */
#include "base/rng.h"
#include "store/slab/hashtable.h"

#include <criterion/criterion.h>

#define SPLITS 20000
#define HASHES 20

static uint64_t
no_hash(const void *arg, uint64_t handle)
{
    (void)arg;
    cr_assert_fail("there is no item %llu", (unsigned long long)handle);
    return 0;
}

/* The mask that is kept beside the count says the same as the count alone, at every count. */
Test(hashtable, the_mask_follows_the_count)
{
    static struct hashtable t; /* zeroed; alignment of a cache line */
    struct err_detail d = { "" };
    struct rng r;

    for (unsigned power = 0; power <= 14; power += 7) {
        rng_init(&r, power + 1);
        cr_assert_eq(hashtable_init(&t, 1 << 17, power, &d), ERR_OK, "%s", d.text);
        for (int n = 0; n < SPLITS; n++) {
            uint64_t count = atomic_load(&t.count);

            for (int i = 0; i < HASHES; i++) {
                uint64_t hash = rng_next(&r);

                cr_assert_eq(hashtable_bucket(&t, hash) - t.buckets,
                             (ptrdiff_t)hashtable_index(hash, count), "%llu of %llu",
                             (unsigned long long)hash, (unsigned long long)count);
            }
            cr_assert(hashtable_split(&t, no_hash, NULL));
        }
        cr_assert_gt(atomic_load(&t.count), SPLITS);
        hashtable_fini(&t);
    }
}

static uint64_t
hash_of_handle(const void *arg, uint64_t handle)
{
    (void)arg;
    return handle * UINT64_C(0x9e3779b97f4a7c15) >> 7;
}

/* Handles that differ only above bit 31, as in more than 32 GiB of memory. */
static uint64_t
wide_handle(uint64_t n)
{
    return n % 256 << 32 | (n / 256 + 1);
}

Test(hashtable, handles_of_40_bits_survive_removals_splits_and_merges)
{
    static struct hashtable t;
    struct err_detail d = { "" };

    cr_assert_eq(hashtable_init(&t, 1 << 17, 0, &d), ERR_OK, "%s", d.text);
    for (uint64_t n = 0; n < 30000; n++) {
        uint64_t hash = hash_of_handle(NULL, wide_handle(n));

        cr_assert(hashtable_insert(&t, hashtable_bucket(&t, hash), hash, wide_handle(n)));
    }
    for (int n = 0; n < 3000; n++) {
        cr_assert(hashtable_split(&t, hash_of_handle, NULL));
    }
    hashtable_shrink_begin(&t, HASHTABLE_START);
    while (hashtable_shrink(&t, 100)) {
    }
    for (uint64_t n = 0; n < 30000; n++) {
        uint64_t hash = hash_of_handle(NULL, wide_handle(n));
        struct bucket *b = hashtable_bucket(&t, hash);
        _Atomic uint32_t *slot = hashtable_slot_of(&t, b, wide_handle(n));

        cr_assert(slot != NULL &&
                  bucket_tag(slot_bucket(slot), slot_index(slot)) == slot_tag_of(hash));
        hashtable_remove(&t, b, slot);
        cr_assert_null(hashtable_slot_of(&t, b, wide_handle(n)));
    }
    hashtable_fini(&t);
}
