/*
 * slab_class.h - computes the chunk sizes of the slab classes and maps a size to its class.
 *
 * The default table has steps of 8 bytes up to 160, of 16 up to 256, then of about 11 %. They fill
 * a page, and follow memcached's, so that a cache of one size holds about as many items at worst.
 * The classic table is memcached's (96, 120, 152 ... in 1 MiB pages), with its class ids; it
 * places items by their size in memcached, which is larger. A table in use is immutable.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

/* Ids are 1..63 as in memcached, because tools iterate over them; 0 is the page pool. */
#define SLAB_CLASS_MAX 63

struct slab_class_table {
    uint32_t page_size;                 /* bytes, a power of two */
    unsigned count;                     /* ids 1..count */
    uint32_t chunk[SLAB_CLASS_MAX + 1]; /* bytes, by id; multiples of 8 */
    uint32_t item_max; /* bytes; larger items are chunked. Classic: size as in memcached */
    bool classic;                       /* memcached's table and item sizes */
    uint8_t by_size[4096 / 8 + 1];      /* id for sizes up to 4096, by (size + 7) / 8 */
};

struct slab_class_shape {
    uint32_t page_size;    /* bytes, a power of two, 64 KiB..1 MiB */
    double factor;         /* growth of chunk sizes; 0 and no sizes: the default table */
    uint32_t chunk_min;    /* bytes of key and value in the smallest chunk */
    uint32_t chunk_max;    /* the largest chunk, which a page divides into; 0: half a page */
    const uint32_t *sizes; /* instead of factor: all sizes but the largest, ascending; copied */
    unsigned size_count;
};
void slab_class_table_init(struct slab_class_table *t, const struct slab_class_shape *shape);
/* Takes over the chunk sizes of a memory file, by id. A default table accepts other sizes for its
 * larger classes. Returns false, and changes nothing, if the sizes do not suit the table. */
bool slab_class_table_adopt(struct slab_class_table *t, const uint32_t *chunk);

/* The smallest class with chunks of at least size bytes; 0 if there is none. */
uint8_t slab_class_for(const struct slab_class_table *t, uint32_t size);
/* True if an item of this size goes into pieces: it exceeds item_max, or its chunk would be larger
 * than in memcached. Only for the default table, and for values of ITEM_BIG bytes and more. */
bool slab_class_prefers_pieces(const struct slab_class_table *t, uint32_t size);

/*
 * The class for the next piece of a value of which `left` bytes are still to be placed (piece
 * header not counted): the smallest one that takes all of it if little is wasted, else the largest
 * that is filled.
 */
uint8_t slab_class_for_piece(const struct slab_class_table *t, uint32_t left, uint32_t header);

#define CLASSIC_PIECE_HEADER 48u /* of memcached's pieces; ours is shorter */
#define CLASSIC_CHUNK_MAX    (512u << 10) /* bytes: memcached's largest chunk by default */

/* The same with a classic table: the largest, or for the end of the value, "\r\n" counted, one
 * that it fits into. */
uint8_t slab_class_for_classic_piece(const struct slab_class_table *t, uint32_t left);
