/*
 * host_life.c - starts and ends the process of a simulated node, and keeps its files.
 */
#include "sim_host.h"
#include "base/hash.h"
#include "cluster/swim.h"
#include "cluster/view.h"
#include "gateway/gateway.h"
#include "host_flash.h"
#include "membership/membership.h"
#include "old_release.h"
#include "node/core/claim_wait.h"
#include "node/core/reply_writer.h"
#include "node/node_setup.h"
#include "node/peer/link.h"
#include "node/peer/peers.h"
#include "node/session/session.h"
#include "node/session/worker_turn.h"
#include "sim_conn.h"
#include "store/store.h"
#include "store/store_admin.h"
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DISK_EVERY (USEC_PER_SEC / 2) /* a crash loses the changes since the last snapshot */
#define UPKEEP_EVERY  (1 * USEC_PER_SEC)
#define TICK_BUDGET 1000u /* items, buckets */

void
host_on_upkeep(void *arg)
{
    struct host *h = arg;
    const struct view *v = atomic_load(&h->node->view);
    usec_t next = 1 + (usec_t)rng_below(&h->rng, UPKEEP_EVERY);

    if (h->stopped == 0) {
        store_turn(h->upkeep_ctx, host_now(h));
        (void)store_tick(h->upkeep_ctx, 1000);
        if (h->compresses) {
            (void)store_compress(h->upkeep_ctx, TICK_BUDGET);
            next = next / 5 + 1;
        }
        if (h->has_disk && h->world->now >= h->disk_next) {
            h->disk_next = h->world->now + (h->disk_every != 0 ? h->disk_every : DISK_EVERY);
            disk_write(&h->disk, h->upkeep_ctx, host_now(h));
            h->ops->saved(h->ops->arg, h);
        }
        if (v) {
            atomic_store(&h->node->maintenance_seen, v->number);
            if (ownership_cleanup(h->node, v, h->upkeep_ctx, &h->strays, TICK_BUDGET)) {
                next = 100;
            }
            if (h->control) {
                loop_hurry(&h->loop[0]);
            }
        }
        host_drop_views(h);
    }
    timer_set(h->world, &h->maintenance, h->world->now + next);
}

void
host_on_left(void *arg)
{
    struct host *h = arg;

    sim_trace(h->world, "node %u: has left", h->index);
    h->disk_is_whole = h->has_disk;
    h->has_left = true;
    host_crash(h, false);
    h->disk_is_whole = false;
}

void
host_on_votes_synced(void *arg)
{
    struct host *h = arg;

    atomic_store(&h->node->votes_saved, disk_votes_sync(&h->disk));
    loop_hurry(&h->loop[0]);
}

static void
host_set(struct host *h, const char *name, const char *value)
{
    struct err_detail d = { "" };

    if (settings_set(&h->settings, name, value, &d) != ERR_OK) {
        sim_fail(h->world, "setting %s: %s", name, d.text);
    }
}

static void
host_settings(struct host *h)
{
    char name[64];

    settings_defaults(&h->settings);
    for (const char *const *o = h->options; o && *o; o++) {
        const char *value = strchr(*o, '=');

        assert(value && value - *o < (long)sizeof name);
        memcpy(name, *o, (size_t)(value - *o));
        name[value - *o] = '\0';
        host_set(h, name, value + 1);
    }
    sim_need(h->pools == NULL || !settings_set_pools(&h->settings, h->pools, NULL));
    host_name(h->index, name);
    host_set(h, "node_id", name);
    snprintf(name, sizeof name, "%u", h->worker_count);
    host_set(h, "threads", name);
    snprintf(name, sizeof name, "%u", h->weight);
    host_set(h, "weight", name);
}

static void
host_node_free(struct host *h)
{
    host_flash_stop(h);
    node_free(h->node);
    h->node = NULL;
    host_flash_close(h);
}

static void
host_node_new(struct host *h)
{
    static const struct process_info facts = { .event_library = "none" };
    struct err_detail d = { "" };

    while ((h->node = node_new(&h->settings, &facts, host_now(h), &d)) != NULL) {
        if (host_flash_open(h)) {
            return;
        }
        host_node_free(h);
    }
    sim_fail(h->world, "node %u: %s", h->index, d.text);
}

