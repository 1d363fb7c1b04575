#include "daemon/flash/flash_thread.h"
#include "base/log.h"
#include "base/panic.h"
#include "daemon/flash/read_pool.h"
#include "daemon/os/file_watch.h"
#include "daemon/os/store_team.h"
#include "daemon/os/systemd.h"
#include "daemon/os/thread.h"
#include "disk/flash_file.h"
#include "node/flash/flash_load.h"
#include "node/flash/flash_save.h"
#include "node/replication/copies/copy_keep.h"
#include "node/stats/watch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TELL_EVERY (2 * USEC_PER_SEC)
#define HELPERS    8u /* that share the work on one block, at most */
#define MIB(bytes) ((unsigned long long)(bytes) >> 20)

static_assert(SETTINGS_FLASH_FILES_MAX == FLASH_FILES_MAX, "a header describes all files");

enum phase { PHASE_LOADS, PHASE_LOAD_FAILED, PHASE_LOADED, PHASE_SERVES };

struct flash_thread {
    struct flash_thread_config config;
    struct flash_file file;
    struct file_place place[FLASH_FILES_MAX];
    struct flash_writer *writer;
    struct read_pool *pool;
    struct store_team *team;
    struct flash_load load;
    usec_t told_at; /* of the load's progress */
    struct thread_worker thread;
    bool runs;
    _Atomic int phase; /* enum phase */
};

/* -- opening ----------------------------------------------------------------------------------- */

static int
device_read(void *arg, char *room, size_t bytes, uint64_t offset)
{
    return flash_file_read(&((struct flash_thread *)arg)->file, room, bytes, offset);
}

static int
device_write(void *arg, const char *bytes, size_t len, uint64_t offset)
{
    return flash_file_write(&((struct flash_thread *)arg)->file, bytes, len, offset);
}

static usec_t
device_now(void *arg)
{
    return node_time(((struct flash_thread *)arg)->config.node, clock_now());
}

static err_t
files_open(struct flash_thread *t, struct err_detail *d)
{
    const struct flash_thread_config *c = &t->config;
    const struct settings *s = c->node->settings;
    const char *runtime = getenv("RUNTIME_DIRECTORY");
    struct settings_flash_file named[SETTINGS_FLASH_FILES_MAX];
    struct flash_file_config config = {
        .files = settings_flash_files(s, named),
        .value_max = SETTINGS_LIVE(s->store.item_size_max),
        .memory_limit = s->store.memory_limit,
        .owner = c->id == 0        ? FLASH_STANDALONE
                 : c->has_data_dir ? FLASH_CLUSTER_WITH_DISK
                                   : FLASH_CLUSTER,
        .node = c->id,
        .has_last_ring = !c->has_data_dir || c->has_last_ring,
        .is_outdated = c->is_outdated,
        .map_folder = runtime != NULL ? runtime : "",
    };

    for (unsigned i = 0; i < config.files; i++) {
        config.file[i].path = named[i].path;
        config.file[i].bytes = named[i].bytes;
    }
    return flash_file_open(&config, &t->file, d);
}

static void
opening_log(const struct flash_file *f)
{
    const struct flash_layout *l = &f->header.layout;

    log_line(LOG_LEVEL_INFO, "flash: %s has %u regions of %llu KiB", f->path[0], l->regions,
             (unsigned long long)l->region_bytes >> 10);
    if (f->past == FLASH_FILE_DISCARDED) {
        log_line(LOG_LEVEL_WARNING, "flash: %s starts empty because %s", f->path[0], f->why.text);
    }
    if (f->lacking_bytes > 0) {
        log_line(LOG_LEVEL_WARNING,
                 "flash: the disk lacks %llu MiB for the size in flash_path; using %llu MiB",
                 MIB(f->lacking_bytes), MIB(l->regions * l->region_bytes));
    }
    if (!f->is_direct) {
        log_line(LOG_LEVEL_WARNING, "flash: the file system has no direct I/O; the page cache will "
                                    "take memory beyond memory_limit");
    }
    if (f->map.error != 0) {
        log_line(LOG_LEVEL_WARNING,
                 "flash: no shared memory for %s (%llu KiB): %s; values survive only a clean stop",
                 f->map.path, (unsigned long long)f->map.bytes >> 10, strerror(f->map.error));
    }
}

/* Tells what a node cannot know without a data directory. */
static void
limits_log(const struct flash_file *f)
{
    if (f->header.owner == FLASH_CLUSTER) {
        log_line(LOG_LEVEL_WARNING,
                 "flash: without data_dir, the values do not survive a restart of all nodes");
    } else if (f->past >= FLASH_FILE_CLOSED) {
        log_line(LOG_LEVEL_NOTICE,
                 "flash: reusing %s; run flush_all if it is a copy, or if the node has run without "
                 "it",
                 f->path[0]);
    }
}

