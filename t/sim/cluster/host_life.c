/*
 * host_life.c - starts and ends the process of a simulated node, and keeps its files.
 */
#include "cluster/view.h"
#include "gateway/gateway.h"
#include "host_flash.h"
#include "host_log.h"
#include "host_memfile.h"
#include "node/node_setup.h"
#include "node/session/worker_turn.h"
#include "sim_conn.h"
#include "sim_host.h"
#include "store/store.h"
#include "store/store_admin.h"
#include <assert.h>
#include <stdio.h>
#include <string.h>

#define DISK_EVERY   (USEC_PER_SEC / 2) /* a crash loses the changes since the last snapshot */
#define UPKEEP_EVERY (1 * USEC_PER_SEC)
#define TICK_BUDGET  1000u /* items, buckets */

static bool
host_can_dump(const struct host *h)
{
    return h->has_disk && !h->has_log && h->disk_stalled == 0;
}

/* True once after a merge. The daemon then replaces its files, which have forgotten removals. */
static bool
lone_life_has_ended(const struct host *h)
{
    return !store_is_lone(h->node->store, STORE_LONE_FORGETS | STORE_LONE_YIELDS) &&
           store_is_lone(h->node->store, STORE_LONE_LOGGED);
}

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
        if (host_can_dump(h) && (lone_life_has_ended(h) || h->world->now >= h->disk_next)) {
            h->disk_next = h->world->now + (h->disk_every != 0 ? h->disk_every : DISK_EVERY);
            host_disk_write(&h->disk, h->upkeep_ctx, host_now(h));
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
        host_log_maintain(h);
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

    if (h->disk_stalled > 0) {
        return; /* host_stall_disk() repeats it */
    }
    atomic_store(&h->node->votes_saved, host_disk_votes_sync(&h->disk));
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
    if (h->has_log) {
        host_set(h, "data_dir", "disk");
    }
    if (h->has_memfile) {
        host_set(h, "memory_file", "memory");
    }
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
    struct process_info facts = { .event_library = "none" };
    struct err_detail d = { "" };

    host_memfile_open(h, &facts);
    while ((h->node = node_new(&h->settings, &facts, host_now(h), &d)) != NULL) {
        host_memfile_take_up(h);
        host_log_open(h);
        if (host_flash_open(h)) {
            return;
        }
        host_log_end(h, HOST_IS_KILLED, (struct slice){ 0 });
        host_node_free(h);
    }
    sim_fail(h->world, "node %u: %s", h->index, d.text);
}

/* Reads the data directory, once in a run. */
static void
host_load(struct host *h)
{
    if (h->is_loaded) {
        return;
    }
    h->is_loaded = true;
    host_log_recover(h);
    host_disk_read(&h->disk, h->upkeep_ctx);
    store_date_loaded(h->upkeep_ctx);
    h->ops->started(h->ops->arg, h);
}

