#include "node/flash/flash_reclaim.h"
#include "base/num.h"
#include "node/flash/flash_loss.h"
#include "node/flash/flash_share.h"
#include "node/wal/record_convert.h"
#include "store/store_admin.h"
#include "store/store_flash.h"
#include "store/store_pools.h"

#include <assert.h>
#include <math.h>

#define SCAN_BUCKETS  4096u              /* of one step: some milliseconds */
#define ORPHANS_SHARE 16u                /* of the regions; so many share one scan */
#define DEBT_SHARE    2u                 /* of an account's size; the newest may owe all of it */
#define CREDIT_RATIO  8                  /* bytes that are rewritten to free one, at most */
#define CREDIT_MAX    8                  /* regions; writers may wait while they are rewritten */
#define JOIN_BYTES    (16 * FLASH_ALIGN) /* of values; a smaller block has too much padding */
#define JOIN_BLOCKS   8u                 /* of the victim that one step reads at most */
#define EXCESS_GAIN   (1.0 / 16)         /* of a region; less is not worth rewriting the rest */
#define RESERVED_GAIN (1.0 / 32)         /* likewise */

/* Returns false if the keeper wants the stub, and may_keep allows that. */
static bool
stub_evict(struct flash_reclaim *r, struct slice key, uint64_t place, size_t len, bool may_keep)
{
    struct metrics *m = &r->block->regions->node->flash_metrics;
    enum store_eviction result = store_stub_evict(r->block->ctx, key, place, may_keep);

    if (result == STORE_EVICTION_DONE) {
        metric_add(m, M_FLASH_OBJECTS_EVICTED, 1);
        metric_add(m, M_FLASH_BYTES_EVICTED, (int64_t)len);
    }
    return result != STORE_EVICTION_KEPT;
}

/* True if the values of a region that has failed wait for a resync to replace them. */
static bool
failures_are_kept(const struct flash_regions *g)
{
    const struct flash *f = g->node->flash;

    return atomic_load(&f->is_replicated) &&
           !flash_loss_is_overdue(f, g->device.now(g->device.arg));
}

/* -- the scan ---------------------------------------------------------------------------------- */

static void
orphan_evict(void *arg, const struct store_record *record)
{
    struct flash_reclaim *r = arg;
    const struct flash_regions *g = r->block->regions;

    if (record->place != 0 &&
        g->region[live_map_region(g->map, record->place)].state == FLASH_REGION_ORPHAN) {
        (void)stub_evict(r, record->key, record->place, record->value.len, false);
    }
}

static void
leftover_drop(void *arg, const struct store_record *record)
{
    struct flash_reclaim *r = arg;
    struct store_txn t;

    store_lock_fields(r->block->ctx, record->key, store_hash(record->key), &t);
    store_unlock(&t);
}

/* Returns false if no scan is needed.  */
static bool
scan_step(struct flash_reclaim *r)
{
    struct flash_regions *g = r->block->regions;
    bool has_orphans = g->count[FLASH_REGION_ORPHAN] > 0;

    if (r->cursor == 0) {
        /* Without that flag they are expired values, which only the log can bring back. */
        r->drops_leftovers = !has_orphans && (atomic_load(&g->map->has_leftovers) != 0
                                                  ? atomic_load(&g->node->flash->drops_leftovers)
                                                  : !atomic_load(&g->node->recovering));
    }
    if (r->drops_leftovers && store_leftover_version(g->node->store) == 0) {
        atomic_store(&g->map->has_leftovers, 0);
        r->drops_leftovers = false;
        r->cursor = 0;
    }
    if (!has_orphans && !r->drops_leftovers) {
        r->cursor = 0;
        return false;
    }
    if (store_scan_kinds(r->block->ctx, &r->cursor, SCAN_BUCKETS,
                         STORE_NO_VALUES | STORE_REMOVES_DEAD | STORE_LEFTOVERS |
                             (r->drops_leftovers ? 0 : STORE_ANY),
                         r->drops_leftovers ? leftover_drop : orphan_evict, r)) {
        r->cursor = 0;
        flash_regions_free_empty(g);
    }
    return true;
}

/* -- the accounts of rewrites ------------------------------------------------------------------ */

static struct flash_reclaim_account *
victim_account(struct flash_reclaim *r)
{
    return r->takes_excess ? &r->excess : &r->ordinary;
}

