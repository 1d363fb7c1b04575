/*
 * dictionary.c - fuzzes what a memory file holds for compression: the list of dictionaries, a
 * dictionary's content, and a compressed item.  What is compressed must read the same.
 *
 * parser: src/store/compress/dictionary.c
 * parser: src/store/compress/compressed_item.c
 * parser: src/store/compress/zstd_block.c
 */
#include "fuzz_store.h"
#include "store/compress/compressed_item.h"

#include <assert.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

/* Reads bytes as the stored value of a compressed item.  Returns the value; NULL if corrupt. */
static struct slice
stored_read(struct store_ctx *c, struct slice stored)
{
    const struct store_spec spec = { .key = slice_of("key", 3), .value_len = (uint32_t)stored.len };
    struct item *it = store_alloc(c, &spec);

    assert(it != NULL);
    item_write(c, it, 0, stored.ptr, stored.len);
    uint32_t meta = item_meta(it) | ITEM_COMPRESSED;
    bool ok = compressed_item_decode(c, it, meta, c->plain);
    struct slice value = slice_of(ok ? c->plain : NULL, item_plain_size(&c->store->slab, it, meta));
    store_drop(c, it);
    return value;
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct store_ctx *c = fuzz_store_ctx();
    struct slice all = slice_of(bytes, len), value = all;
    char room[COMPRESSED_ROOM];

    value.len = len < ITEM_BIG ? len : ITEM_BIG - 1;
    dictionary_load(c, all);
    struct zstd_encoding *e = len > 0 ? zstd_block_encoding_new(all) : NULL;
    unsigned id = e != NULL ? dictionary_add(c, all, e) : 0;
    (void)stored_read(c, value);
    if (id != 0) {
        struct slice stored = compressed_item_encode(c, id, value, room);

        if (stored.len > 0 && stored.len < ITEM_BIG) {
            struct slice again = stored_read(c, stored);

            assert(again.ptr != NULL && slice_eq(again, value));
        }
    }
    dictionary_retire(c, id);
    dictionary_collect(c);
    assert(atomic_load(&c->store->slab.other_bytes) == 0);
    return 0;
}
