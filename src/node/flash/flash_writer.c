#include "node/flash/flash_writer.h"
#include "store/store_flash.h"

#include <stdlib.h>

#define BLOCK_SHARE    32u /* of the memory limit, */
#define BLOCK_MIN      (64u << 10)
#define BLOCK_MAX      (2u << 20) /* bytes; reads wait behind a write */
#define BUCKET_SECONDS 10         /* of flash_write_rate */
#define RETRY          USEC_PER_SEC
#define IDLE           USEC_PER_SEC
#define LIMITED        (20 * USEC_PER_MSEC) /* between two looks at an empty bucket */
#define EARLY          USEC_PER_MSEC        /* and at memory that uploads hold */
#define SLOW_BLOCKS    3u
#define AGE_OFF        UINT32_MAX           /* the default of ext_item_age */
#define AGE_ROUNDS     16                   /* through the memory within that age, at most */
#define AGE_PAUSE      (80 * USEC_PER_MSEC) /* after a step that has found no idle value */

static size_t
block_target(const struct node *n)
{
    size_t bytes = SETTINGS_LIVE(n->settings->store.memory_limit) / BLOCK_SHARE;

    return bytes < BLOCK_MIN ? BLOCK_MIN : bytes < BLOCK_MAX ? bytes : BLOCK_MAX;
}

struct flash_writer *
flash_writer_new(struct node *n, const struct flash_device *device)
{
    struct flash_writer *wr = calloc(1, sizeof *wr);

    if (wr == NULL) {
        return NULL;
    }
    wr->node = n;
    wr->ctx = store_ctx_new(n->store, &n->flash_metrics);
    wr->block =
        (struct flash_block){ .regions = &wr->regions, .ctx = wr->ctx, .target = block_target(n) };
    wr->reclaim.block = &wr->block;
    if (wr->ctx == NULL || !flash_regions_init(&wr->regions, n, device)) {
        flash_writer_free(wr);
        return NULL;
    }
    return wr;
}

void
flash_writer_free(struct flash_writer *wr)
{
    if (wr != NULL) {
        flash_reclaim_fini(&wr->reclaim);
        flash_walk_fini(&wr->probe.walk);
        flash_block_fini(&wr->block);
        flash_regions_fini(&wr->regions);
        store_ctx_free(wr->ctx);
        free(wr);
    }
}

usec_t
flash_writer_turn(struct flash_writer *wr)
{
    usec_t now = wr->regions.device.now(wr->regions.device.arg);

    store_turn(wr->ctx, now);
    return now;
}

enum budget { BUDGET_AMPLE, BUDGET_LOW, BUDGET_SPENT };

static enum budget
budget_refill(struct flash_writer *wr, usec_t now)
{
    double rate = (double)SETTINGS_LIVE(wr->node->settings->flash.flash_write_rate);
    double full = rate * BUCKET_SECONDS;
    double bytes =
        (double)wr->regions.budget + rate * (double)(now - wr->refilled_at) / USEC_PER_SEC;

    if (rate == 0) {
        wr->regions.budget = 0;
        wr->refilled_at = 0;
        return BUDGET_AMPLE;
    }
    if (bytes - (double)wr->regions.budget >= FLASH_ALIGN || bytes >= full) { /* no rounding loss */
        wr->regions.budget = (int64_t)(bytes < full ? bytes : full);
        wr->refilled_at = now;
    }
    return bytes <= 0 ? BUDGET_SPENT : bytes < full / 2 ? BUDGET_LOW : BUDGET_AMPLE;
}

static bool
value_take(void *arg, const struct store_record *r)
{
    return flash_block_add(arg, r);
}

enum spill { SPILL_FREED, SPILL_NO_REGION, SPILL_NOTHING, SPILL_FAILED };

/* Begins a block, and describes it in *ret.  Returns false if there is no region for it. */
static bool
spill_begin(struct flash_writer *wr, bool is_selective, struct store_spill *ret)
{
    *ret = (struct store_spill){ .bytes = wr->block.target,
                                 .value_max = flash_block_value_max(&wr->block),
                                 .is_selective = is_selective && wr->node->settings->store.evict,
                                 .take = value_take,
                                 .arg = &wr->block };
    /* Once the last region is open, it is for the rest of the victim. */
    return (wr->regions.count[FLASH_REGION_FREE] > 0 || wr->reclaim.state == FLASH_RECLAIM_IDLE) &&
           flash_block_begin(&wr->block, FLASH_VALUES, FLASH_RECLAIM_FREE - 1);
}

static enum spill
block_spill(struct flash_writer *wr, bool is_selective)
{
    struct store_spill spill;

    if (!spill_begin(wr, is_selective, &spill)) {
        return SPILL_NO_REGION;
    }
    if (!store_spill(wr->ctx, &spill)) {
        return SPILL_NOTHING;
    }
    atomic_store(&wr->node->flash->block_bytes, wr->block.head.value_bytes);
    return flash_block_write(&wr->block, false) ? SPILL_FREED : SPILL_FAILED;
}

/* Writes a block of values that are idle for longer than ext_item_age.  Returns the time until the
 * next step. */
