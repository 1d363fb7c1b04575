/*
 * fuzz_setup.h - lets a fuzzer's input choose a full node, a stopping node and write levels.
 *
 * The input may have FUZZ_SETUP_MARK and a byte of enum fuzz_setup before its first step.
 */
#pragma once
#include "frames.h"
#include "mesh.h"
#include "store/store.h"
#include "store/store_replication.h"

#define FUZZ_SETUP_MARK 0xfe

enum fuzz_setup {
    FUZZ_SETUP_FULL = 1,    /* node 0 is full, and has the first keys of frames_record() */
    FUZZ_SETUP_STOPS = 2,   /* the serving node has announced its stop, */
    FUZZ_SETUP_RETURNS = 4, /* ... and keeps its records */
    FUZZ_SETUP_ALL = 8,     /* the keys that begin with k1 have the level all */
};

/* Consumes the mark and its byte, and returns that. Returns 0 if there is no mark. */
static inline unsigned
fuzz_setup_read(struct frames_in *in)
{
    if (in->left == 0 || in->ptr[0] != FUZZ_SETUP_MARK) {
        return 0;
    }
    (void)frames_u8(in);
    return frames_u8(in);
}

/* Calls mesh_init(). memory: the setting memory_limit, unless the node is to be full. */
static inline void
fuzz_setup_init(struct mesh *m, unsigned count, unsigned setup, const char *memory)
{
    const char *const options[] = { setup & FUZZ_SETUP_FULL ? "memory_limit=2m" : memory,
                                    "item_size_max=256k",
                                    setup & FUZZ_SETUP_ALL ? "write_levels=k1=all" : NULL, NULL };

    mesh_init(m, count, options);
}

static inline void
fuzz_setup_add(struct worker *w, char prefix, unsigned number)
{
    static const char zero[4000];
    char key[16];
    struct store_record r = {
        .key = slice_of(key, (size_t)snprintf(key, sizeof key, "%c%u", prefix, number)),
        .value = slice_of(zero, sizeof zero),
        .version = store_version_at(w->node->store, w->now),
        .as_of = UINT64_MAX,
        .frequency = number % 4,
    };

    (void)store_merge(w->ctx, &r);
}

/* Fills node 0 if the setup says so. Call it when the node has its view. */
static inline void
fuzz_setup_fill(struct mesh *m, unsigned setup)
{
    struct worker *w = m->node[0].worker;

    if (!(setup & FUZZ_SETUP_FULL)) {
        return;
    }
    for (unsigned i = 0; !store_is_full(w->node->store); i++) {
        assert(i < 10000);
        fuzz_setup_add(w, 'f', i);
    }
    for (unsigned i = 0; i < 32; i++) {
        fuzz_setup_add(w, 'k', i);
    }
}