void
host_start(struct host *h)
{
    assert(!h->running);
    h->runs++;
    h->offset = (usec_t)rng_below(&h->rng, 2 * (uint64_t)h->offset_max + 1) - h->offset_max;
    h->offset += h->offset_base;
    h->running = true;
    h->leaving = h->has_left = false;
    h->able_at = h->up_at = h->started_at = h->world->now;
    h->view_number = 0;
    h->work = (struct membership_progress){ 0 };
    h->is_up = h->has_served = false;
    h->strays = (struct ownership_cursor){ 0 };
    h->ring_digest = 0;
    host_settings(h);
    host_node_new(h);
    for (unsigned i = 0; i < h->worker_count; i++) {
        h->loop[1 + i].worker = node_add_worker(h->node);
        sim_need(h->loop[1 + i].worker);
        worker_turn(h->loop[1 + i].worker, host_now(h));
    }
    h->upkeep_ctx = store_ctx_new(h->node->store, &h->node->maintenance);
    sim_need(h->upkeep_ctx);
    store_turn(h->upkeep_ctx, host_now(h));
    if (h->flash) {
        h->ops->loaded(h->ops->arg, h);
    }
    disk_read(&h->disk, h->upkeep_ctx);
    store_date_loaded(h->upkeep_ctx);
    h->ops->started(h->ops->arg, h);
    timer_set(h->world, &h->maintenance, h->world->now + UPKEEP_EVERY);
    if (h->weight == 0) {
        sim_gateway_start(h);
        return;
    }
    h->paths->site[h->index].powered = true;
    h->paths->site[h->index].listening = true;
    sim_trace(h->world, "node %u: starts", h->index);
    if (h->fixed > 0) {
        host_fix_view(h);
    } else if (h->settings.cluster.join[0] || h->settings.cluster.cluster) {
        host_start_control(h);
    }
}

static void
host_drop_conns(struct host *h, bool silent)
{
    while (h->conns) {
        if (silent) {
            tcp_mute(h->conns->tcp);
        }
        conn_free(h->conns, true);
    }
}

void
host_crash(struct host *h, bool silent)
{
    struct view *view;

    if (!h->running) {
        return;
    }
    sim_trace(h->world, "%s %u: ends%s", h->gateway ? "gateway at" : "node", h->index,
              silent ? " without power" : "");
    if (h->disk_is_whole) {
        disk_write(&h->disk, h->upkeep_ctx, host_now(h));
        h->ops->saved(h->ops->arg, h);
        sim_need(!h->control || h->disk.facts.len == 0 ||
                 membership_write_clean_stop(h->control, &h->disk.facts));
    }
    host_flash_end(h, h->has_left ? HOST_STOPS : silent ? HOST_LOSES_POWER : HOST_IS_KILLED);
    h->ops->end(h->ops->arg, h, h->has_left);
    h->running = false;
    if (!h->gateway) {
        h->paths->site[h->index].listening = false;
        h->paths->site[h->index].powered = !silent;
    }
    host_drop_conns(h, silent);
    for (unsigned i = 0; i < 1 + HOST_WORKERS_MAX; i++) {
        timer_stop(h->world, &h->loop[i].turn);
        timer_stop(h->world, &h->loop[i].wake);
        h->loop[i].worker = NULL;
    }
    timer_stop(h->world, &h->maintenance);
    timer_stop(h->world, &h->leave);
    timer_stop(h->world, &h->votes_synced);
    host_drop_packets(h);
    membership_free(h->control);
    h->control = NULL;
    gateway_free(h->gateway);
    h->gateway = NULL;
    view = atomic_load(&h->node->view);
    store_ctx_free(h->upkeep_ctx);
    host_node_free(h);
    view_free(view);
    host_free_views(h);
}

void
host_fini(struct host *h)
{
    host_crash(h, false);
    disk_fini(&h->disk);
    host_flash_free(h);
}

/* A sync takes up to 5 ms. Now and then the disk is busy, and rarely it hangs. */
static usec_t
host_sync_time(struct host *h)
{
    uint64_t kind = h->disk_is_busy ? rng_below(&h->rng, 100) : UINT64_MAX;
    uint64_t msec = kind == 0 ? 4000 : kind < 10 ? 200 : 5;

    return 1 + (usec_t)rng_below(&h->rng, msec * USEC_PER_MSEC);
}

void
host_save_votes(struct host *h, struct slice votes, uint64_t number)
{
    disk_votes_begin(&h->disk, votes, number);
    timer_hasten(h->world, &h->votes_synced, h->world->now + host_sync_time(h));
}

void
host_save_ring(struct host *h, struct slice ring)
{
    h->disk.facts.len = 0;
    sim_need(!h->has_disk || buf_add(&h->disk.facts, ring.ptr, ring.len));
    host_flash_note_ring(h);
}

struct last_run_files
host_last_run(struct host *h)
{
    const struct disk *d = &h->disk;

    return (struct last_run_files){
        .disk = { .until = d->until,
                  .ring = slice_of(d->facts.ptr, d->until > 0 ? d->facts.len : 0) },
        .flash = host_flash_last_run(h),
        .votes = slice_of(d->votes.ptr, d->votes.len),
    };
}
