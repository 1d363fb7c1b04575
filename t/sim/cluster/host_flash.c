#include "host_flash.h"
#include "coroutine.h"
#include "host_log.h"
#include "node/flash/flash_admit.h"
#include "node/flash/flash_read_impl.h"
#include "node/flash/flash_save.h"
#include "node/peer/peers.h"
#include "node/session/session.h"
#include "sim_conn.h"
#include "store/store_flash.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define LOOK_EVERY    (10 * USEC_PER_MSEC) /* at a device that hangs, or a suspended process */
#define SAVE_TIME     (10 * USEC_PER_SEC)
#define KILLED_ONE_IN 8u /* loads and saves, with host.may_die_twice */

struct host_read {
    struct host_read *next;
    struct loop *loop;
    struct flash_io *io;
    struct timer end;
    bool is_done;
};

static struct live_map *
map_copy(const struct live_map *map)
{
    return memcpy(sim_alloc(live_map_bytes(&map->shape)), map, live_map_bytes(&map->shape));
}

/* -- the flash thread -------------------------------------------------------------------------- */

/* The thread still runs to the end of its step, so that it frees its memory. It changes neither
 * the file nor the map that the next start finds. */
static void
process_end(struct host_flash *f, bool keeps_map)
{
    bool has_loaded = f->state != THREAD_LOADS;

    f->state = THREAD_IS_KILLED;
    f->kept = keeps_map ? map_copy(f->map) : NULL;
    if (has_loaded) {
        f->host->ops->closed(f->host->ops->arg, f->host);
    }
}

static void
thread_pause(struct host_flash *f, usec_t time)
{
    timer_set(f->host->world, &f->resume, f->host->world->now + time);
    coroutine_yield(f->thread);
}

static void
thread_on_resume(void *arg)
{
    struct host_flash *f = arg;

    if (f->host->stopped > 0 || (f->state == THREAD_WORKS && sim_device_hangs(&f->device))) {
        timer_set(f->host->world, &f->resume, f->host->world->now + LOOK_EVERY);
    } else {
        (void)coroutine_resume(f->thread);
    }
}

static void
thread_main(void *arg)
{
    struct host_flash *f = arg;

    while (f->state == THREAD_SLEEPS) {
        uint64_t waiting = 0;

        f->state = THREAD_WORKS;
        f->is_woken = false;
        usec_t sleep = flash_writer_step(f->writer, &waiting);
        if (f->state != THREAD_WORKS) {
            return;
        }
        for (unsigned i = 0; i < f->host->worker_count; i++) {
            if (waiting >> i & 1) {
                loop_hurry(&f->host->loop[1 + i]);
            }
        }
        f->state = THREAD_SLEEPS;
        thread_pause(f, (f->is_woken ? 0 : sleep) + 10 + (usec_t)rng_below(&f->device.rng, 50));
    }
}

static void
thread_join(struct host_flash *f)
{
    if (f->thread) {
        sim_need(!coroutine_resume(f->thread));
        coroutine_free(f->thread);
        f->thread = NULL;
    }
}

void
host_flash_wake(struct host *h)
{
    h->flash->is_woken = true;
    if (h->flash->state == THREAD_SLEEPS) {
        timer_hasten(h->world, &h->flash->resume, h->world->now + 20);
    }
}

bool
host_flash_is_caller(const struct host *h)
{
    return h->flash && h->flash->thread && coroutine_is_running(h->flash->thread);
}

/* Waits for the device. Returns false if the process is killed meanwhile. */
static bool
io_await(struct host_flash *f, size_t bytes)
{
    usec_t latency = sim_device_latency(&f->device, bytes);

    if (f->state == THREAD_WORKS) {
        thread_pause(f, latency);
    } else if (f->io_left > 0 && --f->io_left == 0) {
        process_end(f, true);
    } else if (f->state == THREAD_ENDS) {
        f->lag += latency < USEC_PER_MSEC ? latency : USEC_PER_MSEC;
    }
    return f->state != THREAD_IS_KILLED;
}

