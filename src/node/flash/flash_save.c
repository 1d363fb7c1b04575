#include "node/flash/flash_save.h"
#include "node/wal/record_convert.h"
#include "proto/block.h"
#include "proto/record_codec.h"
#include "store/store_flash.h"
#include "types/pools.h"

#define SCAN_BUCKETS 1024u
#define SAVED_SHARE  4u  /* of the regions; saved records evict no more values than that */
#define RECORD_BYTES 24u /* beyond the size of its item's key and value, about */

struct saver {
    struct flash_writer *writer;
    struct flash_save *save;
    enum flash_block_kind kind;
    const struct pools *pools; /* NULL if none has a size */
    store_scan_fn *each;
    uint64_t record_bytes; /* that the records will take, about */
    bool takes_reserved;   /* this pass is for the pools with a reserve; else for the others */
    bool is_open;          /* a block has begun */
    bool is_over;          /* time or room has run out, or a write has failed */
    bool has_failed;       /* a block is missing */
    bool has_unlisted;     /* some stubs have no bit in the live map: store_flash_logs_touches() */
};

/* Evicts the oldest regions until so many are free.  Returns false if it may not. */
static bool
regions_free(struct flash_writer *wr, uint32_t count)
{
    while (wr->regions.count[FLASH_REGION_FREE] < count) {
        if (flash_reclaim_step(&wr->reclaim, count, FLASH_REWRITES_NONE) != FLASH_RECLAIM_MORE) {
            return wr->regions.count[FLASH_REGION_FREE] >= count;
        }
    }
    return true;
}

/* The same, but rewrites what pools have reserved.  That needs a free region, and must end before
 * the saved regions begin. */
static void
regions_free_beside_pools(struct saver *s, uint32_t count)
{
    struct flash_writer *wr = s->writer;

    while (s->pools != NULL && wr->regions.count[FLASH_REGION_FREE] < count &&
           flash_writer_turn(wr) < s->save->until &&
           flash_reclaim_step(&wr->reclaim, count, FLASH_REWRITES_RESERVED) == FLASH_RECLAIM_MORE) {
    }
}

static void
block_end(struct saver *s)
{
    struct flash_block *b = &s->writer->block;
    bool counts = s->is_open && s->kind != FLASH_VALUES && !flash_block_is_empty(b);

    if (s->is_open && !flash_block_write(b, false)) {
        s->is_over = true;
        s->has_failed = s->kind != FLASH_VALUES;
    }
    s->save->saved.blocks += counts;
    s->is_open = false;
}

/* Writes the open block, if any, and begins another.  Returns false if there is none. */
static bool
block_renew(struct saver *s)
{
    struct flash_writer *wr = s->writer;
    const struct flash_regions *g = &wr->regions;
    bool is_needed = s->kind == FLASH_RING || s->kind == FLASH_REMOVALS;

    block_end(s);
    if (!is_needed && (flash_writer_turn(wr) >= s->save->until ||
                       g->count[FLASH_REGION_SAVED] > g->map->shape.regions / SAVED_SHARE)) {
        s->is_over = true;
    }
    if (!s->is_over && s->kind == FLASH_VALUES) {
        regions_free_beside_pools(s, FLASH_RECLAIM_FREE);
    }
    /* An eviction among the removals would have no note. */
    if (!s->is_over && g->open == FLASH_NO_REGION && s->kind != FLASH_REMOVALS) {
        (void)regions_free(wr, 1);
    }
    s->is_open = !s->is_over && flash_block_begin(&wr->block, s->kind, 0);
    s->is_over = !s->is_open;
    return s->is_open;
}

/* The first block may be full, and the second may be at the end of its region. */
#define ADD_TRIES 3

static bool
bytes_add(struct saver *s, struct slice head, struct slice rest)
{
    for (int i = 0; i < ADD_TRIES && ((i == 0 && s->is_open) || block_renew(s)); i++) {
        if (flash_block_add_bytes(&s->writer->block, head, rest)) {
            return true;
        }
    }
    return false;
}

static void
value_save(void *arg, const struct store_record *r)
{
    struct saver *s = arg;
    struct flash_block *b = &s->writer->block;
    bool is_large = r->pinned != NULL && !r->stale && !r->win_sent; /* for a block of records */

    if (!(is_large || store_may_spill(s->writer->node->store, r)) ||
        r->value.len > flash_block_value_max(b)) {
        if (r->place == 0 || r->touches != 0) {
            s->record_bytes += RECORD_BYTES + r->key.len + (r->place == 0 ? r->value.len : 0);
        }
        return;
    }
    for (int i = 0; i < ADD_TRIES && ((i == 0 && s->is_open) || block_renew(s)); i++) {
        if (flash_block_add(b, r)) {
            s->save->written++;
            return;
        }
    }
}