static usec_t
idle_values_move(struct flash_writer *wr, usec_t now)
{
    int64_t age = SETTINGS_LIVE(wr->node->settings->flash.ext_item_age);
    usec_t rest = age * USEC_PER_SEC / AGE_ROUNDS;
    struct store_spill spill;

    if (age == AGE_OFF ||
        (wr->idle_cursor == 0 && now - wr->idle_swept_at < (rest > IDLE ? rest : IDLE)) ||
        !spill_begin(wr, false, &spill)) {
        return IDLE;
    }
    /* As in memcached, 0 takes a value at once. */
    store_spill_idle(wr->ctx, &spill, age > 0 ? (uint32_t)age + 1 : 0, &wr->idle_cursor);
    wr->idle_swept_at = now;
    bool has_found = !flash_block_is_empty(&wr->block);
    if (!flash_block_write(&wr->block, false)) {
        wr->retry_at = flash_writer_turn(wr) + RETRY;
        return RETRY;
    }
    return has_found ? 0 : wr->idle_cursor != 0 ? AGE_PAUSE : IDLE;
}

/* Writers that have stopped waiting start again after a block that was quick. */
static void
progress_note(struct flash_writer *wr, usec_t began)
{
    struct flash *f = wr->node->flash;
    usec_t now = flash_writer_turn(wr);

    if (now - began < flash_patience(f) / 2) {
        wr->slow_blocks = 0;
        atomic_store(&f->makes_room, true);
    } else if (!atomic_load(&f->makes_room) && ++wr->slow_blocks >= SLOW_BLOCKS) {
        flash_note_trouble(f, FLASH_WRITE_IS_SLOW, 0, now);
    }
    atomic_fetch_add(&f->progress, 1);
}

/* Returns the time until the next step. */
static usec_t
room_make(struct flash_writer *wr, enum budget budget, usec_t now)
{
    struct flash *f = wr->node->flash;
    uint64_t demand = atomic_load(&f->demand);

    if (store_room(wr->node->store, (size_t)demand) == STORE_ROOM_AMPLE) {
        (void)atomic_compare_exchange_strong(&f->demand, &demand, 0);
        atomic_store(&f->makes_room, true);
        atomic_fetch_add(&f->progress, 1);
        return IDLE;
    }
    enum spill result =
        budget == BUDGET_SPENT ? SPILL_NOTHING : block_spill(wr, budget == BUDGET_LOW);
    if (result == SPILL_FREED) {
        progress_note(wr, now);
        return 0;
    }
    if (result == SPILL_NOTHING && budget != BUDGET_SPENT && atomic_load(&f->makes_room) &&
        store_spill_is_early(wr->ctx)) {
        return demand > 0 ? EARLY : IDLE; /* until a waiting writer gives up */
    }
    if (result == SPILL_FAILED) {
        wr->retry_at = flash_writer_turn(wr) + RETRY;
    }
    if (result != SPILL_NO_REGION || wr->reclaim.state == FLASH_RECLAIM_IDLE) {
        atomic_store(&f->makes_room, false);
        atomic_store(&f->demand, 0);
    }
    return result == SPILL_FAILED ? RETRY : budget == BUDGET_SPENT ? LIMITED : IDLE;
}

/* Returns true if there is more to do.  Two steps keep a region's end ahead of the writes. */
static bool
regions_free(struct flash_writer *wr, enum budget budget)
{
    enum flash_reclaim_result result = FLASH_RECLAIM_MORE;

    for (int i = 0; i < 2 && result == FLASH_RECLAIM_MORE; i++) {
        result = flash_reclaim_step(&wr->reclaim, FLASH_RECLAIM_FREE,
                                    budget == BUDGET_AMPLE ? FLASH_REWRITES_ALL
                                    : budget == BUDGET_LOW ? FLASH_REWRITES_PROMISED
                                                           : FLASH_REWRITES_LATER);
        if (i == 0 && result == FLASH_RECLAIM_DONE) {
            return false;
        }
    }
    if (result == FLASH_RECLAIM_FAILED) {
        wr->retry_at = flash_writer_turn(wr) + RETRY;
        atomic_store(&wr->node->flash->makes_room, false);
    }
    return true;
}

usec_t
flash_writer_step(struct flash_writer *wr, uint64_t *ret_wake)
{
    struct flash *f = wr->node->flash;
    usec_t now = flash_writer_turn(wr), due = wr->retry_at - now;
    enum budget budget = budget_refill(wr, now);

    atomic_store(&f->is_asked, false);
    atomic_store(&f->is_rationed, budget != BUDGET_AMPLE);
    if (now - wr->tidied_at >= IDLE) {
        wr->tidied_at = now;
        wr->block.target = block_target(wr->node);
        flash_block_shrink(&wr->block);
        flash_regions_free_empty(&wr->regions);
    }
    if (due <= 0) {
        /* The spill comes last, because its end wakes the workers. */
        bool reclaims = regions_free(wr, budget);

        now = flash_writer_turn(wr);
        due = wr->retry_at > now ? wr->retry_at - now : room_make(wr, budget, now);
        if (due == IDLE && wr->retry_at <= now && budget == BUDGET_AMPLE) {
            due = idle_values_move(wr, now);
        }
        due = reclaims && wr->retry_at <= now ? 0 : due;
    }
    flash_health_probe(&wr->probe, &wr->block, flash_writer_turn(wr));
    *ret_wake = atomic_exchange(&f->waiting, 0);
    return due;
}
