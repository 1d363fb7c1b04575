/*
 * engine_flash.h - gives the store of engine.h a live map and no device, for tests of stubs.
 */
#pragma once
#include "engine.h"
#include "store/store_flash.h"

#define ENGINE_FLASH_RECORDS (1u << 18) /* of each region */

struct engine_flash {
    struct engine e;
    struct live_map *map;
    uint32_t places; /* that were given out */
};

static inline void
engine_flash_init(struct engine_flash *f, const struct store_config *config)
{
    const struct live_map_shape shape = { LIVE_MAP_OFFSET_MAX / 4, 4, ENGINE_FLASH_RECORDS };

    engine_init(&f->e, config);
    f->places = 0;
    f->map = calloc(1, live_map_bytes(&shape));
    cr_assert_not_null(f->map);
    f->map->shape = shape;
    cr_assert(store_flash_attach(f->e.store, f->map, 128));
}

static inline void
engine_flash_fini(struct engine_flash *f)
{
    engine_fini(&f->e);
    free(f->map);
}

/* Returns a new place at the end of the last region. */
static inline uint64_t
engine_flash_place(struct engine_flash *f)
{
    uint32_t number = f->places++;

    cr_assert_lt(number, ENGINE_FLASH_RECORDS);
    return live_map_place(LIVE_MAP_OFFSET_MAX - 8 * ((uint64_t)number + 1), number);
}

/* Returns the number of bits, and checks that the other counts of stubs agree. */
static inline int64_t
engine_flash_stubs(struct engine_flash *f)
{
    int64_t bits = 0;

    for (uint32_t i = 0; i < ENGINE_FLASH_RECORDS / 64; i++) {
        bits += __builtin_popcountll(live_map_bits(f->map, 3)[i]);
    }
    cr_expect_eq(bits, engine_metric(&f->e, M_FLASH_OBJECTS));
    cr_expect_eq(bits, (int64_t)store_region_use(f->e.store, 3).values);
    return bits;
}

/* Stores a value of len bytes, of which each is the key's first. */
static inline uint64_t
engine_flash_put(struct engine_flash *f, const char *key, uint32_t len, int64_t exptime)
{
    static char value[1 << 20];

    return engine_put(&f->e, key, slice_of(memset(value, key[0], len), len), exptime, 0);
}