static int
device_read(void *arg, char *room, size_t bytes, uint64_t offset)
{
    struct host_flash *f = arg;

    return f->state != THREAD_IS_KILLED && io_await(f, bytes)
               ? sim_device_read(&f->device, room, bytes, offset)
               : EINTR;
}

static void
writes_count(struct host_flash *f, size_t len)
{
    struct sim_clock *world = f->host->world;
    uint64_t quarter = f->device.size / 4, was = f->written / quarter;

    f->written += len;
    if (f->written / quarter != was) {
        f->written_at[f->written / quarter % HOST_FLASH_MARKS] = world->now;
        usec_t oldest = f->written_at[(f->written / quarter + 1) % HOST_FLASH_MARKS];

        world->churned_at = oldest > world->churned_at ? oldest : world->churned_at;
    }
    if (f->device.faults == 0) {
        world->flashed_at = world->now;
    }
}

static int
device_write(void *arg, const char *bytes, size_t len, uint64_t offset)
{
    struct host_flash *f = arg;

    if (f->state == THREAD_IS_KILLED) {
        return EINTR;
    }
    sim_trace(f->host->world, "node %u: writes %zu bytes to flash at %llu", f->host->index, len,
              (unsigned long long)offset);
    writes_count(f, len);
    if (!io_await(f, len)) {
        sim_device_tear(&f->device, bytes, len, offset);
        return EINTR;
    }
    return sim_device_write(&f->device, bytes, len, offset);
}

static usec_t
device_now(void *arg)
{
    const struct host_flash *f = arg;

    return host_now(f->host) + f->lag;
}

/* -- the workers' reads ------------------------------------------------------------------------ */

static void
read_on_end(void *arg)
{
    struct host_read *r = arg;
    struct host *h = r->loop->host;

    if (sim_device_hangs(&h->flash->device)) {
        timer_set(h->world, &r->end, h->world->now + LOOK_EVERY);
        return;
    }
    r->io->error = sim_device_read(&h->flash->device, r->io->room, r->io->bytes, r->io->offset);
    flash_read_check(r->io);
    r->is_done = true;
    loop_hurry(r->loop);
}

void
host_flash_receive(struct loop *l)
{
    if (!l->host->flash) {
        return;
    }
    for (struct host_read **at = &l->host->flash->reads, *r; (r = *at) != NULL;) {
        if (r->loop != l || !r->is_done) {
            at = &r->next;
            continue;
        }
        *at = r->next;
        flash_read_end(l->worker, r->io);
        free(r);
    }
    session_poll(l->worker);
    if (l->host->stalled == 0) {
        conn_push_answered(l);
    }
}

void
host_flash_submit(struct loop *l)
{
    struct host *h = l->host;
    struct worker *w = l->worker;

    if (!h->flash) {
        return;
    }
    for (struct flash_io *io; (io = flash_read_next(w)) != NULL;) {
        struct host_read *r = sim_alloc(sizeof *r);

        *r = (struct host_read){ .next = h->flash->reads, .loop = l, .io = io };
        h->flash->reads = r;
        timer_init(&r->end, read_on_end, r);
        timer_set(h->world, &r->end,
                  h->world->now + sim_device_latency(&h->flash->device, io->bytes));
    }
    if (w->queues.woken.first && h->stalled == 0) {
        loop_hurry(l);
    }
    usec_t reads = flash_read_due(w), writes = flash_admit_due(w);
    if (reads != INT64_MAX || writes != INT64_MAX) {
        loop_wake_at(l, reads < writes ? reads : writes);
    }
    if (flash_admit_take_ask(w)) {
        host_flash_wake(h);
    }
}