/* Returns the bytes among which a victim of this kind is chosen. */
static int64_t
victim_choice_bytes(const struct flash_reclaim *r)
{
    const struct flash_regions *g = r->block->regions;
    struct store_pool_set pools;
    uint64_t bytes = 0;

    if (!r->takes_excess) {
        return (int64_t)(g->map->shape.regions * g->map->shape.region_bytes);
    }
    store_pools_on_flash(g->node->store, STORE_POOL_EXCESS, &pools);
    for (unsigned i = 0; i < pools.count; i++) {
        bytes += store_pool_stats(g->node->store, pools.id[i]).flash_bytes;
    }
    return (int64_t)bytes;
}

/* Allows a new victim to rewrite so many bytes.  What the last one has left pays any debt. */
static void
account_open(struct flash_reclaim *r, int64_t bytes)
{
    int64_t higher =
        r->ordinary.balance > r->excess.balance ? r->ordinary.balance : r->excess.balance;
    int64_t left = higher > 0 ? higher : 0;

    assert(r->ordinary.balance <= 0 || r->excess.balance <= 0); /* a surplus lasts for one victim */
    r->ordinary.balance = num_min_i64(r->ordinary.balance + left, 0);
    r->excess.balance = num_min_i64(r->excess.balance + left, 0);
    victim_account(r)->balance += bytes;
    victim_account(r)->size = victim_choice_bytes(r);
}

/* -- the victim -------------------------------------------------------------------------------- */

/* Returns the share of a region's bytes or bits that a rewrite would take, whichever is larger.
 * With long keys or tiny blocks, most of that is overhead. */
static double
region_fullness(const struct flash_regions *g, uint32_t region)
{
    struct store_region_use use = store_region_use(g->node->store, region);
    const struct flash_region *r = &g->region[region];
    double overhead = r->values > 0 ? (double)r->overhead * (double)use.values / r->values : 0;
    double bytes = ((double)use.bytes + overhead) / (double)g->map->shape.region_bytes;
    double bits = (double)use.values / g->map->shape.records;

    return bytes > bits ? bytes : bits;
}

/* Notes that the victim has so many bytes of dead values or spare copies. */
static void
credit_earn(struct flash_reclaim *r, int64_t bytes)
{
    const struct flash_regions *g = r->block->regions;
    int64_t most = CREDIT_MAX * (int64_t)g->map->shape.region_bytes;
    int64_t sum = r->credit + CREDIT_RATIO * bytes;

    r->credit = !atomic_load(&g->node->flash->gains_keys) ? 0 : sum < most ? sum : most;
}

/* The last free region is for the values that are promised to stay. */
static bool
credit_is_usable(const struct flash_reclaim *r)
{
    const struct flash_regions *g = r->block->regions;

    return r->credit > 0 && g->count[FLASH_REGION_FREE] > 0 &&
           atomic_load(&g->node->flash->gains_keys);
}

static bool
region_may_go(const struct flash_regions *g, uint32_t region)
{
    return g->region[region].state == FLASH_REGION_FULL &&
           !(store_region_use(g->node->store, region).has_failed && failures_are_kept(g));
}

/* The search for a victim among the values of pools. */
struct search {
    const struct flash_regions *regions;
    struct store_pool_set pools;
    bool takes_excess; /* only those pools lose values; otherwise all but those */
    bool can_write;
};

/* Returns the share of a region that would become free. */
static double
search_gain(const struct search *s, uint32_t region)
{
    const struct flash_regions *g = s->regions;
    const struct flash_region *r = &g->region[region];
    double share = store_pools_share_of_region(g->node->store, &s->pools, region);
    double live = region_fullness(g, region);
    /* A rewrite pads the values again. */
    double filled = ((double)r->filled - 8.0 * r->values) / (double)g->map->shape.region_bytes;

    if (!s->can_write) {
        return 1 - share * live;
    }
    return s->takes_excess ? share * live : fmax(filled, live) - share * live;
}

/* Returns FLASH_NO_REGION if none frees enough.  Without rewrites, it returns the region with the
 * fewest reserved bytes. */
static uint32_t
search_run(const struct search *s)
{
    const struct flash_regions *g = s->regions;
    uint32_t oldest = FLASH_NO_REGION;
    uint64_t first = UINT64_MAX;
    double sum = 0, most = 0;

    for (uint32_t i = 0; i < g->map->shape.regions; i++) {
        double gain = region_may_go(g, i) ? search_gain(s, i) : 0;

        sum += gain;
        most = fmax(most, gain);
    }
    double least = s->takes_excess ? EXCESS_GAIN : RESERVED_GAIN;

    least = s->can_write ? fmax(least, sum / g->map->shape.regions / 2) : most;
    for (uint32_t i = 0; i < g->map->shape.regions; i++) {
        uint64_t sequence = atomic_load(live_map_sequence(g->map, i));

        if (sequence < first && region_may_go(g, i) && search_gain(s, i) >= least) {
            oldest = i;
            first = sequence;
        }
    }
    return oldest;
}

