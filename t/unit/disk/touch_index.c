/*
 * touch_index.c - tests that a record gets the expiry time of the last touch of its version.
 */
#include "disk/touch_index.h"
#include <criterion/criterion.h>

static struct touch_index x;

static void
end(void)
{
    touch_index_fini(&x);
}

TestSuite(touch_index, .fini = end);

static void
add(uint64_t hash, uint64_t version, uint16_t touches, int64_t expires)
{
    cr_assert(touch_index_add(
        &x, hash, &(struct record){ .version = version, .touches = touches, .expires = expires }));
}

static int64_t
expiry_of(uint64_t hash, struct record r)
{
    touch_index_apply(&x, hash, &r);
    return r.expires;
}

Test(touch_index, last_touch_of_the_newest_version_counts_in_any_order)
{
    cr_expect_eq(expiry_of(7, (struct record){ .version = 20, .expires = 1 }), 1);
    add(7, 20, 2, 200);
    add(7, 20, 3, 300);
    add(7, 20, 1, 100);
    add(7, 10, 9, 900);
    cr_expect_eq(expiry_of(7, (struct record){ .version = 20, .expires = 1 }), 300);
    cr_expect_eq(expiry_of(7, (struct record){ .version = 20, .touches = 4, .expires = 1 }), 1);
    cr_expect_eq(expiry_of(7, (struct record){ .version = 21, .expires = 1 }), 1);
    cr_expect_eq(expiry_of(8, (struct record){ .version = 20, .expires = 1 }), 1);
    cr_expect_eq(expiry_of(7, (struct record){ .version = 20, .tombstone = true, .expires = 1 }),
                 1);
}

Test(touch_index, grows_and_keeps_keys_that_share_a_slot)
{
    for (uint64_t i = 1; i <= 5000; i++) {
        add(i << 8, i, 1, (int64_t)i);
    }
    for (uint64_t i = 1; i <= 5000; i++) {
        cr_assert_eq(expiry_of(i << 8, (struct record){ .version = i }), (int64_t)i);
    }
}
