/*
 * fuzz_store.h - gives a fuzz target one small store for all its inputs.
 */
#pragma once
#include "store/store.h"
#include "store/store_admin.h"

#include <assert.h>

static inline struct store_ctx *
fuzz_store_ctx(void)
{
    static const struct store_config config = { .memory_limit = STORE_COMPRESSION_LIMIT_MIN,
                                                .memory_max = STORE_COMPRESSION_LIMIT_MIN,
                                                .item_size_max = 1 << 20 };
    static struct metrics row;
    static struct store_ctx *c;
    struct err_detail d;

    if (c == NULL) {
        struct store *s = store_new(&config, &d);

        assert(s != NULL);
        c = store_ctx_new(s, &row);
    }
    return c;
}
