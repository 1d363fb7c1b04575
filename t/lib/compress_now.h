/*
 * compress_now.h - compresses items at once, also in a store that is not full.
 *
 * Any thread may call these beside the store's other work.  Without libzstd there is no dictionary,
 * and nothing is compressed.
 */
#pragma once
#include "store/compress/compressed_item.h"
#include "text_values.h"

/* Adds a dictionary for text_value(TEXT_JSON); it also serves values that repeat themselves.
 * Returns its id, or 0.  One thread at a time. */
static inline unsigned
compress_now_dictionary(struct store_ctx *c, uint32_t number)
{
    char room[TEXT_VALUE_ROOM];
    struct slice content = text_value(TEXT_JSON, number, room);
    struct zstd_encoding *encoding = zstd_block_encoding_new(content);

    return encoding != NULL ? dictionary_add(c, content, encoding) : 0;
}

/* The chunk may be in reuse.  Returns true if it has compressed an item. */
static inline bool
compress_now_chunk(struct store_ctx *c, unsigned dictionary, struct item *it)
{
    struct compressor_kind kind = { .dictionary = dictionary };
    struct compressor_copy copy;
    uint32_t meta = item_meta(it);

    if (compressor_accepts_large(&c->store->slab, it)) {
        return compressor_pack(c, &kind, it, COMPRESSOR_FROM_ANY) == COMPRESSOR_DONE;
    }
    return dictionary != 0 && compressor_accepts(meta) &&
           compressor_copy(&c->store->slab, it, meta, &copy) &&
           compressor_shrink(c, &kind, &copy, COMPRESSOR_FROM_ANY) == COMPRESSOR_DONE;
}

static inline bool
compress_now_key(struct store_ctx *c, unsigned dictionary, struct slice key)
{
    uint64_t hash = store_hash(key);
    struct bucket *b = hashtable_lock(&c->store->table, hash);
    struct item *it = store_find_hash(c->store, b, hash);

    bucket_unlock(b);
    return it != NULL && compress_now_chunk(c, dictionary, it);
}

/* Tries the items of all pages that were written since the last call. */
static inline void
compress_now_all(struct store_ctx *c, unsigned dictionary)
{
    struct slab *s = &c->store->slab;

    for (uint32_t page = s->first, end = slab_page_end(s); page < end; page++) {
        char *start = slab_page_start(s, page);
        const struct slab_class *k = &s->classes[slab_class_of(s, start)];

        if (!atomic_exchange(&s->has_large[page], false) &&
            compressor_page_kind(s, page) == COMPRESSOR_KINDS) {
            continue;
        }
        atomic_store(&s->has_plain[page], false);
        for (size_t i = 0; i < k->per_page; i++) {
            (void)compress_now_chunk(c, dictionary, (struct item *)(void *)(start + i * k->chunk));
        }
    }
}