const char *
host_flash_leak(struct host *h)
{
    for (unsigned i = 0; h->flash && i < h->worker_count; i++) {
        const struct worker *w = h->node->workers[i];

        if (w->flash->lane[0].bytes + w->flash->lane[1].bytes > 0 || w->flash->busy_count > 0) {
            return "buffers for reads from flash";
        }
        if (w->replyq.pinned_bytes > 0 || (w->peers && w->peers->relays_unread > 0)) {
            return "a pinned value or a relay";
        }
    }
    if (h->flash && host_metric(h, M_FLASH_READS_PENDING) != 0) {
        return "reads from flash";
    }
    return h->flash && atomic_load(&h->flash->map->has_leftovers) != 0 ? "leftovers" : NULL;
}

/* -- the start --------------------------------------------------------------------------------- */

void
host_flash_new(struct host *h, uint64_t file_bytes)
{
    struct host_flash *f = h->flash = sim_alloc(sizeof *f);
    const struct flash_layout *l = &f->header.layout;

    f->host = h;
    sim_need(flash_layout_choose(&file_bytes, 1, 0, &f->header.layout));
    sim_device_init(&f->device, l->regions * l->region_bytes,
                    h->world->seed ^ (h->index + 1) * UINT64_C(0x666c617368));
    timer_init(&f->resume, thread_on_resume, f);
}

void
host_flash_free(struct host *h)
{
    if (h->flash) {
        sim_device_fini(&h->flash->device);
        free(h->flash->kept);
        free(h->flash);
        h->flash = NULL;
    }
}

static bool
load_is_stopping(void *arg)
{
    return ((const struct host_flash *)arg)->state == THREAD_IS_KILLED;
}

/* False if the host has a data directory without a ring. */
static bool
dir_fits(const struct host *h)
{
    return !h->has_disk || h->disk.facts.len > 0 || host_log_has_ring(h);
}

/* Gives the process its map, and marks the file as open. */
static void
run_begin(struct host_flash *f)
{
    struct host *h = f->host;
    struct live_map_shape shape =
        flash_layout_shape(&f->header.layout, h->settings.store.memory_limit);
    struct flash_header last = f->header;
    bool has_past = f->kept != NULL;

    f->header = (struct flash_header){ .layout = last.layout, .owner = FLASH_STANDALONE };
    if (settings_has_cluster(&h->settings)) {
        f->header.owner = h->has_disk ? FLASH_CLUSTER_WITH_DISK : FLASH_CLUSTER;
        f->header.node = h->id;
    }
    f->map = has_past ? f->kept : sim_alloc(live_map_bytes(&shape));
    f->kept = NULL;
    if (!has_past) {
        f->map->shape = shape;
        f->map->next_sequence = (rng_next(&f->device.rng) >> 16) + 1;
    } else if (flash_header_is_foreign(&last, &f->header, dir_fits(h))) {
        f->map->has_leftovers = 1;
    }
    f->closed_at = has_past ? last.closed_at : 0;
    f->load = flash_load_plan(has_past ? &last : NULL, f->header.owner, f->map);
    f->load.is_stopping = load_is_stopping;
    f->load.arg = f;
}

bool
host_flash_open(struct host *h)
{
    struct host_flash *f = h->flash;
    struct flash_device device = { device_read, device_write, device_now, f };

    if (!f) {
        return true;
    }
    f->state = THREAD_LOADS;
    f->lag = 0;
    f->written = 0;
    memset(f->written_at, 0, sizeof f->written_at);
    f->is_pressed = false;
    f->io_left = h->may_die_twice && rng_below(&f->device.rng, KILLED_ONE_IN) == 0
                     ? 1 + (unsigned)rng_below(&f->device.rng, 20)
                     : 0;
    run_begin(f);
    sim_need(flash_attach(h->node, f->map, h->index % 2 ? FLASH_ALIGN : 512, f->load.trust,
                          host_now(h)));
    f->writer = flash_writer_new(h->node, &device);
    sim_need(f->writer != NULL);
    if (f->load.has_past && !flash_load(f->writer, &f->load)) {
        sim_need(f->state == THREAD_IS_KILLED);
        sim_trace(h->world, "node %u: is killed while it loads", h->index);
        f->has_saved = false;
        return false;
    }
    sim_trace(h->world, "node %u: restores %llu values from flash, trust %d, damaged %d", h->index,
              (unsigned long long)f->load.values, (int)f->load.trust, f->load.is_damaged);
    sim_need(f->load.ring.len == 0 || buf_add(&h->ring, f->load.ring.ptr, f->load.ring.len));
    f->io_left = 0;
    f->state = THREAD_SLEEPS;
    f->thread = coroutine_new(thread_main, f);
    host_flash_wake(h);
    return true;
}