void
host_start(struct host *h)
{
    assert(!h->running);
    h->awaits_disk = h->has_disk && h->disk_stalled > 0;
    if (h->awaits_disk) {
        return;
    }
    h->runs++;
    h->offset = (usec_t)rng_below(&h->rng, 2 * (uint64_t)h->offset_max + 1) - h->offset_max;
    h->offset += h->offset_base;
    h->running = true;
    h->leaving = h->has_left = false;
    h->able_at = h->up_at = h->started_at = h->world->now;
    h->view_number = 0;
    h->work = (struct membership_progress){ 0 };
    h->is_up = h->has_served = h->is_loaded = false;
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
    if (!h->has_log || h->fixed > 0 || !settings_has_cluster(&h->settings)) {
        host_load(h); /* else the recovery needs membership: see host_last_run() */
    }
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

static void
host_dump_last(struct host *h, struct slice clean_stop)
{
    struct buf *ring = &h->disk.next_facts;

    host_disk_write(&h->disk, h->upkeep_ctx, host_now(h));
    h->ops->saved(h->ops->arg, h);
    sim_need(ring->len == 0 || buf_add(ring, clean_stop.ptr, clean_stop.len));
    host_disk_ring_sync(&h->disk);
}

/* Ends all that other hosts and the next start can see of the process. */
static void
host_end(struct host *h, enum host_end how)
{
    struct buf mark = { 0 };

    if (h->control && (how == HOST_STOPS || h->disk_is_whole)) {
        sim_need(membership_write_clean_stop(h->control, &mark));
    }
    if (h->disk_is_whole && host_can_dump(h)) {
        host_dump_last(h, slice_of(mark.ptr, mark.len));
    }
    sim_need(h->ring.len == 0 || buf_add(&h->ring, mark.ptr, mark.len));
    if (how == HOST_STOPS) { /* as in the daemon, the last snapshot precedes the flash file */
        host_log_end(h, how, slice_of(mark.ptr, mark.len));
    }
    host_flash_end(h, how);
    h->ops->end(h->ops->arg, h, h->has_left);
    h->running = false;
    if (!h->gateway) {
        h->paths->site[h->index].listening = false;
        h->paths->site[h->index].powered = how != HOST_LOSES_POWER;
    }
    host_drop_conns(h, how == HOST_LOSES_POWER);
    host_log_end(h, how, slice_of(mark.ptr, mark.len));
    h->disk.next_facts.len = 0;
    h->disk.votes_number = 0;
    buf_free(&mark);
}

void
host_crash(struct host *h, bool silent)
{
    bool stops = h->has_left && !(h->has_disk && h->disk_stalled > 0);
    enum host_end how = silent ? HOST_LOSES_POWER : stops ? HOST_STOPS : HOST_IS_KILLED;
    struct view *view;

    h->awaits_disk = false;
    if (!h->running) {
        return;
    }
    sim_trace(h->world, "%s %u: ends%s", h->gateway ? "gateway at" : "node", h->index,
              silent ? " without power" : "");
    host_end(h, how);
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
    host_memfile_end(h, how);
    host_node_free(h);
    view_free(view);
    host_free_views(h);
    buf_free(&h->ring);
}

void
host_wipe(struct host *h)
{
    assert(!h->running);
    host_disk_fini(&h->disk);
    host_log_free(h);
    host_memfile_free(h);
}

void
host_fini(struct host *h)
{
    host_crash(h, false);
    host_wipe(h);
    host_flash_free(h);
}

static void
host_sync_votes(struct host *h)
{
    timer_hasten(h->world, &h->votes_synced,
                 h->world->now + host_disk_sync_time(&h->rng, h->disk_is_busy));
}

void
host_stall_disk(struct host *h, bool on)
{
    sim_trace(h->world, "node %u: its data directory %s", h->index, on ? "hangs" : "answers");
    h->disk_stalled = on ? h->disk_stalled + 1 : h->disk_stalled - 1;
    if (h->disk_stalled > 0) {
        return;
    }
    host_log_go_on(h);
    host_disk_ring_sync(&h->disk);
    if (h->running && h->disk.votes_number > atomic_load(&h->node->votes_saved)) {
        host_sync_votes(h);
    }
    if (h->awaits_disk) {
        host_start(h);
    }
}

void
host_save_votes(struct host *h, struct slice votes, uint64_t number)
{
    host_log_save_votes(h, votes, number);
    if (!h->has_log) {
        host_disk_votes_begin(&h->disk, votes, number);
        host_sync_votes(h);
    }
}

void
host_save_ring(struct host *h, struct slice ring)
{
    h->ring.len = 0;
    sim_need(buf_add(&h->ring, ring.ptr, ring.len));
    host_log_save_ring(h, ring);
    if (h->has_disk && !h->has_log) {
        h->disk.next_facts.len = 0;
        sim_need(buf_add(&h->disk.next_facts, ring.ptr, ring.len));
    }
    if (host_can_dump(h)) {
        host_disk_ring_sync(&h->disk);
    }
}

void
host_discard(struct host *h)
{
    if (membership_discards(h->control)) {
        h->ops->discards(h->ops->arg, h);
        h->ring.len = 0;
        host_memfile_discard(h);
        membership_has_discarded(h->control);
    }
}

struct last_run_files
host_last_run(struct host *h)
{
    const struct host_disk *d = &h->disk;
    struct last_run_files files = {
        .disk = { .until = d->until, .ring = slice_of(d->facts.ptr, d->facts.len) },
        .memory = host_memfile_last_run(h),
        .flash = host_flash_last_run(h),
        .saves_votes = h->has_disk,
        .votes = slice_of(d->votes.ptr, d->votes.len),
    };

    host_load(h);
    host_log_last_run(h, &files);
    return files;
}
