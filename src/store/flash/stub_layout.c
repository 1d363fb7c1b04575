#include "store/flash/stub_layout.h"

#include <assert.h>

#define STUB_LENGTH_SHIFT 18
#define STUB_PLACE_SHIFT  36
#define ID_MASK           (((UINT64_C(1) << STUB_LENGTH_SHIFT) - 1) & ~(uint64_t)ITEM_SIZE_MASK)
#define LOW_BITS          (64 - STUB_PLACE_SHIFT) /* of the place, in the first word */

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "a stub's words are stored as they are");

uint32_t
stub_value_len(const struct slab *s, const struct item *it, uint32_t meta)
{
    uint32_t at = meta_value_at(meta);
    uint64_t room[3];

    if (at + STUB_BYTES > slab_room(s, it)) {
        return 0;
    }
    uint64_t word = word_load(item_get_bytes(it, at, 8, room));
    uint64_t upper = word % (UINT64_C(1) << STUB_PLACE_SHIFT) >> STUB_LENGTH_SHIFT;

    return (word & ID_MASK) != 0 ? 0 : (uint32_t)((word & ITEM_SIZE_MASK) + upper * ITEM_BIG);
}

uint64_t
stub_place(const struct item *it, uint32_t meta)
{
    uint64_t room[3];
    const char *bytes = item_get_bytes(it, meta_value_at(meta), STUB_BYTES, room);

    return word_load(bytes + 4) >> (STUB_PLACE_SHIFT - 32);
}

void
stub_encode(uint32_t len, uint64_t place, char out[STUB_BYTES])
{
    uint64_t first = len % ITEM_BIG | (uint64_t)(len / ITEM_BIG) << STUB_LENGTH_SHIFT |
                     place << STUB_PLACE_SHIFT;
    uint32_t rest = (uint32_t)(place >> LOW_BITS);

    memcpy(out, &first, sizeof first);
    memcpy(out + sizeof first, &rest, sizeof rest);
}