/* Replaces *region if pools restrict what may be evicted.  Returns the share of it that may. */
static double
victim_by_pools(struct flash_reclaim *r, enum flash_rewrites rewrites, uint32_t *region)
{
    const struct flash_regions *g = r->block->regions;
    struct search s = { .regions = g,
                        .takes_excess = true,
                        .can_write = rewrites >= FLASH_REWRITES_RESERVED &&
                                     g->count[FLASH_REGION_FREE] > 0 };

    store_pools_on_flash(g->node->store, STORE_POOL_EXCESS, &s.pools);
    uint32_t found = s.pools.count > 0 && s.can_write ? search_run(&s) : FLASH_NO_REGION;

    r->takes_excess = s.takes_excess = found != FLASH_NO_REGION;
    if (!s.takes_excess) {
        store_pools_on_flash(g->node->store, STORE_POOL_RESERVED, &s.pools);
        if (s.pools.count == 0) {
            return 1;
        }
        found = search_run(&s);
    }
    *region = found;
    return found != FLASH_NO_REGION ? search_gain(&s, found) : 0;
}

/* Returns false if there is none. */
static bool
victim_begin(struct flash_reclaim *r, enum flash_rewrites rewrites)
{
    struct flash_regions *g = r->block->regions;
    uint32_t emptiest = FLASH_NO_REGION, oldest = FLASH_NO_REGION;
    uint64_t first = UINT64_MAX;
    double least = 0.5;

    for (uint32_t i = 0; i < g->map->shape.regions; i++) {
        if (!region_may_go(g, i)) {
            continue;
        }
        double fullness = region_fullness(g, i);
        uint64_t sequence = atomic_load(live_map_sequence(g->map, i));

        emptiest = fullness < least ? i : emptiest;
        least = fullness < least ? fullness : least;
        oldest = sequence < first ? i : oldest;
        first = sequence < first ? sequence : first;
    }
    bool compacts = rewrites == FLASH_REWRITES_ALL && emptiest != FLASH_NO_REGION;
    uint32_t victim = emptiest != FLASH_NO_REGION ? emptiest : oldest;

    r->takes_excess = false;
    double share = compacts ? 1 : victim_by_pools(r, rewrites, &victim);
    if (!compacts && (victim == FLASH_NO_REGION || !g->node->settings->store.evict)) {
        return false;
    }
    r->state = compacts ? FLASH_RECLAIM_COMPACTS : FLASH_RECLAIM_EVICTS;
    account_open(r, (int64_t)(share * (double)g->map->shape.region_bytes / 2));
    r->is_unreadable = false;
    flash_walk_begin(&r->walk, victim);
    double live = region_fullness(g, r->walk.region) * (double)g->map->shape.region_bytes;

    credit_earn(r, (int64_t)fmax((double)g->region[r->walk.region].filled - live, 0));
    flash_regions_set(g, r->walk.region, FLASH_REGION_VICTIM);
    metric_add(&g->node->flash_metrics, M_FLASH_REGION_EVICTIONS, !compacts);
    return true;
}

static enum flash_reclaim_result
victim_end(struct flash_reclaim *r)
{
    struct flash_regions *g = r->block->regions;
    uint32_t region = r->walk.region;
    bool is_empty = store_region_use(g->node->store, region).values == 0;

    r->state = FLASH_RECLAIM_IDLE;
    if (!is_empty && (r->is_unreadable || r->walk.at < g->region[region].filled) &&
        failures_are_kept(g)) {
        store_region_fail(g->node->store, region, true);
        flash_regions_set(g, region, FLASH_REGION_FULL);
        return FLASH_RECLAIM_FAILED;
    }
    flash_regions_set(g, region, is_empty ? FLASH_REGION_FREE : FLASH_REGION_ORPHAN);
    return FLASH_RECLAIM_MORE;
}

/* -- one block of it --------------------------------------------------------------------------- */

/* The part of the victim that has the values of the new block. */
struct span {
    struct flash_entries from; /* at the first of them */
    uint64_t end;              /* offset after the last */
    uint32_t kept;             /* bytes of values that the new block had before */
};

static bool
pool_keeps(struct store_ctx *ctx, struct slice key, bool takes_excess)
{
    enum store_pool_state state = store_pool_state(store_of(ctx), key);

    return takes_excess ? state != STORE_POOL_EXCESS : state == STORE_POOL_RESERVED;
}

