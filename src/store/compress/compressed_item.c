#include "store/compress/compressed_item.h"
#include "store/compress/packed_value.h"

#include <assert.h>

#define ID_SHIFT   12
#define HASH_SHIFT 18
#define HASH_MASK  ((UINT64_C(1) << 30) - 1)

static_assert(DICTIONARY_IDS == 1 << (HASH_SHIFT - ID_SHIFT), "a prefix has room for every id");
static_assert(ZSTD_BLOCK_HEADROOM % 8 == 0, "the headroom is whole words");

static uint64_t
prefix_parse(const char *p)
{
    uint64_t prefix = 0;

    for (unsigned i = 0; i < COMPRESSED_PREFIX; i++) {
        prefix |= (uint64_t)(uint8_t)p[i] << 8 * i;
    }
    return prefix;
}

static unsigned
prefix_dictionary(uint64_t prefix)
{
    return (unsigned)(prefix >> ID_SHIFT) % DICTIONARY_IDS;
}

uint32_t
compressed_item_plain_size(const struct slab *s, const struct item *it, uint32_t meta)
{
    if (meta & ITEM_IS_BIG) {
        return slab_room(s, it) >= PACKED_NOTE_AT + 8 ? packed_note(it) : 0;
    }
    if (item_is_stub(s, it, meta)) {
        return stub_value_len(s, it, meta);
    }
    uint32_t at = meta_value_at(meta);
    return at + COMPRESSED_PREFIX <= slab_room(s, it)
               ? (item_load_byte(it, at) | item_load_byte(it, at + 1) << 8) & ITEM_SIZE_MASK
               : 0;
}

struct dictionary *
compressed_item_dictionary(struct store *s, struct item *it)
{
    uint64_t room[2];

    if (item_meta(it) & ITEM_IS_BIG) {
        return &s->dictionaries[packed_value_dictionary(s, it)];
    }
    const char *prefix = item_get_bytes(it, meta_value_at(item_meta(it)), COMPRESSED_PREFIX, room);

    return &s->dictionaries[prefix_dictionary(prefix_parse(prefix))];
}

struct slice
compressed_item_encode(struct store_ctx *c, unsigned dictionary, struct slice value,
                       char room[COMPRESSED_ROOM])
{
    const struct zstd_encoding *e = c->store->dictionaries[dictionary].encoding;
    struct slice block = zstd_block_encode(&c->zstd, e, value, room, COMPRESSED_ROOM);

    assert(value.len < ITEM_BIG);
    if (block.len == 0) {
        return block;
    }
    uint64_t prefix = value.len | dictionary << ID_SHIFT |
                      (hash_bytes(value.ptr, value.len) & HASH_MASK) << HASH_SHIFT;
    char *to = room + (block.ptr - room) - COMPRESSED_PREFIX;
    for (unsigned i = 0; i < COMPRESSED_PREFIX; i++) {
        to[i] = (char)(prefix >> 8 * i);
    }
    return slice_of(to, COMPRESSED_PREFIX + block.len);
}

bool
compressed_item_decode(struct store_ctx *c, const struct item *it, uint32_t meta, char *out)
{
    uint32_t at = meta_value_at(meta), size = meta >> ITEM_SIZE_SHIFT & ITEM_SIZE_MASK;
    uint64_t room[(ZSTD_BLOCK_HEADROOM + ITEM_BIG) / 8 + 2];

    if (size <= COMPRESSED_PREFIX || at + size > slab_room(&c->store->slab, it)) {
        return false;
    }
    const char *copy = item_get_bytes(it, at, size, room + ZSTD_BLOCK_HEADROOM / 8);
    char *block = (char *)room + (copy - (const char *)room) + COMPRESSED_PREFIX;
    uint64_t prefix = prefix_parse(copy);
    size_t len = prefix & ITEM_SIZE_MASK;

    const struct zstd_decoding *d = dictionary_enter(c, prefix_dictionary(prefix));
    bool ok =
        d != NULL && zstd_block_decode(&c->zstd, d, block, size - COMPRESSED_PREFIX, out, len);
    dictionary_leave(c);
    metric_add(c->metrics, M_DECOMPRESSIONS, ok);
    return ok && (hash_bytes(out, len) & HASH_MASK) == prefix >> HASH_SHIFT;
}

bool
compressed_item_decode_locked(struct store_ctx *c, const struct item *it, char *out)
{
    bool ok = compressed_item_decode(c, it, item_meta(it), out);

    assert(ok || !c->store->config.assert_intact);
    return ok;
}
