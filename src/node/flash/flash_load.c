#include "node/flash/flash_load.h"
#include "node/wal/record_convert.h"
#include "proto/block.h"
#include "store/store_admin.h"
#include "store/store_flash.h"

#include <stdlib.h>

#define COMPRESS_RECORDS 256u /* between two calls of the compressor */

struct used_region {
    uint64_t sequence;
    uint32_t index;
};

/* Each helper has its own. */
struct loader {
    struct store_ctx *ctx;
    struct flash_writer *writer;
    struct flash_load *load;
    struct live_map *map;
    struct flash_walk walk;
    uint64_t version;      /* the highest so far */
    uint64_t saved_blocks; /* that were found */
    uint64_t values;
    bool is_damaged;
    usec_t now;
};

/* Regions that helpers share. */
struct round {
    struct spin lock;
    struct loader *all;
    const struct used_region *used;
    uint32_t count, taken;
    bool is_saved; /* they have what a clean stop has saved */
};

static int
region_compare(const void *a, const void *b)
{
    uint64_t x = ((const struct used_region *)a)->sequence;
    uint64_t y = ((const struct used_region *)b)->sequence;

    return (x > y) - (x < y);
}

/* Fills used[] with the regions that are not free, oldest first.  Returns their number. */
static uint32_t
regions_list(struct live_map *map, struct used_region *used)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < map->shape.regions; i++) {
        used[count] = (struct used_region){ atomic_load(live_map_sequence(map, i)), i };
        count += used[count].sequence != 0;
    }
    qsort(used, count, sizeof *used, region_compare);
    return count;
}

static uint64_t
bits_count(struct live_map *map, uint32_t from, uint32_t regions)
{
    const _Atomic uint64_t *word = live_map_bits(map, from);
    uint64_t count = 0;

    for (size_t i = 0; i < (size_t)regions * (map->shape.records / 64); i++) {
        count +=
            (uint64_t)__builtin_popcountll(atomic_load_explicit(&word[i], memory_order_relaxed));
    }
    return count;
}

/* Clears the bits of a region's records from one number up to another.  Returns how many were set.
 */
static uint64_t
bits_clear(struct live_map *map, uint32_t region, uint32_t from, uint32_t to)
{
    _Atomic uint64_t *word = live_map_bits(map, region);
    uint64_t count = 0;

    for (uint32_t n = from; n < to; n = (n / 64 + 1) * 64) {
        uint64_t mask = UINT64_MAX << n % 64;

        mask &= to / 64 == n / 64 ? ~(UINT64_MAX << to % 64) : UINT64_MAX;
        count += (uint64_t)__builtin_popcountll(atomic_fetch_and(&word[n / 64], ~mask) & mask);
    }
    return count;
}

static struct store_record
record_localize(struct loader *l, const struct record *r)
{
    struct store_record here = record_convert_to_store(l->writer->node->store, r, 0);

    l->version = r->version > l->version ? r->version : l->version;
    here.as_of = UINT64_MAX;
    here.standing = STORE_MOVED;
    here.is_bulk = true;
    return here;
}

/* -- stubs ------------------------------------------------------------------------------------- */

static void
stub_load(struct loader *l, const struct record *r, uint64_t place)
{
    struct store_ctx *ctx = l->ctx;
    struct store_record here = record_localize(l, r);
    bool is_trusted = l->load->trust == FLASH_TRUST_ALL;

    bool has_expired = here.expires != 0 && here.expires <= store_seconds(ctx);

    here.place = place;
    bool is_loaded = store_stub_load(ctx, &here, !is_trusted || has_expired);

    l->values += is_loaded && !has_expired;
    if (!is_loaded) {
        live_map_set(l->map, place, false);
    }
    if (is_trusted && (!is_loaded || has_expired)) {
        store_note_lost(ctx, &here);
    }
}

