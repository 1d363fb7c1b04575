#include "node/flash/flash_walk.h"

#include <stdlib.h>

#define FIRST_READ (8 * FLASH_ALIGN) /* bytes; most directories need no second read */

void
flash_walk_begin(struct flash_walk *k, uint32_t region)
{
    *k = (struct flash_walk){ .region = region, .room = k->room };
}

/* Reads the directory at an offset, with so many bytes left in the region. */
static bool
directory_read(struct flash_walk *k, struct flash_regions *g, uint64_t offset, uint64_t left)
{
    size_t first = left < FIRST_READ ? (size_t)left : FIRST_READ, all;

    if (!flash_regions_read(g, k->room, first, offset) ||
        !flash_block_read_head(k->room, &k->head) || flash_block_bytes(&k->head) > left) {
        return false;
    }
    all = (size_t)flash_align(k->head.directory_bytes);
    return all <= first || flash_regions_read(g, k->room + first, all - first, offset + first);
}

bool
flash_walk_next(struct flash_walk *k, struct flash_regions *g)
{
    uint64_t left = g->map->shape.region_bytes - k->at;
    struct flash_block_site site = {
        .sequence = atomic_load(live_map_sequence(g->map, k->region)),
        .offset = k->region * g->map->shape.region_bytes + k->at,
    };

    k->entries = (struct flash_entries){ .number = 0 };
    if (k->room == NULL) {
        k->room = aligned_alloc(FLASH_ALIGN, FLASH_DIRECTORY_MAX);
    }
    if (k->room == NULL || left == 0 || !directory_read(k, g, site.offset, left) ||
        !flash_block_is_intact(&k->head, site, k->room)) {
        return false;
    }
    k->entries = flash_block_entries(&k->head, site.offset, k->room);
    k->payload = k->entries.rest;
    k->entries.rest.len = k->head.kind == FLASH_VALUES ? k->entries.rest.len : 0;
    k->at += flash_block_bytes(&k->head);
    return true;
}

void
flash_walk_fini(struct flash_walk *k)
{
    free(k->room);
    k->room = NULL;
}
