#include "node/core/region_queue.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

static struct region_queue queue;

static void
end(void)
{
    region_queue_fini(&queue);
}

TestSuite(region_queue, .fini = end);

/* Queues the key with that number, or gives its entry the version. */
static void
change(unsigned number, uint64_t version)
{
    char key[16];
    int len = snprintf(key, sizeof key, "key:%u", number);
    struct region_entry e = { .version = version, .bytes = number, .key_len = (uint8_t)len };
    struct region_entry have;

    if (region_queue_find(&queue, slice_of(key, (size_t)len), &have)) {
        cr_assert(eq(u32, have.bytes, number));
        region_queue_replace(&queue, &e, key);
    } else {
        cr_assert(region_queue_put(&queue, &e, key));
    }
}

Test(region_queue, long_queue_keeps_a_key_once_in_its_first_position)
{
    struct region_entry e;

    for (uint64_t version = 1; version <= 3; version++) {
        for (unsigned number = 0; number < 5000; number++) {
            change(number, version);
        }
    }
    cr_expect(lt(sz, queue.count, 5020)); /* the index may miss a key */
    for (unsigned number = 0; number < 5000; number++) {
        cr_assert(region_queue_first(&queue, &e) != NULL);
        cr_assert(eq(u32, e.bytes, number));
        region_queue_pop(&queue);
    }
}

Test(region_queue, key_that_has_left_is_queued_again)
{
    uint64_t last[1000] = { 0 };
    struct region_entry e;

    for (uint64_t version = 1; version <= 20; version++) {
        for (unsigned number = 0; number < 1000; number++) {
            change(number, version);
        }
        while (queue.count > (version < 20 ? 400 : 0)) {
            (void)region_queue_first(&queue, &e);
            last[e.bytes] = e.version;
            region_queue_pop(&queue);
        }
    }
    for (unsigned number = 0; number < 1000; number++) {
        cr_assert(eq(u64, last[number], 20), "key %u", number);
    }
}
