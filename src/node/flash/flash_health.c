#include "node/flash/flash_health.h"
#include "node/core/node.h"
#include "node/core/worker.h"
#include "node/flash/flash.h"
#include "node/flash/flash_loss.h"
#include "store/store_flash.h"

#define PROBE_EVERY  USEC_PER_SEC
#define SLOW_LATENCY (100 * USEC_PER_MSEC)
#define SLOW_TIME    (6 * USEC_PER_SEC) /* score at which the device counts as slow */
#define STEP_MAX     (3 * USEC_PER_SEC) /* most that one probe adds to the score */
/* A quick probe lowers the score by its time divided by this, or times this on a slow device. */
#define SCORE_FALL   2
/* A device is busy from so many reads a second, or so many bytes a second. */
#define BUSY_READS   1000
#define BUSY_BYTES   (32 << 20)
#define ERROR_LASTS  (3 * USEC_PER_SEC)
/* An I/O hangs if it is HANG_SEEN old, and then lasts for HANG_TIME more. The two steps keep a
 * pause of the process from counting as a hang. */
#define HANG_SEEN    USEC_PER_SEC
#define HANG_TIME    (3 * USEC_PER_SEC)

/* -- the probe --------------------------------------------------------------------------------- */

static bool
error_is_recent(const struct flash *f, enum flash_trouble what, usec_t now)
{
    usec_t at = atomic_load(&f->trouble_at[what]);

    return at != 0 && at > now - ERROR_LASTS;
}

/* Returns false if the region has values, and its first directory is unreadable or damaged. */
static bool
region_is_intact(struct flash_probe *p, struct flash_regions *g, uint32_t region)
{
    struct store_region_use use = store_region_use(g->node->store, region);

    flash_walk_begin(&p->walk, region);
    return use.values == 0 || use.has_failed || flash_walk_next(&p->walk, g) ||
           p->walk.room == NULL;
}

/* Damage is seldom confined to one region, and one resync is to mend all of it. */
static void
regions_check(struct flash_probe *p, struct flash_regions *g, uint32_t sample, usec_t now)
{
    struct flash *f = g->node->flash;

    if (region_is_intact(p, g, sample)) {
        return;
    }
    for (uint32_t i = 0; i < g->map->shape.regions; i++) {
        if (!error_is_recent(f, FLASH_READ_FAILS, now) && !region_is_intact(p, g, i)) {
            store_region_fail(g->node->store, i, true);
            flash_note_trouble(f, FLASH_IS_DAMAGED, 0, now);
        }
    }
}

/* True if the device has done much since the last call.  The probe would then only add to that. */
static bool
device_is_busy(struct flash_probe *p, const struct node *n, usec_t elapsed)
{
    int64_t reads = 0, bytes = metric_get(&n->flash_metrics, M_FLASH_BYTES_WRITTEN);

    for (unsigned i = 0; i < n->worker_count; i++) {
        reads += metric_get(&n->workers[i]->metrics, M_FLASH_OBJECTS_READ);
        bytes += metric_get(&n->workers[i]->metrics, M_FLASH_BYTES_READ);
    }
    double seconds = (double)elapsed / USEC_PER_SEC;
    bool is_busy = (double)(reads - p->reads) >= BUSY_READS * seconds ||
                   (double)(bytes - p->bytes) >= BUSY_BYTES * seconds;

    p->reads = reads;
    p->bytes = bytes;
    return is_busy;
}

/* Reads from a random place that has been written, if there is one.  Returns its region. */
static uint32_t
device_read(struct flash_probe *p, struct flash_block *b, usec_t now)
{
    struct flash_regions *g = b->regions;
    uint32_t regions = g->map->shape.regions, region = (uint32_t)rng_below(&p->rng, regions);
    bool was_well = !error_is_recent(g->node->flash, FLASH_READ_FAILS, now);
    char *room = flash_block_reserve(b, FLASH_ALIGN);

    for (uint32_t i = 0; i < regions && g->region[region].filled == 0; i++) {
        region = (region + 1) % regions;
    }
    uint64_t pages = g->region[region].filled / FLASH_ALIGN;
    uint64_t offset = region * g->map->shape.region_bytes +
                      (pages > 0 ? rng_below(&p->rng, pages) : 0) * FLASH_ALIGN;

    /* Further errors are those of the whole device, and say nothing about their regions. */
    if (room != NULL && !flash_regions_read(g, room, FLASH_ALIGN, offset) && was_well &&
        pages > 0 && atomic_load(&g->node->flash->is_replicated)) {
        store_region_fail(g->node->store, region, true);
    }
    return region;
}