/* Returns false if it has evicted the value. */
static bool
value_stays(struct flash_reclaim *r, const struct store_record *value, enum store_stub stub,
            enum flash_rewrites rewrites)
{
    const struct flash_reclaim_account *account = victim_account(r);
    int64_t left = account->balance - (int64_t)flash_value_bytes(value->value.len);
    int64_t debt_max = account->size / (stub == STORE_STUB_NEWEST ? 1 : DEBT_SHARE);
    bool may_owe = rewrites >= FLASH_REWRITES_PROMISED && left >= -debt_max;

    if (rewrites == FLASH_REWRITES_ALL &&
        (r->state == FLASH_RECLAIM_COMPACTS || (stub == STORE_STUB_READ && left >= 0) ||
         (stub != STORE_STUB_SPARE && credit_is_usable(r)))) {
        return true;
    }
    if (stub == STORE_STUB_SPARE) {
        credit_earn(r, (int64_t)flash_value_bytes(value->value.len));
    }
    return (stub >= STORE_STUB_RENEWED && may_owe) ||
           !stub_evict(r, value->key, value->place, value->value.len, may_owe);
}

/* What helpers have found out about the entries that are left in the block. */
struct sieve {
    bool evicts, takes_excess;
    bool is_gone[FLASH_BLOCK_VALUES];
};

static bool
entry_sieve(struct store_ctx *ctx, void *arg, unsigned index, struct store_record *value)
{
    struct sieve *s = arg;
    enum store_stub stub = store_stub_find(ctx, value);
    bool is_evicted = (stub == STORE_STUB_COLD || stub == STORE_STUB_SPARE) && s->evicts &&
                      !pool_keeps(ctx, value->key, s->takes_excess) &&
                      store_stub_evict(ctx, value->key, value->place, true) == STORE_EVICTION_DONE;

    if (index < FLASH_BLOCK_VALUES) {
        s->is_gone[index] = is_evicted || stub == STORE_STUB_GONE;
    }
    return is_evicted;
}

/* Lets helpers evict the values that value_stays() would evict in any order. */
static void
entries_sieve(struct flash_reclaim *r, struct sieve *s)
{
    struct flash_regions *g = r->block->regions;

    if (store_has_helpers(r->block->ctx)) {
        struct flash_share_sum evicted =
            flash_share_run(r->block->ctx, r->walk.entries, g->map->shape.records, entry_sieve, s);

        metric_add(&g->node->flash_metrics, M_FLASH_OBJECTS_EVICTED, (int64_t)evicted.values);
        metric_add(&g->node->flash_metrics, M_FLASH_BYTES_EVICTED, (int64_t)evicted.bytes);
    }
}

/* Evicts the block's values or adds them to the new block, until that is full.  The new block has
 * begun, unless there are no rewrites. */
static struct span
entries_sort(struct flash_reclaim *r, enum flash_rewrites rewrites)
{
    struct flash_block *b = r->block;
    struct live_map *map = b->regions->map;
    struct flash_entries next = r->walk.entries;
    struct span span = { .kept = b->head.value_bytes };
    struct sieve sieve = { .evicts = r->state == FLASH_RECLAIM_EVICTS &&
                                     !atomic_load(&b->regions->node->flash->gains_keys),
                           .takes_excess = r->takes_excess };
    struct record entry;
    unsigned index = 0;

    entries_sieve(r, &sieve);
    for (uint64_t place; (place = flash_entries_next(&next, map->shape.records, &entry)) != 0;
         r->walk.entries = next) {
        if (index < FLASH_BLOCK_VALUES && sieve.is_gone[index++]) {
            continue;
        }
        struct store_record here = record_convert_to_store(store_of(b->ctx), &entry, 0);

        here.place = place;
        enum store_stub stub = store_stub_find(b->ctx, &here);
        bool is_kept =
            rewrites >= FLASH_REWRITES_RESERVED && pool_keeps(b->ctx, here.key, r->takes_excess);

        if (stub == STORE_STUB_GONE || !(is_kept || value_stays(r, &here, stub, rewrites))) {
            continue;
        }
        if (!flash_block_add(b, &here)) {
            return span;
        }
        span.from = span.end == 0 ? r->walk.entries : span.from;
        span.end = next.offset;
        if (r->state == FLASH_RECLAIM_EVICTS && !is_kept) {
            int64_t *budget = credit_is_usable(r) ? &r->credit : &victim_account(r)->balance;

            *budget -= (int64_t)flash_value_bytes(entry.value.len);
        }
    }
    r->walk.entries = next;
    return span;
}

/* Reads the span into the new block, and moves its values together.  Their checksums stay, so a
 * damaged value is found when it is read.  Returns false on failure. */
