#include "base/hash_set.h"
#include "base/hash.h"

#include <criterion/criterion.h>

#define COUNT 50000u

Test(hash_set, each_hash_is_added_once_while_the_tables_grow)
{
    static struct hash_set set;

    for (unsigned round = 0; round < 2; round++) {
        enum hash_set_result want = round == 0 ? HASH_SET_ADDED : HASH_SET_PRESENT;
        unsigned right = 0;

        for (uint64_t i = 0; i < COUNT; i++) {
            right += hash_set_add(&set, i == 0 ? 0 : hash_bytes(&i, sizeof i)) == want;
        }
        cr_expect_eq(right, COUNT, "round %u", round);
    }
    cr_expect(set.bytes >= COUNT * 8 && set.bytes <= COUNT * 22);
    hash_set_fini(&set);
    cr_expect_eq(hash_set_add(&set, 0), HASH_SET_ADDED);
    hash_set_fini(&set);
}

Test(hash_set, set_has_only_the_hashes_that_were_added)
{
    static struct hash_set set;
    unsigned right = 0;

    cr_expect_not(hash_set_has(&set, 0) || hash_set_has(&set, 7), "an empty set has no table");
    for (uint64_t i = 0; i < COUNT; i += 2) {
        cr_assert_eq(hash_set_add(&set, hash_bytes(&i, sizeof i)), HASH_SET_ADDED);
    }
    for (uint64_t i = 0; i < COUNT; i++) {
        right += hash_set_has(&set, hash_bytes(&i, sizeof i)) == (i % 2 == 0);
    }
    cr_expect_eq(right, COUNT);
    cr_expect_not(hash_set_has(&set, 0), "0 also marks a free slot");
    cr_assert_eq(hash_set_add(&set, 0), HASH_SET_ADDED);
    cr_expect(hash_set_has(&set, 0));
    hash_set_fini(&set);
}