/* Also logs the load's progress, and extends the service manager's start timeout. */
static bool
thread_is_stopping(void *arg)
{
    struct flash_thread *t = arg;
    unsigned long long values = t->load.values;
    char text[128];

    if (clock_now() - t->told_at >= TELL_EVERY) {
        t->told_at = clock_now();
        log_line(LOG_LEVEL_NOTICE, "flash: %llu values restored so far", values);
        snprintf(text, sizeof text, "EXTEND_TIMEOUT_USEC=30000000\nSTATUS=%llu values restored",
                 values);
        systemd_notify(text);
    }
    return atomic_load(&t->thread.stop);
}

err_t
flash_thread_open(const struct flash_thread_config *config, struct flash_thread **ret,
                  struct err_detail *d)
{
    struct node *n = config->node;
    struct flash_thread *t;

    *ret = NULL;
    if (!settings_has_flash(n->settings)) {
        return ERR_OK;
    }
    *ret = t = calloc(1, sizeof *t);
    if (t == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for the flash file");
    }
    t->config = *config;
    err_t e = files_open(t, d);
    if (e) {
        return e;
    }
    for (unsigned i = 0; i < t->file.files; i++) {
        file_place_init(&t->place[i], t->file.path[i]);
    }
    opening_log(&t->file);
    if (!config->has_data_dir) {
        limits_log(&t->file);
    }
    t->load = flash_load_plan(t->file.past >= FLASH_FILE_CLOSED ? &t->file.last : NULL,
                              t->file.header.owner, t->file.map.map);
    t->load.is_stopping = thread_is_stopping;
    t->load.arg = t;
    t->told_at = clock_now();
    t->phase = t->load.has_past ? PHASE_LOADS : PHASE_LOADED;
    struct flash_device device = { device_read, device_write, device_now, t };
    /* Under RLIMIT_AS, the store has left no room for further stacks. */
    bool grows =
        !n->settings->chosen[SETTING_flash_threads] && n->settings->machine.addressable == 0;
    if (!flash_attach(n, t->file.map.map, t->file.read_align, t->load.trust, device_now(t)) ||
        (t->writer = flash_writer_new(n, &device)) == NULL ||
        (t->pool = read_pool_new(&t->file, (size_t)n->settings->flash.flash_threads, grows)) ==
            NULL) {
        return err_set(d, ERR_NOMEM, "out of memory or threads for the flash file");
    }
    return ERR_OK;
}

struct read_pool *
flash_thread_pool(struct flash_thread *t)
{
    return t != NULL ? t->pool : NULL;
}

/* -- the thread -------------------------------------------------------------------------------- */

/* Passes the evictions of the writer or a helper on to watchers. */
static void
events_publish(void *arg, struct store_ctx *ctx)
{
    struct node *n = ((struct flash_thread *)arg)->config.node;

    if (watches_streams(n->watches) != 0) {
        struct watch_from from = { n->watches, &n->flash_metrics, device_now(arg) };

        watch_store_events(&from, ctx, copy_keep_is_primary, n);
    }
}

/* Replaces the writer's helpers. If they cannot be started, it works alone. */
static void
team_set(struct flash_thread *t, const char *name, unsigned count)
{
    struct node *n = t->config.node;

    store_team_stop(t->team);
    t->team = store_team_start(&(struct store_team_config){ .name = name,
                                                            .count = count,
                                                            .store = n->store,
                                                            .metrics = &n->flash_metrics,
                                                            .collect = events_publish,
                                                            .arg = t });
    store_set_helpers(t->writer->ctx, store_team_helpers(t->team));
}

static void
values_load(struct flash_thread *t)
{
    const struct flash_load *load = &t->load;

    team_set(t, "mp-load", (unsigned)t->config.node->settings->net.threads);
    bool is_done = flash_load(t->writer, &t->load);

    team_set(t, NULL, 0);
    if (is_done) {
        log_line(LOG_LEVEL_INFO, "flash: %llu values restored in %lld ms after %s%s",
                 (unsigned long long)load->values,
                 (long long)(metric_get(&t->config.node->flash_metrics, M_FLASH_LOAD_USEC) /
                             USEC_PER_MSEC),
                 t->file.past == FLASH_FILE_CLOSED ? "a clean stop" : "a crash",
                 load->trust == FLASH_TRUST_ALL ? ""
                                                : "; only those stay that other nodes confirm");
    }
    if (is_done && load->is_damaged) {
        log_line(LOG_LEVEL_WARNING, "flash: %s is damaged; some values were not restored",
                 t->file.path[0]);
    }
    atomic_store(&t->phase, is_done ? PHASE_LOADED : PHASE_LOAD_FAILED);
    t->config.loaded(t->config.arg);
}

