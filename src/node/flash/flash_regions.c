#include "node/flash/flash_regions.h"
#include "store/store_flash.h"

#include <assert.h>
#include <stdlib.h>

static void
counts_show(struct flash_regions *g)
{
    uint32_t free_count = g->count[FLASH_REGION_FREE];

    metric_set(&g->node->flash_metrics, M_FLASH_REGIONS_FREE, free_count);
    metric_set(&g->node->flash_metrics, M_FLASH_REGIONS_USED, g->map->shape.regions - free_count);
}

bool
flash_regions_init(struct flash_regions *g, struct node *n, const struct flash_device *device)
{
    struct live_map *map = n->flash->map;

    *g = (struct flash_regions){
        .node = n,
        .device = *device,
        .map = map,
        .region = calloc(map->shape.regions, sizeof *g->region),
        .open = FLASH_NO_REGION,
    };
    for (uint32_t i = 0; g->region != NULL && i < map->shape.regions; i++) {
        g->region[i].state =
            atomic_load(live_map_sequence(map, i)) != 0 ? FLASH_REGION_FULL : FLASH_REGION_FREE;
        g->count[g->region[i].state]++;
    }
    counts_show(g);
    return g->region != NULL;
}

void
flash_regions_fini(struct flash_regions *g)
{
    free(g->region);
    g->region = NULL;
}

void
flash_regions_count_block(struct flash_regions *g, uint32_t region,
                          const struct flash_block_head *h, uint32_t values)
{
    struct flash_region *r = &g->region[region];

    spin_lock(&g->lock);
    metric_add(&g->node->flash_metrics, M_FLASH_BYTES_FILLED, (int64_t)flash_block_bytes(h));
    spin_unlock(&g->lock);
    r->filled += flash_block_bytes(h);
    r->overhead += flash_block_bytes(h) - h->value_bytes + (uint64_t)values * FLASH_VALUE_HEAD;
    r->values += values;
}

void
flash_regions_set(struct flash_regions *g, uint32_t region, enum flash_region_state state)
{
    g->count[g->region[region].state]--;
    g->count[state]++;
    g->region[region].state = state;
    if (state == FLASH_REGION_FREE) {
        assert(store_region_use(g->node->store, region).values == 0);
        atomic_store(live_map_sequence(g->map, region), 0);
        store_region_fail(g->node->store, region, false);
        metric_add(&g->node->flash_metrics, M_FLASH_BYTES_FILLED,
                   -(int64_t)g->region[region].filled);
        g->region[region] = (struct flash_region){ .state = FLASH_REGION_FREE };
        metric_add(&g->node->flash_metrics, M_FLASH_REGION_RECLAIMS, 1);
    }
    counts_show(g);
}

void
flash_regions_free_empty(struct flash_regions *g)
{
    for (uint32_t i = 0; i < g->map->shape.regions; i++) {
        enum flash_region_state state = g->region[i].state;

        if ((state == FLASH_REGION_FULL || state == FLASH_REGION_ORPHAN) &&
            store_region_use(g->node->store, i).values == 0) {
            flash_regions_set(g, i, FLASH_REGION_FREE);
        }
    }
}

bool
flash_regions_open(struct flash_regions *g, uint32_t spare)
{
    if (g->open != FLASH_NO_REGION && store_region_use(g->node->store, g->open).has_failed) {
        flash_regions_close(g);
    }
    if (g->open != FLASH_NO_REGION || g->count[FLASH_REGION_FREE] <= spare) {
        return g->open != FLASH_NO_REGION;
    }
    while (g->region[g->next].state != FLASH_REGION_FREE) {
        g->next = (g->next + 1) % g->map->shape.regions;
    }
    g->open = g->next;
    g->next = (g->next + 1) % g->map->shape.regions;
    g->number = 0;
    flash_regions_set(g, g->open, FLASH_REGION_OPEN);
    store_region_fail(g->node->store, g->open, false); /* a late read may have marked it */
    atomic_store(live_map_sequence(g->map, g->open), atomic_fetch_add(&g->map->next_sequence, 1));
    metric_add(&g->node->flash_metrics, M_FLASH_REGION_ALLOCS, 1);
    return true;
}

void
flash_regions_close(struct flash_regions *g)
{
    if (g->open != FLASH_NO_REGION) {
        flash_regions_set(g, g->open, g->saves ? FLASH_REGION_SAVED : FLASH_REGION_FULL);
        g->open = FLASH_NO_REGION;
    }
}

struct flash_block_site
flash_regions_site(const struct flash_regions *g)
{
    return (struct flash_block_site){
        .sequence = atomic_load(live_map_sequence(g->map, g->open)),
        .offset = g->open * g->map->shape.region_bytes + g->region[g->open].filled,
    };
}

uint64_t
flash_regions_room(const struct flash_regions *g)
{
    return g->map->shape.region_bytes - g->region[g->open].filled;
}

static struct flash_latency_io
io_begin(struct flash_regions *g, size_t bytes, bool is_write)
{
    usec_t now = g->device.now(g->device.arg);

    atomic_store(&g->node->flash->busy_since, now);
    return (struct flash_latency_io){ now, bytes, is_write };
}

static void
io_end(struct flash_regions *g, struct flash_latency_io io)
{
    struct flash *f = g->node->flash;

    flash_latency_note(&g->latency, g->node, io, g->device.now(g->device.arg));
    atomic_store(&f->busy_since, 0);
}

bool
flash_regions_append(struct flash_regions *g, struct slice block, uint32_t values)
{
    struct flash *f = g->node->flash;
    struct metrics *m = &g->node->flash_metrics;
    struct flash_block_head head;
    bool is_block = flash_block_read_head(block.ptr, &head);

    assert(is_block && block.len == flash_block_bytes(&head));
    assert(block.len <= flash_regions_room(g) && g->number + values <= g->map->shape.records);
    struct flash_latency_io io = io_begin(g, block.len, true);
    int error = g->device.write(g->device.arg, block.ptr, block.len, flash_regions_site(g).offset);
    io_end(g, io);
    if (error != 0) {
        flash_note_trouble(f, FLASH_WRITE_FAILS, error, INT64_MAX);
        metric_add(m, M_FLASH_WRITE_ERRORS, 1);
        flash_regions_close(g);
        return false;
    }
    if (atomic_load(&f->trouble_at[FLASH_WRITE_FAILS]) == INT64_MAX) {
        atomic_store(&f->trouble_at[FLASH_WRITE_FAILS], g->device.now(g->device.arg));
    }
    flash_regions_count_block(g, g->open, &head, values);
    g->number += values;
    g->budget -= (int64_t)block.len;
    metric_add(m, M_FLASH_BYTES_WRITTEN, (int64_t)block.len);
    return true;
}

bool
flash_regions_read(struct flash_regions *g, char *room, size_t bytes, uint64_t offset)
{
    struct flash *f = g->node->flash;
    struct flash_latency_io io = io_begin(g, bytes, false);
    int error = g->device.read(g->device.arg, room, bytes, offset);

    spin_lock(&g->lock);
    io_end(g, io);
    if (error != 0) {
        flash_note_trouble(f, FLASH_READ_FAILS, error, g->device.now(g->device.arg));
        metric_add(&g->node->flash_metrics, M_FLASH_READ_ERRORS, 1);
    }
    spin_unlock(&g->lock);
    return error == 0;
}
