/*
 * engine_load.h - loads an engine (engine.h) with numbered keys, and ticks it as the daemon does.
 */
#pragma once
#include "engine.h"

#include "store/store_admin.h"

#define LOAD_MB 1000000

/* Keys that start with one letter and have values of one size. */
struct load_keys {
    char letter;
    uint32_t size;
    int count;
    int64_t ttl;
};

static inline struct load_keys
load_keys_of(char letter, uint32_t size, double megabytes)
{
    return (struct load_keys){ letter, size, (int)(megabytes * LOAD_MB / size), 0 };
}

/* Returns the key; valid until the next call. */
static inline const char *
load_key(struct load_keys k, int n)
{
    static char key[24];

    snprintf(key, sizeof key, "%c%07d", k.letter, n);
    return key;
}

/* Writes take the time of 10 MB a second. */
static inline void
load_set(struct engine *e, struct load_keys k, int n)
{
    static char data[1 << 20];

    if (engine_put(e, load_key(k, n), slice_of(data, k.size), k.ttl, 0) == 0) {
        cr_assert_fail("no memory for %s", load_key(k, n));
    }
    engine_pass(e, k.size / (10.0 * LOAD_MB));
    if (store_is_asked(e->store)) {
        (void)store_tick(e->ctx, 1000);
    }
}

static inline bool
load_read(struct engine *e, struct load_keys k, int n)
{
    struct slice key = engine_text(load_key(k, n));
    struct store_hit hit;

    return store_get(e->ctx, key, store_hash(key), STORE_NO_VALUE, &hit) == STORE_HIT;
}

/* Reads, and stores after a miss. */
static inline bool
load_get(struct engine *e, struct load_keys k, int n)
{
    bool hit = load_read(e, k, n);

    if (!hit) {
        load_set(e, k, n);
    }
    return hit;
}

static inline void
load_set_all(struct engine *e, struct load_keys k)
{
    for (int n = 0; n < k.count; n++) {
        load_set(e, k, n);
    }
}

/* Applies load_read or load_get to all keys in turn.  Returns the hits in per cent. */
static inline double
load_all(struct engine *e, struct load_keys k, bool (*op)(struct engine *, struct load_keys, int))
{
    int hits = 0;

    for (int n = 0; n < k.count; n++) {
        hits += op(e, k, n);
    }
    return 100.0 * hits / k.count;
}
