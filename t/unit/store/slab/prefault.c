#include "engine.h"
#include "store/store_impl.h"

#define MIB ((size_t)1 << 20)

static struct engine e;

/* Stores values until the pages reach so far. Returns the bytes that are committed beyond them. */
static size_t
ahead_of(size_t bytes)
{
    static char value[30000];
    static unsigned number;
    char key[16];

    memset(value, 'v', sizeof value - 1);
    while (store_page_bytes(e.store) < bytes) {
        snprintf(key, sizeof key, "k%u", number++);
        (void)engine_set(&e, key, value);
    }
    engine_settle(&e);
    return e.store->slab.arena.committed - bytes;
}

Test(prefault, only_a_large_store_takes_memory_ahead_and_none_beyond_its_limit)
{
    struct store_config config = engine_config(160 * MIB);

    engine_init(&e, &config);
    cr_expect_leq(ahead_of(64 * MIB), 2 * MIB);
    cr_expect_leq(8 * MIB, ahead_of(130 * MIB));
    cr_expect_leq(ahead_of(156 * MIB), 4 * MIB);
    engine_fini(&e);
}

/* With many small items, the hash table takes such a part of the limit. */
Test(prefault, memory_outside_the_pages_counts_against_the_limit)
{
    struct store_config config = engine_config(160 * MIB);

    engine_init(&e, &config);
    e.store->slab.other_bytes += 24 * MIB;
    cr_expect_leq(ahead_of(132 * MIB), 4 * MIB);
    engine_fini(&e);
}