void
flash_health_probe(struct flash_probe *p, struct flash_block *b, usec_t now)
{
    const struct flash_device *device = &b->regions->device;
    struct node *n = b->regions->node;
    usec_t elapsed = now - p->ended_at;

    if (atomic_load(&n->view) == NULL ||
        elapsed < (atomic_load(&n->flash->waiting) != 0 ? 2 : 1) * PROBE_EVERY) {
        return;
    }
    if (p->ended_at == 0) {
        rng_init(&p->rng, (uint64_t)now);
    }
    bool is_busy = device_is_busy(p, n, elapsed);
    uint32_t region = is_busy ? FLASH_NO_REGION : device_read(p, b, now);
    usec_t took = device->now(device->arg) - now;
    /* Writers have waited long since the last probe; see flash_admit_poll(). */
    usec_t grace_at = atomic_load(&n->flash->grace_at);
    bool is_slow = took >= SLOW_LATENCY || (!is_busy && grace_at != p->grace_at);

    p->grace_at = grace_at;
    if (!is_busy && !is_slow && atomic_load(&n->flash->is_replicated) &&
        !error_is_recent(n->flash, FLASH_READ_FAILS, now)) {
        regions_check(p, b->regions, region, now);
    }
    /* A demoted node may have nothing to write, and would never learn that it can again. */
    if (atomic_load(&n->flash->trouble_at[FLASH_WRITE_FAILS]) == INT64_MAX) {
        flash_block_write_empty(b);
    }
    usec_t step = elapsed + took < STEP_MAX ? elapsed + took : STEP_MAX;

    p->score += is_slow                           ? step
                : atomic_load(&n->flash->is_slow) ? -step * SCORE_FALL
                                                  : -step / SCORE_FALL;
    p->score = p->score < 0 ? 0 : p->score < SLOW_TIME ? p->score : SLOW_TIME;
    if (p->score == 0 || p->score == SLOW_TIME) {
        atomic_store(&n->flash->is_slow, p->score != 0);
    }
    p->ended_at = device->now(device->arg);
}

/* -- the state --------------------------------------------------------------------------------- */

static bool
device_hangs(const struct worker *w)
{
    struct flash *f = w->node->flash;
    usec_t busy = atomic_load(&f->busy_since);

    if (busy == 0 || w->now - busy < HANG_SEEN) {
        return false;
    }
    if (f->hang_of != busy) {
        f->hang_of = busy;
        f->hang_seen_at = w->now;
    }
    return w->now - f->hang_seen_at >= HANG_TIME;
}

void
flash_health_update(struct worker *w)
{
    struct flash *f = w->node->flash;
    enum cluster_device state = CLUSTER_DEVICE_OK;

    if (w->now < atomic_load(&f->stalled_until) || error_is_recent(f, FLASH_READ_FAILS, w->now) ||
        error_is_recent(f, FLASH_WRITE_FAILS, w->now) || (w->index == 0 && device_hangs(w))) {
        state = CLUSTER_DEVICE_FAILS;
    } else if (store_has_unreadable(w->node->store)) {
        state = CLUSTER_DEVICE_DAMAGED;
    } else if (atomic_load(&f->is_slow)) {
        state = CLUSTER_DEVICE_SLOW;
        flash_note_trouble(f, FLASH_READ_IS_SLOW, 0, w->now);
    }
    if (w->index != 0 && (int)state <= atomic_load(&w->node->slow.device)) {
        return;
    }
    atomic_store(&w->node->slow.device, (int)state);
    if ((state == CLUSTER_DEVICE_OK) != (atomic_load(&f->unwell_since) == 0)) {
        atomic_store(&f->unwell_since, state == CLUSTER_DEVICE_OK ? 0 : w->now);
    }
    if (w->index == 0) {
        atomic_store(&f->is_replicated, flash_loss_has_replicas(w->view));
    }
}

void
flash_health_note_stall(struct worker *w)
{
    atomic_store(&w->node->flash->stalled_until, w->now + ERROR_LASTS);
    flash_health_update(w);
}