static void *
thread_main(void *arg)
{
    struct flash_thread *t = arg;

    thread_begin("mp-flash");
    if (atomic_load(&t->phase) == PHASE_LOADS) {
        values_load(t);
    }
    while (!t->thread.stop) {
        usec_t sleep = USEC_PER_SEC;
        uint64_t waiting = 0;

        if (atomic_load(&t->phase) == PHASE_SERVES) {
            sleep = flash_writer_step(t->writer, &waiting);
            events_publish(t, t->writer->ctx);
            t->config.wake(t->config.arg, waiting | watches_take_ready(t->config.node->watches));
        }
        thread_worker_sleep(&t->thread, sleep);
    }
    panic_thread_stop();
    return NULL;
}

err_t
flash_thread_start(struct flash_thread *t, struct err_detail *d)
{
    if (t == NULL) {
        return ERR_OK;
    }
    for (const struct file_place *p = t->place; p < t->place + t->file.files; p++) {
        struct file_watch_row row = { .kind = FILE_WATCH_HELD, .path = p->path, .place = p };

        if (!file_watch_add(t->config.files, &row)) {
            return err_set(d, ERR_NOMEM, "cannot start the thread for files");
        }
    }
    t->runs = thread_worker_start(&t->thread, thread_main, t);
    return t->runs ? ERR_OK : err_set(d, ERR_NOMEM, "cannot start the flash thread");
}

bool
flash_thread_is_loading(const struct flash_thread *t)
{
    return t != NULL && atomic_load(&t->phase) == PHASE_LOADS;
}

bool
flash_thread_has_failed(const struct flash_thread *t)
{
    return t != NULL && atomic_load(&t->phase) == PHASE_LOAD_FAILED;
}

struct last_run
flash_thread_last_run(const struct flash_thread *t)
{
    if (t == NULL) {
        return (struct last_run){ 0 };
    }
    return (struct last_run){
        .is_damaged = !flash_load_is_whole(&t->load),
        .until = t->file.last.closed_at,
        .ring = slice_of(t->load.ring.ptr, t->load.ring.len),
    };
}

void
flash_thread_serve(struct flash_thread *t)
{
    if (t != NULL) {
        unsigned count = settings_helper_count(t->config.node->settings);

        team_set(t, "mp-spill", count < HELPERS ? count : HELPERS);
        atomic_store(&t->phase, PHASE_SERVES);
        flash_thread_wake(t);
    }
}

void
flash_thread_wake(struct flash_thread *t)
{
    if (t != NULL && t->runs) {
        thread_worker_wake(&t->thread);
    }
}

/* -- closing ----------------------------------------------------------------------------------- */

void
flash_thread_stop(struct flash_thread *t)
{
    if (t == NULL) {
        return;
    }
    if (t->runs) {
        thread_worker_stop(&t->thread);
        t->runs = false;
    }
    read_pool_free(t->pool);
    t->pool = NULL;
}

/* The data directory has what is in memory. */
static struct flash_saved
memory_save(struct flash_thread *t, struct slice ring, usec_t time)
{
    usec_t began = clock_now();
    struct flash_save save = { .until = device_now(t) + time,
                               .ring = ring,
                               .in_cluster = t->config.id != 0 };

    if (!t->config.has_data_dir) {
        flash_save(t->writer, &save);
        log_line(LOG_LEVEL_INFO, "flash: %llu values saved from memory in %lld ms, %llu not saved",
                 (unsigned long long)save.written,
                 (long long)((clock_now() - began) / USEC_PER_MSEC), (unsigned long long)save.lost);
    }
    return save.saved;
}

void
flash_thread_save(struct flash_thread *t, struct slice ring, usec_t time)
{
    if (t == NULL) {
        return;
    }
    flash_thread_stop(t);
    int error = t->writer == NULL ? 0
                : atomic_load(&t->phase) >= PHASE_LOADED
                    ? flash_file_save(&t->file, memory_save(t, ring, time), clock_wall())
                    : flash_file_leave(&t->file);
    if (error != 0) {
        log_line(LOG_LEVEL_ERROR,
                 "flash: cannot close %s: %s; its values will not survive a reboot",
                 t->file.path[0], strerror(error));
    }
    store_team_stop(t->team);
    t->team = NULL;
    flash_writer_free(t->writer);
    t->writer = NULL;
}

void
flash_thread_free(struct flash_thread *t)
{
    if (t != NULL) {
        flash_file_close(&t->file);
        buf_free(&t->load.ring);
        free(t);
    }
}