static bool
span_copy(struct flash_block *b, struct span span)
{
    uint64_t start = span.from.offset / FLASH_ALIGN * FLASH_ALIGN, to, from;
    size_t bytes = (size_t)(flash_align(span.end) - start);
    size_t behind = (size_t)flash_align(span.kept);
    char *values = flash_block_reserve(b, behind + bytes);
    uint32_t records = b->regions->map->shape.records;
    struct record wanted, entry;

    if (values == NULL || !flash_regions_read(b->regions, values + behind, bytes, start)) {
        return false;
    }
    for (struct flash_entries e = flash_block_preview(b);
         (to = flash_entries_next(&e, records, &wanted)) != 0;) {
        if (live_map_offset(to) - FLASH_ALIGN < span.kept) {
            continue;
        }
        do {
            from = flash_entries_next(&span.from, records, &entry);
        } while (from != 0 &&
                 (entry.version != wanted.version || !slice_eq(entry.key, wanted.key) ||
                  entry.value.len != wanted.value.len));
        memmove(values + (live_map_offset(to) - FLASH_ALIGN),
                values + behind + (live_map_offset(from) - start),
                (size_t)flash_value_bytes(entry.value.len));
    }
    return true;
}

/* Fills the new block from the victim's current block, and from the next ones while it is tiny.
 * Returns false on failure. */
static bool
block_gather(struct flash_reclaim *r, enum flash_rewrites rewrites)
{
    struct flash_block *b = r->block;

    for (unsigned blocks = 1;; blocks++) {
        struct span span = entries_sort(r, rewrites);

        if (span.end != 0 && !span_copy(b, span)) {
            return false;
        }
        if (b->count == 0 || b->head.value_bytes >= JOIN_BYTES || blocks == JOIN_BLOCKS ||
            r->walk.entries.rest.len > 0 || !flash_walk_next(&r->walk, b->regions)) {
            return true;
        }
    }
}

/* The stubs of values that cannot be rewritten stay, so that the victim becomes an orphan. */
static enum flash_reclaim_result
victim_step(struct flash_reclaim *r, enum flash_rewrites rewrites)
{
    struct flash_block *b = r->block;
    struct flash_regions *g = b->regions;

    if (store_region_use(g->node->store, r->walk.region).values == 0 ||
        (r->walk.entries.rest.len == 0 && !flash_walk_next(&r->walk, g))) {
        return victim_end(r);
    }
    bool can_write = rewrites >= FLASH_REWRITES_RESERVED && flash_block_begin(b, FLASH_VALUES, 0);
    if (!can_write && !g->node->settings->store.evict) {
        return FLASH_RECLAIM_DONE;
    }
    if (!can_write) {
        (void)entries_sort(r, FLASH_REWRITES_NONE);
        return FLASH_RECLAIM_MORE;
    }
    bool is_copied = block_gather(r, rewrites);
    if (b->count == 0 && !b->is_cut && r->walk.entries.rest.len > 0) {
        return FLASH_RECLAIM_FAILED; /* no memory for a large value */
    }
    if (is_copied && flash_block_write(b, true)) {
        return FLASH_RECLAIM_MORE;
    }
    r->is_unreadable = true;
    metric_add(&g->node->flash_metrics, M_FLASH_REWRITES_LOST, b->count);
    return is_copied ? FLASH_RECLAIM_FAILED : FLASH_RECLAIM_MORE;
}

enum flash_reclaim_result
flash_reclaim_step(struct flash_reclaim *r, uint32_t wanted, enum flash_rewrites rewrites)
{
    struct flash_regions *g = r->block->regions;
    bool waits = rewrites == FLASH_REWRITES_LATER;

    wanted += credit_is_usable(r); /* for the cold values */
    if (r->state == FLASH_RECLAIM_IDLE && g->count[FLASH_REGION_FREE] < wanted && !waits) {
        flash_regions_free_empty(g);
        /* An orphan will be free after the scan, which takes as long for several. */
        uint32_t orphans = g->count[FLASH_REGION_ORPHAN];
        if (g->count[FLASH_REGION_FREE] < wanted &&
            (orphans == 0 || orphans < g->map->shape.regions / ORPHANS_SHARE)) {
            (void)victim_begin(r, rewrites);
        }
    }
    enum flash_reclaim_result ret =
        r->state != FLASH_RECLAIM_IDLE && !waits ? victim_step(r, rewrites) : FLASH_RECLAIM_DONE;

    return scan_step(r) && ret == FLASH_RECLAIM_DONE ? FLASH_RECLAIM_MORE : ret;
}

void
flash_reclaim_fini(struct flash_reclaim *r)
{
    flash_walk_fini(&r->walk);
}