static void
record_save(void *arg, const struct store_record *r)
{
    struct saver *s = arg;
    struct record out = record_convert_to_wire(s->writer->node->store, r);
    char head[RECORD_CODEC_HEAD_MAX];

    if (r->place != 0 && r->touches != 0 && !s->is_over) {
        struct store_record touch = record_convert_to_touch(r);

        out = record_convert_to_wire(s->writer->node->store, &touch);
        (void)bytes_add(s, slice_of(head, record_codec_write(&out, head)), (struct slice){ 0 });
        s->has_unlisted |= !live_map_has(s->writer->regions.map, r->place);
    }
    if (r->place != 0) {
        return;
    }
    if (!s->is_over && r->pinned == NULL && (r->value.len == 0 || r->value.ptr != NULL) &&
        bytes_add(s, slice_of(head, record_codec_write(&out, head)), r->value)) {
        s->save->written += !r->tombstone;
    } else {
        s->save->lost += !r->tombstone;
        store_note_lost(s->writer->ctx, r);
    }
}

static void
record_offer(void *arg, const struct store_record *r)
{
    struct saver *s = arg;
    const struct pool *p = s->pools ? &s->pools->pool[pools_id_of(s->pools, r->key)] : NULL;

    if ((p != NULL && (p->reserve.share != 0 || p->reserve.bytes != 0)) == s->takes_reserved) {
        s->each(s, r);
    }
}

static void
store_pass(struct saver *s, bool takes_reserved)
{
    bool is_end = false;

    s->takes_reserved = takes_reserved;
    for (uint64_t cursor = 0; !is_end;) {
        s->is_over = s->is_over || flash_writer_turn(s->writer) >= s->save->until;
        if (s->is_over && s->kind == FLASH_VALUES) {
            break;
        }
        is_end = store_scan_kinds(s->writer->ctx, &cursor, SCAN_BUCKETS,
                                  STORE_ANY | (s->is_over ? STORE_NO_VALUES : 0), record_offer, s);
    }
}

/* Pools with a reserve come first, because time or room may run out. */
static void
store_walk(struct saver *s, enum flash_block_kind kind, store_scan_fn *each)
{
    s->kind = kind;
    s->each = each;
    if (s->pools != NULL) {
        store_pass(s, true);
    }
    store_pass(s, false);
    block_end(s);
}

static void
stub_list(void *arg, const struct store_record *r)
{
    if (r->place != 0 && r->touches != 0) {
        store_stub_note_saved(arg, r);
    }
}

/* Returns false if not all of them were written. */
static bool
removals_save(struct saver *s)
{
    struct flash_writer *wr = s->writer;
    struct store_removals some;
    char note[BLOCK_NOTE];
    uint64_t bytes = 0;
    bool ok = true;

    for (uint64_t cursor = 0; store_read_removals(wr->node->store, &cursor, &some);) {
        bytes += some.count * BLOCK_NOTE;
    }
    /* These evictions add notes too. */
    (void)regions_free(wr, (uint32_t)(2 * bytes / wr->regions.map->shape.region_bytes) + 1);
    s->kind = FLASH_REMOVALS;
    s->is_over = false;
    for (uint64_t cursor = 0; ok && store_read_removals(wr->node->store, &cursor, &some);) {
        for (unsigned i = 0; ok && i < some.count; i++) {
            entry_write_removal(&some.note[i], note);
            ok = bytes_add(s, slice_of(note, sizeof note), (struct slice){ 0 });
        }
    }
    block_end(s);
    return ok;
}

void
flash_save(struct flash_writer *wr, struct flash_save *save)
{
    const struct pools *pools = settings_pools(wr->node->settings);
    const struct live_map_shape *shape = &wr->regions.map->shape;
    struct saver s = { .writer = wr,
                       .save = save,
                       .pools = pools && pools->has_sizes ? pools : NULL };
    usec_t now = flash_writer_turn(wr), until = save->until;

    store_stub_release_claims(wr->node->store);
    save->until = now + (until - now) / 4 * 3; /* small records get the rest of the time */
    store_walk(&s, FLASH_VALUES, value_save);
    uint64_t needed = s.record_bytes / shape->region_bytes, most = shape->regions / SAVED_SHARE;

    regions_free_beside_pools(&s, (uint32_t)(needed < most ? needed : most) + FLASH_RECLAIM_FREE);
    save->until = until;
    flash_regions_close(&wr->regions);
    if (save->in_cluster && (save->ring.len == 0 || atomic_load(&wr->regions.map->has_leftovers))) {
        return; /* the next start has only leftovers */
    }
    wr->regions.saves = true;
    save->saved.sequence = atomic_load(&wr->regions.map->next_sequence);
    s.is_over = false;
    s.kind = FLASH_RING;
    bool ok = !save->in_cluster || bytes_add(&s, save->ring, (struct slice){ 0 });
    block_end(&s);
    store_walk(&s, FLASH_RECORDS, record_save);
    for (uint64_t cursor = 0; s.has_unlisted && !s.is_over &&
                              !store_scan_kinds(wr->ctx, &cursor, SCAN_BUCKETS,
                                                STORE_ANY | STORE_NO_VALUES, stub_list, wr->ctx);) {
    }
    if (save->in_cluster && (!ok || s.has_failed || !removals_save(&s) || s.has_failed)) {
        save->saved = (struct flash_saved){ 0 };
    }
}
