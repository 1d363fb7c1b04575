#include "store/slab/slab_class.h"

#include <assert.h>
#include <string.h>

#define FINE_MIN   32u
#define FINE_STEP  8u
#define FINE_UNTIL 160u
#define WIDE_STEP  16u
#define WIDE_UNTIL 256u
#define WHOLE_MAX  8192u /* from here on pages divide too coarsely: pieces fit better */

#define PIECE_SLACK 32u  /* bytes that another piece would cost, with its rounding */
#define PIECE_WASTE 128u /* the last piece may leave one part in so many empty, beyond that */

#define CLASSIC_HEADER 48u /* of memcached's items */

static uint32_t
size_align(uint32_t size)
{
    return (size + 7) & ~7u;
}

/*
 * Chunks in 64 KiB, for the classes above WIDE_UNTIL.  Each line after the first ends with the
 * class for the largest items of one class of memcached; the comment has its chunk size.  Two
 * close numbers surround a class of memcached that no number matches.
 */
/* clang-format off */
static const uint8_t parts_of_64k[] = {
    234, 210, 190, 174, 157, 141, 128, 115,
    103, 95, 88, /* 752 */
    78, 70,      /* 944 */
    61, 56,      /* 1184 */
    50, 45,      /* 1480 */
    40, 36, 35,  /* 1856 */
    32, 29, 28,  /* 2320 */
    25, 23, 22,  /* 2904 */
    20, 18,      /* 3632 */
    16, 15, 13, 12, 11, 10, 9, 8, 6, /* see slab_class_prefers_pieces() */
};
/* clang-format on */

static void
table_fill_fine(struct slab_class_table *t)
{
    for (uint32_t size = FINE_MIN; size <= WIDE_UNTIL;
         size += size < FINE_UNTIL ? FINE_STEP : WIDE_STEP) {
        t->chunk[++t->count] = size;
    }
    for (size_t i = 0; i < sizeof parts_of_64k; i++) {
        t->chunk[++t->count] = ((64u << 10) / parts_of_64k[i]) & ~7u;
    }
    for (uint32_t parts = 4; parts >= 1; parts /= 2) { /* for pieces of large values */
        t->chunk[++t->count] = t->page_size / parts;
    }
    t->item_max = WHOLE_MAX;
}

/* Computes sizes exactly as memcached does. A small factor yields duplicate sizes, which must
 * stay because they determine the later class ids. */
static void
table_fill_classic(struct slab_class_table *t, const struct slab_class_shape *shape)
{
    uint32_t max = shape->chunk_max != 0 ? shape->chunk_max : t->page_size / 2;
    uint32_t size = CLASSIC_HEADER + shape->chunk_min;

    assert(max <= t->page_size && t->page_size % max == 0);
    for (unsigned i = 0; i < SLAB_CLASS_MAX - 1; i++) {
        if (shape->sizes != NULL) {
            if (i == shape->size_count) {
                break;
            }
            size = shape->sizes[i];
        } else if (size >= max / shape->factor) {
            break;
        }
        size = size_align(size);
        t->chunk[++t->count] = size;
        if (shape->sizes == NULL) {
            size = (uint32_t)(size * shape->factor);
        }
    }
    t->chunk[++t->count] = max;
    t->item_max = max;
    t->classic = true;
}

static void
table_index(struct slab_class_table *t)
{
    unsigned id = 1;

    for (unsigned i = 0; i < sizeof t->by_size; i++) {
        while (id < t->count && t->chunk[id] < i * 8) {
            id++;
        }
        t->by_size[i] = (uint8_t)id;
    }
}

void
slab_class_table_init(struct slab_class_table *t, const struct slab_class_shape *shape)
{
    assert(shape->page_size >= (64u << 10) && (shape->page_size & (shape->page_size - 1)) == 0);
    memset(t, 0, sizeof *t);
    t->page_size = shape->page_size;
    if (shape->factor > 1.0 || shape->sizes != NULL) {
        table_fill_classic(t, shape);
    } else {
        table_fill_fine(t);
    }
    assert(t->count >= 1 && t->count <= SLAB_CLASS_MAX);
    table_index(t);
}

bool
slab_class_table_adopt(struct slab_class_table *t, const uint32_t *chunk)
{
    for (unsigned id = 1; id <= t->count; id++) {
        bool is_fixed = t->classic || t->chunk[id] <= WIDE_UNTIL || id == t->count;

        if (is_fixed ? chunk[id] != t->chunk[id]
                     : chunk[id] % 8 != 0 || chunk[id] <= chunk[id - 1] ||
                           chunk[id] >= chunk[id + 1]) {
            return false;
        }
    }
    memcpy(&t->chunk[1], &chunk[1], t->count * sizeof *chunk);
    table_index(t);
    return true;
}

uint8_t
slab_class_for(const struct slab_class_table *t, uint32_t size)
{
    if (size <= 4096) {
        uint8_t id = t->by_size[(size + 7) / 8];
        return t->chunk[id] >= size ? id : 0;
    }
    unsigned lo = 1, hi = t->count;
    if (size > t->chunk[hi]) {
        return 0;
    }
    while (lo < hi) {
        unsigned mid = (lo + hi) / 2;
        if (t->chunk[mid] < size) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    return (uint8_t)lo;
}

bool
slab_class_prefers_pieces(const struct slab_class_table *t, uint32_t size)
{
    /* From one of our classes to the next of memcached's. */
    static const uint32_t ranges[][2] = { { 4368, 4544 }, { 5456, 5680 }, { 6552, 7104 } };

    for (size_t i = 0; i < sizeof ranges / sizeof ranges[0]; i++) {
        if (size <= ranges[i][1]) {
            return size > ranges[i][0];
        }
    }
    return size > t->item_max;
}

uint8_t
slab_class_for_piece(const struct slab_class_table *t, uint32_t left, uint32_t header)
{
    if (left > t->chunk[t->count]) {
        return (uint8_t)t->count;
    }
    uint8_t id = slab_class_for(t, left + header);
    if (id == 0) {
        return (uint8_t)t->count;
    }
    if (id == 1 || t->chunk[id] - (left + header) <= PIECE_SLACK + t->chunk[id] / PIECE_WASTE) {
        return id;
    }
    return (uint8_t)(id - 1);
}

uint8_t
slab_class_for_classic_piece(const struct slab_class_table *t, uint32_t left)
{
    uint32_t size = left + 2 + CLASSIC_PIECE_HEADER;

    return size < t->item_max ? slab_class_for(t, size) : (uint8_t)t->count;
}
