/*
 * key_filter.c - tests what the filter of keys remembers, and how often it matches other keys.
 */
#include "node/replication/resync/key_filter.h"
#include "store/store.h"
#include <criterion/criterion.h>

#define SEC   USEC_PER_SEC
#define MIB   64u
#define OTHER 100000u /* keys that are never added */

static struct key_filter *filter;

static void
begin(void)
{
    filter = key_filter_new((uint64_t)MIB << 20);
    cr_assert_not_null(filter);
}

static void
end(void)
{
    free(filter);
}

TestSuite(key_filter, .init = begin, .fini = end);

static uint64_t
hash_of(unsigned n)
{
    return store_hash(slice_of((const char *)&n, sizeof n));
}

static void
keys_add(unsigned first, unsigned count, usec_t since, usec_t now)
{
    for (unsigned n = first; n < first + count; n++) {
        key_filter_add(filter, hash_of(n), since, now);
    }
}

static unsigned
keys_found(unsigned first, unsigned count, usec_t since)
{
    unsigned found = 0;

    for (unsigned n = first; n < first + count; n++) {
        found += key_filter_has(filter, hash_of(n), since);
    }
    return found;
}

Test(key_filter, added_keys_match_and_few_others_do)
{
    keys_add(OTHER, 1000 * MIB, 100 * SEC, 120 * SEC);
    cr_expect_lt(keys_found(0, OTHER, 100 * SEC), OTHER * 15 / 1000);
    keys_add(OTHER + 1000 * MIB, 3000 * MIB, 100 * SEC, 900 * SEC);
    cr_expect_lt(keys_found(0, OTHER, 100 * SEC), OTHER * 17 / 100);
    cr_expect_eq(keys_found(OTHER, 4000 * MIB, 100 * SEC), 4000 * MIB);
}

Test(key_filter, old_keys_do_not_return_with_new_ones)
{
    keys_add(0, OTHER, 100 * SEC, 120 * SEC);
    cr_expect_eq(keys_found(0, OTHER, 121 * SEC), 0);
    keys_add(OTHER, 1000 * MIB, 121 * SEC, 141 * SEC);
    cr_expect_lt(keys_found(0, OTHER, 121 * SEC), OTHER * 15 / 1000);
}

/* A worker's time is that of its loop iteration. */
Test(key_filter, thread_with_an_earlier_time_loses_no_key)
{
    keys_add(0, OTHER, 100 * SEC, 120 * SEC);
    keys_add(OTHER, OTHER, 10 * SEC, 30 * SEC);
    cr_expect_eq(keys_found(0, OTHER, 100 * SEC), OTHER);
}
