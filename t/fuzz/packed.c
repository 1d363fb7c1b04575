/*
 * packed.c - fuzzes the bytes of a packed item, as a memory file could hold them.  They get a right
 * hash, so that they reach the decoder.  What is packed must read the same.
 *
 * parser: src/store/compress/packed_value.c
 */
#include "fuzz_store.h"
#include "store/compress/packed_value.h"
#include "store/compress/unfolding.h"
#include "store/store_impl.h"

#include <assert.h>
#include <stdlib.h>

#define VALUE_BYTES (3 * PACKED_BLOCK + 100)

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static char value[VALUE_BYTES], again[VALUE_BYTES];

static struct item *
item_with(struct store_ctx *c, struct slice bytes, struct slice more)
{
    const struct store_spec spec = { .key = SLICE("key"),
                                     .value_len = (uint32_t)(bytes.len + more.len) };
    struct item *it = item_make(c, &spec, ITEM_LAYOUT);

    assert(it != NULL);
    item_write(c, it, 0, bytes.ptr, bytes.len);
    item_write(c, it, (uint32_t)bytes.len, more.ptr, more.len);
    return it;
}

/* Reads the item as a packed one into again[], and frees it. */
static bool
packed_read(struct store_ctx *c, struct item *it)
{
    packed_set_note(it, VALUE_BYTES);
    struct item *plain = unfolding_open(c, it, UNFOLDING_WINDOW);

    if (plain != NULL) {
        store_read_value(c->store, plain, again);
        store_unpin(c, plain);
    }
    store_drop(c, it);
    return plain != NULL;
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct store_ctx *c = fuzz_store_ctx();
    struct slice all = slice_of(bytes, len < VALUE_BYTES ? len : VALUE_BYTES);
    uint64_t sum = hash_bytes(all.ptr, all.len);

    if (len == 0) {
        return 0;
    }
    struct zstd_encoding *e = len % 2 == 1 ? zstd_block_encoding_new(all) : NULL;
    unsigned id = e != NULL ? dictionary_add(c, all, e) : 0;

    (void)packed_read(c, item_with(c, all, slice_of(&sum, sizeof sum)));
    for (size_t at = 0; at < VALUE_BYTES; at += all.len) {
        memcpy(value + at, all.ptr, all.len < VALUE_BYTES - at ? all.len : VALUE_BYTES - at);
    }
    struct item *plain = item_with(c, slice_of(value, VALUE_BYTES), SLICE(""));
    struct slice packed = packed_value_encode(c, id, plain, VALUE_BYTES / 2);
    if (packed.len > 0) {
        bool is_read = packed_read(c, item_with(c, packed, SLICE("")));

        assert(is_read && memcmp(value, again, VALUE_BYTES) == 0);
        (void)is_read;
    }
    free((void *)(uintptr_t)packed.ptr);
    store_drop(c, plain);
    dictionary_retire(c, id);
    dictionary_collect(c);
    return 0;
}