static void
region_load(struct loader *l, uint32_t region)
{
    struct flash_regions *g = &l->writer->regions;
    bool has_values = bits_count(l->map, region, 1) > 0;
    uint32_t next = 0; /* records before it are settled */
    struct record r;

    flash_walk_begin(&l->walk, region);
    while (has_values && flash_walk_next(&l->walk, g) && l->walk.entries.number == next) {
        for (uint64_t place;
             (place = flash_entries_next(&l->walk.entries, l->map->shape.records, &r)) != 0;
             next++) {
            if (live_map_has(l->map, place)) {
                stub_load(l, &r, place);
            }
        }
        flash_regions_count_block(g, region, &l->walk.head, next - l->walk.head.first);
    }
    if (bits_clear(l->map, region, next, l->map->shape.records) > 0) {
        l->is_damaged = true;
    }
}

/* -- what a clean stop has saved --------------------------------------------------------------- */

static void
ring_load(struct loader *l, uint32_t region)
{
    flash_walk_begin(&l->walk, region);
    if (flash_walk_next(&l->walk, &l->writer->regions) && l->walk.head.kind == FLASH_RING &&
        !buf_add(&l->load->ring, l->walk.payload.ptr, l->walk.payload.len)) {
        buf_free(&l->load->ring);
    }
}

static void
record_load(struct loader *l, const struct record *r)
{
    struct store_ctx *ctx = l->ctx;
    struct store_record here = record_localize(l, r);

    if (record_is_touch(r)) {
        (void)store_merge_touch(ctx, &here);
        return;
    }
    if (here.tombstone && here.expires <= store_seconds(ctx)) { /* an absent node still needs it */
        here.expires = store_tombstone_over(ctx, here.key, here.version).expires;
    }
    if (here.version > store_version_limit(ctx)) {
        store_resume(ctx, here.version);
    }
    if (store_merge(ctx, &here) == STORE_MERGED && !here.tombstone &&
        ++l->values % COMPRESS_RECORDS == 0) {
        store_compress_all(ctx);
    }
}

/* Returns false if the region has values instead. */
static bool
saved_load(struct loader *l, uint32_t region, bool only_touches)
{
    struct entry e;

    flash_walk_begin(&l->walk, region);
    while (flash_walk_next(&l->walk, &l->writer->regions)) {
        if (l->walk.head.kind == FLASH_VALUES && only_touches) {
            return false;
        }
        struct slice rest = l->walk.payload;
        struct removal_note run = { 0 };
        bool has_entries =
            l->walk.head.kind == FLASH_RECORDS || l->walk.head.kind == FLASH_REMOVALS;

        while (has_entries && rest.len > 0 && entry_read(&rest, &e) == BLOCK_OK) {
            if (e.is_note && !only_touches) {
                removal_note_follow(&run, &e.removal);
                store_resume_removal(l->writer->node->store, &e.removal, l->now);
            } else if (!e.is_note && (!only_touches || record_is_touch(&e.record))) {
                record_load(l, &e.record);
            }
        }
        l->saved_blocks += l->walk.head.kind == FLASH_RING || (has_entries && rest.len == 0);
    }
    return true;
}

/* -- all of it --------------------------------------------------------------------------------- */

/* A cluster node must know what it has missed: by its data directory, or by the saved ring. */
struct flash_load
flash_load_plan(const struct flash_header *last, enum flash_owner owner, const struct live_map *map)
{
    bool needs_ring = owner == FLASH_CLUSTER;
    bool is_doubted = last != NULL && (atomic_load(&map->has_leftovers) != 0 ||
                                       (needs_ring && last->saved.sequence == 0));

    return (struct flash_load){
        .has_past = last != NULL,
        .trust = is_doubted ? FLASH_TRUST_CONFIRMED : FLASH_TRUST_ALL,
        .saved = is_doubted || last == NULL ? (struct flash_saved){ 0 } : last->saved,
        .needs_ring = needs_ring,
    };
}

bool
flash_load_is_whole(const struct flash_load *load)
{
    return load->has_past && load->trust == FLASH_TRUST_ALL && !load->is_damaged;
}

static bool
is_stopped(const struct flash_load *load)
{
    return load->is_stopping != NULL && load->is_stopping(load->arg);
}

