#include "node/flash/flash_health.h"
#include "node/core/node.h"
#include "node/core/worker.h"
#include "node/flash/flash.h"
#include "node/flash/flash_loss.h"
#include "store/store_flash.h"

#define PROBE_EVERY USEC_PER_SEC
#define ERROR_LASTS (3 * USEC_PER_SEC)
/* An I/O hangs if it is HANG_SEEN old, and then lasts for HANG_TIME more. The two steps keep a
 * pause of the process from counting as a hang. */
#define HANG_SEEN   USEC_PER_SEC
#define HANG_TIME   (3 * USEC_PER_SEC)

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
    struct flash_latency *latency = &b->regions->latency;
    struct node *n = b->regions->node;
    usec_t elapsed = now - p->ended_at;

    if (atomic_load(&n->view) == NULL ||
        elapsed < (atomic_load(&n->flash->waiting) != 0 ? 2 : 1) * PROBE_EVERY) {
        return;
    }
    if (p->ended_at == 0) {
        rng_init(&p->rng, (uint64_t)now);
    }
    if (flash_latency_is_busy(latency, n, now)) { /* a probe would only add to that */
        flash_latency_note(latency, n, (struct flash_latency_io){ .began = now }, now);
    } else {
        uint32_t region = device_read(p, b, now);

        if (latency->score == 0 && atomic_load(&n->flash->is_replicated) &&
            !error_is_recent(n->flash, FLASH_READ_FAILS, now)) {
            regions_check(p, b->regions, region, now);
        }
    }
    /* A demoted node may have nothing to write, and would never learn that it can again. */
    if (atomic_load(&n->flash->trouble_at[FLASH_WRITE_FAILS]) == INT64_MAX) {
        flash_block_write_empty(b);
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
