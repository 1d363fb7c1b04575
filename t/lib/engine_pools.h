/*
 * engine_pools.h - gives the store of engine.h pools from the text of a file.
 */
#pragma once
#include "engine_load.h"
#include "settings/pools_file.h"
#include "store/store_pools.h"

/* All tables of a test; the last is in force. */
static struct pools *engine_tables[64];
static unsigned engine_table_count;

static inline const struct pools *
engine_table(void)
{
    return engine_table_count > 0 ? engine_tables[engine_table_count - 1] : NULL;
}

static inline void
engine_pools(struct engine *e, const char *text)
{
    struct pools_file f = { .text = engine_text(text), .previous = engine_table() };

    cr_assert_lt(engine_table_count, 64);
    engine_tables[engine_table_count++] = pools_file_parse(&f);
    cr_assert_eq(f.errors, 0, "%s", f.first.text);
    store_set_pools(e->store, engine_table());
}

/* Returns the statistics of the pool that has this key. */
static inline struct store_pool_stats
engine_pool(struct engine *e, const char *key)
{
    return store_pool_stats(e->store, pools_id_of(engine_table(), engine_text(key)));
}

static inline void
engine_pools_fini(struct engine *e)
{
    engine_fini(e);
    while (engine_table_count > 0) {
        pools_free(engine_tables[--engine_table_count]);
    }
}