/* Adds what the loader has found, and takes the next region. Returns FLASH_NO_REGION at the end. */
static uint32_t
round_next(struct round *r, struct loader *l)
{
    struct flash_load *load = l->load;
    uint32_t region = FLASH_NO_REGION;

    spin_lock(&r->lock);
    r->all->version = l->version > r->all->version ? l->version : r->all->version;
    r->all->saved_blocks += l->saved_blocks;
    load->values += l->values;
    load->is_damaged |= l->is_damaged;
    l->saved_blocks = l->values = 0;
    if (r->taken < r->count && !is_stopped(load)) {
        region = r->used[r->is_saved ? r->taken : r->count - 1 - r->taken].index;
        r->taken++;
    }
    spin_unlock(&r->lock);
    return region;
}

static void
round_job(struct store_ctx *ctx, void *arg)
{
    struct round *r = arg;
    struct loader *all = r->all;
    struct loader l = {
        .ctx = ctx, .writer = all->writer, .load = all->load, .map = all->map, .now = all->now
    };

    for (uint32_t region; (region = round_next(r, &l)) != FLASH_NO_REGION;) {
        if (r->is_saved) {
            (void)saved_load(&l, region, false);
        } else {
            region_load(&l, region);
        }
    }
    flash_walk_fini(&l.walk);
}

/* Loads stubs from the newest region on, or saved records from the oldest. */
static void
round_run(struct loader *l, const struct used_region *used, uint32_t count, bool is_saved)
{
    struct round r = { .all = l, .used = used, .count = count, .is_saved = is_saved };

    store_run_job(l->ctx, STORE_HELPERS_MAX, round_job, &r);
}

static bool
regions_load(struct loader *l, const struct used_region *used, uint32_t count)
{
    struct flash_load *load = l->load;
    uint32_t saved = count; /* the first region with saved blocks */

    while (load->saved.sequence != 0 && saved > 0 &&
           used[saved - 1].sequence >= load->saved.sequence) {
        saved--;
    }
    if (load->needs_ring && saved < count) {
        ring_load(l, used[saved].index);
    }
    if (load->needs_ring && load->ring.len == 0) {
        load->trust = FLASH_TRUST_CONFIRMED;
        atomic_store(&l->map->has_leftovers, 1);
    }
    round_run(l, used, count, false);
    if (load->trust == FLASH_TRUST_ALL) {
        round_run(l, used + saved, count - saved, true);
    }
    load->is_damaged |= load->trust == FLASH_TRUST_ALL && l->saved_blocks != load->saved.blocks;
    /* A stop that was killed may have set bits which count on its touches. */
    while (load->saved.sequence == 0 && load->trust == FLASH_TRUST_ALL && count > 0 &&
           saved_load(l, used[count - 1].index, true)) {
        count--;
    }
    return !is_stopped(load);
}

bool
flash_load(struct flash_writer *wr, struct flash_load *load)
{
    struct loader l = { .ctx = wr->ctx, .writer = wr, .load = load, .map = wr->regions.map };
    struct used_region *used = calloc(l.map->shape.regions, sizeof *used);

    if (used == NULL) {
        return false;
    }
    l.now = flash_writer_turn(wr);
    for (uint32_t i = 0; i < l.map->shape.regions; i++) {
        if (wr->regions.region[i].state == FLASH_REGION_FREE) {
            (void)bits_clear(l.map, i, 0, l.map->shape.records);
        }
    }
    store_expect(wr->ctx, bits_count(l.map, 0, l.map->shape.regions));
    bool is_whole = regions_load(&l, used, regions_list(l.map, used));
    if (is_whole) {
        if (load->trust == FLASH_TRUST_ALL) {
            store_resume(wr->ctx, l.version);
        }
        flash_regions_free_empty(&wr->regions);
        metric_set(&wr->node->flash_metrics, M_FLASH_RESTORED, (int64_t)load->values);
        metric_set(&wr->node->flash_metrics, M_FLASH_LOAD_USEC, flash_writer_turn(wr) - l.now);
    }
    flash_walk_fini(&l.walk);
    free(used);
    return is_whole;
}