struct last_run
host_flash_last_run(const struct host *h)
{
    const struct host_flash *f = h->flash;

    return f ? (struct last_run){ .until = f->closed_at,
                                  .ring = slice_of(f->load.ring.ptr, f->load.ring.len),
                                  .is_damaged = !flash_load_is_whole(&f->load) }
             : (struct last_run){ 0 };
}

/* -- the end ----------------------------------------------------------------------------------- */

/* A slow device uses up the time for the save. */
static void
file_save(struct host_flash *f)
{
    struct host *h = f->host;
    usec_t time = sim_device_is_hit(&f->device, DEVICE_DELAYS)
                      ? (usec_t)rng_below(&f->device.rng, 3 * USEC_PER_MSEC)
                      : SAVE_TIME;

    struct flash_save save = { .until = device_now(f) + time,
                               .ring = slice_of(h->ring.ptr, h->ring.len),
                               .in_cluster = h->control != NULL };

    if (h->may_die_twice && rng_below(&f->device.rng, KILLED_ONE_IN) == 0) {
        f->io_left = 1 + (unsigned)rng_below(&f->device.rng, 10);
    }
    if (!h->has_disk) {
        flash_save(f->writer, &save);
    }
    if (f->state != THREAD_IS_KILLED && !sim_device_is_hit(&f->device, DEVICE_FAILS_WRITES)) {
        f->header.closed_at = host_now(h);
        f->header.saved = save.saved;
        f->has_saved = save.saved.sequence != 0;
    }
    sim_trace(h->world, "node %u: saves %llu values to flash, loses %llu, %s", h->index,
              (unsigned long long)save.written, (unsigned long long)save.lost,
              f->header.closed_at != 0 ? "closes the file" : "leaves the file open");
}

void
host_flash_end(struct host *h, enum host_end how)
{
    struct host_flash *f = h->flash;

    if (!f) {
        return;
    }
    for (struct host_read *r; (r = f->reads) != NULL; free(r)) {
        f->reads = r->next;
        timer_stop(h->world, &r->end);
    }
    timer_stop(h->world, &f->resume);
    f->has_saved = false;
    if (how == HOST_STOPS && !sim_device_hangs(&f->device)) { /* else its deadline kills it */
        f->state = THREAD_ENDS;
        thread_join(f);
        file_save(f);
    }
    if (f->state != THREAD_IS_KILLED) {
        process_end(f, how != HOST_LOSES_POWER);
    }
}

bool
host_flash_will_trust(const struct host *h)
{
    const struct host_flash *f = h->flash;

    return f->kept &&
           flash_load_plan(&f->header, f->header.owner, f->kept).trust == FLASH_TRUST_ALL &&
           !flash_header_is_foreign(&f->header, &f->header, dir_fits(h));
}

void
host_flash_stop(struct host *h)
{
    if (h->flash) {
        thread_join(h->flash);
        flash_writer_free(h->flash->writer);
    }
}

void
host_flash_close(struct host *h)
{
    if (h->flash) {
        free(h->flash->map);
        buf_free(&h->flash->load.ring);
    }
}
