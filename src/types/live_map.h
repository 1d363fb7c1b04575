/*
 * live_map.h - records which values in the flash file are current, with one bit for each.
 *
 * The file is a row of equal regions.  A place names a value by its offset in that row and by its
 * number in its region.  The bit of a place is set while a stub in the store points to it, and is
 * cleared before any client can see the stub's replacement, or an earlier expiry time that no log
 * has.
 *
 * The map lies in shared memory, so it outlives a killed process; a clean stop copies it into the
 * file.  It is therefore a part of the file's format (proto/flash_codec.h).  Any thread.
 */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#define LIVE_MAP_NUMBER_BITS 19
#define LIVE_MAP_RECORDS_MAX (1u << LIVE_MAP_NUMBER_BITS)
#define LIVE_MAP_OFFSET_MAX  (UINT64_C(1) << 44) /* bytes */

struct live_map_shape {
    uint64_t region_bytes;
    uint32_t regions;
    uint32_t records; /* of a region at most; a multiple of 64 */
};

struct live_map {
    uint64_t run; /* random; the header of the open file has the same */
    struct live_map_shape shape;
    _Atomic uint64_t floor, flush_version; /* as store_flush_state() reports them, */
    _Atomic int64_t flush_at;              /* but this is in Unix seconds */
    _Atomic uint64_t next_sequence;
    _Atomic uint64_t has_leftovers; /* not 0: some bits may be those of unconfirmed values */
    _Atomic uint64_t word[];        /* the sequence number of each region, then the bits */
};

static inline size_t
live_map_bytes(const struct live_map_shape *shape)
{
    return sizeof(struct live_map) + (size_t)shape->regions * (8 + shape->records / 8);
}

/* offset is a multiple of 8 and not 0, so no place is 0. */
static inline uint64_t
live_map_place(uint64_t offset, uint32_t number)
{
    return offset / 8 << LIVE_MAP_NUMBER_BITS | number;
}

static inline uint64_t
live_map_offset(uint64_t place)
{
    return (place >> LIVE_MAP_NUMBER_BITS) * 8;
}

static inline uint32_t
live_map_region(const struct live_map *m, uint64_t place)
{
    return (uint32_t)(live_map_offset(place) / m->shape.region_bytes);
}

/* The number grows each time that a region is opened.  0: the region is free. */
static inline _Atomic uint64_t *
live_map_sequence(struct live_map *m, uint32_t region)
{
    return &m->word[region];
}

/* Returns the first of the shape.records / 64 words with the region's bits. */
static inline _Atomic uint64_t *
live_map_bits(struct live_map *m, uint32_t region)
{
    return &m->word[m->shape.regions + (size_t)region * (m->shape.records / 64)];
}

static inline bool
live_map_has(struct live_map *m, uint64_t place)
{
    uint32_t number = place % LIVE_MAP_RECORDS_MAX;

    return (atomic_load(&live_map_bits(m, live_map_region(m, place))[number / 64]) >> number % 64 &
            1) != 0;
}

static inline void
live_map_set(struct live_map *m, uint64_t place, bool is_live)
{
    uint32_t number = place % LIVE_MAP_RECORDS_MAX;
    _Atomic uint64_t *word = &live_map_bits(m, live_map_region(m, place))[number / 64];

    if (is_live) {
        atomic_fetch_or(word, UINT64_C(1) << number % 64);
    } else {
        atomic_fetch_and(word, ~(UINT64_C(1) << number % 64));
    }
}
