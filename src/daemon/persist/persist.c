#include "daemon/persist/persist.h"
#include "base/log.h"
#include "daemon/os/file_watch.h"
#include "daemon/os/thread_team.h"
#include "daemon/persist/dir_repair.h"
#include "daemon/persist/own_id.h"
#include "daemon/persist/persist_quarantine.h"
#include "daemon/persist/recovery.h"
#include "daemon/persist/ring_file.h"
#include "daemon/persist/snapshot_thread.h"
#include "daemon/persist/vote_file.h"
#include "daemon/persist/wal_thread.h"
#include "daemon/persist/wal_writer.h"
#include "disk/file_list.h"
#include "membership/last_run.h"
#include "node/core/node.h"
#include "node/wal/wal_buffer.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define OTHER_CTXS 8 /* for the threads of flash and the disk */

struct persist {
    struct persist_config config;
    struct vfs              *vfs;
    struct datadir           dir;
    struct recovery         *recovery;
    struct recovery_scan_sum sum; /* summary of the recovered data */
    struct ring_file        *ring;
    struct dir_repair        repair;
    struct buf               last_ring; /* of the last run */
    struct vote_file        *votes;     /* NULL: standalone */
    struct wal_thread       *writer;
    struct snapshot_thread  *snapshots;
    struct thread_team      *team;      /* compresses for those two; may be NULL */
    pthread_mutex_t          team_lock;
};

static void
persist_free(struct persist *p)
{
    if (p->team != NULL) {
        thread_team_stop(p->team);
        pthread_mutex_destroy(&p->team_lock);
    }
    ring_file_free(p->ring);
    buf_free(&p->last_ring);
    vfs_close(p->vfs);
    free(p);
}

void
persist_make_dir(const struct settings *s, uid_t uid, gid_t gid)
{
    const char *path = s->disk.data_dir;

    if (path[0] != '\0' && mkdir(path, 0700) == 0 && chown(path, uid, gid) != 0) {
        log_line(LOG_LEVEL_WARNING, "disk: cannot change the owner of %s to user %u: %s",
                 path, (unsigned)uid,
                 strerror(errno));
    }
}

static void
last_ring_read(struct persist *p)
{
    struct err_detail d = { "" };

    if (datadir_read_state(&p->dir, DATADIR_RING, &p->last_ring, &d)) {
        p->last_ring.len = 0;
        log_line(LOG_LEVEL_WARNING, "disk: %s; the node starts without its last ring", d.text);
    }
}

/* Warns if the snapshots and the log of a full cache may not fit on the disk. */
static void
room_warn(struct datadir *dir, const struct settings *s)
{
    unsigned long long needed_mib = 4ULL * (s->store.memory_limit >> 20) + 200, room_mib;
    int64_t aside, own = datadir_bytes(dir, &aside);
    struct statvfs st;

    if (!settings_holds_keys(s) || own < 0 || statvfs(dir->vfs->path, &st) != 0 ||
        st.f_blocks == 0) {
        return;
    }
    room_mib = ((uint64_t)st.f_bavail * st.f_frsize + (uint64_t)own) >> 20;
    if (room_mib < needed_mib / 10 * 9) { /* a volume of that size loses some to its file system */
        log_line(LOG_LEVEL_WARNING,
                 "disk: %s has room for %llu MiB, but a full cache may need %llu MiB; add space or "
                 "lower memory_limit", dir->vfs->path, room_mib, needed_mib);
    }
}

static err_t
dir_open(struct persist *p, const char *path, struct err_detail *d)
{
    const struct persist_config *c = &p->config;
    struct persist_quarantine_owner owner = { c->id, c->name, c->own ? c->own->former : 0 };
    err_t e = vfs_open(path, true, &p->vfs, d);

    e = e ? e : persist_quarantine_open(p->vfs, c->node->settings, owner, &p->dir, d);
    if (!e && c->own != NULL) {
        c->own->dir = &p->dir;
        own_id_save(c->own);
    }
    return e;
}

err_t
persist_open(const struct persist_config *config, struct persist **ret, struct err_detail *d)
{
    const struct settings *s = config->node->settings;
    struct wal_buffer_config wal = {
        .store = config->node->store,
        .queues = (unsigned)s->net.threads + 1,
    };
    char path[PATH_MAX];
    struct persist *p;
    err_t e;

    *ret = NULL;
    if (s->disk.data_dir[0] == '\0' || settings_is_gateway(s)) {
        return ERR_OK;
    }
    p = calloc(1, sizeof *p);
    if (p == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for the data directory");
    }
    p->config = *config;
    file_place_complete(s->disk.data_dir, path);
    e = dir_open(p, path, d);
    if (!e) {
        room_warn(&p->dir, s);
        last_ring_read(p);
        p->ring = ring_file_new(&p->dir);
        p->repair = (struct dir_repair){ .dir = &p->dir, .name = config->name };
        file_place_init(&p->repair.place, path);
        dir_repair_begin(&p->repair);
    }
    if (!e && p->ring == NULL) {
        e = err_set(d, ERR_NOMEM, "out of memory for the data directory");
    }
    if (!e) {
        wal.queue_bytes = wal_buffer_queue_bytes(settings_buffer_total(s) / 2, s->net.threads);
        config->node->wal = wal_buffer_new(&wal);
        e = config->node->wal == NULL ? err_set(d, ERR_NOMEM,
                                                    "out of memory for the write-ahead log")
                                          : ERR_OK;
    }
    if (e) {
        persist_free(p);
        return e;
    }
    *ret = p;
    return ERR_OK;
}

static void
persist_on_news(void *arg)
{
    struct persist *p = arg;

    p->config.changed(p->config.arg);
}

static void
persist_on_votes(void *arg, uint64_t number)
{
    struct persist *p = arg;

    atomic_store_explicit(&p->config.node->votes_saved, number, memory_order_release);
    persist_on_news(p);
}

/* Uses at most one thread per CPU. */
static unsigned
recovery_threads(const struct settings *s)
{
    long cpus = sysconf(_SC_NPROCESSORS_ONLN);
    long most = STORE_CTX_MAX - OTHER_CTXS - s->net.threads; /* each needs a ctx of the store */

    most = most < s->net.threads ? most : s->net.threads;
    return (unsigned)(cpus > 0 && cpus < most ? cpus : most);
}

err_t
persist_recover(struct persist *p, usec_t whole_until, struct err_detail *d)
{
    struct recovery_config config = {
        .node = p->config.node,
        .dir = &p->dir,
        .threads = recovery_threads(p->config.node->settings),
        .in_cluster = p->config.id != 0,
        .whole_until = whole_until,
        .done = persist_on_news,
        .arg = p,
    };

    atomic_store_explicit(&p->config.node->recovering, true, memory_order_relaxed);
    return recovery_start(&config, &p->recovery, d);
}

bool
persist_is_new(const struct persist *p)
{
    struct err_detail d = { "" };
    struct file_list files;

    if (p->last_ring.len > 0 || file_list_read(p->vfs, &files, &d)) {
        return false; /* the recovery reports the error */
    }
    bool is_new = files.count == 0;

    file_list_free(&files);
    return is_new;
}

bool
persist_is_ready(const struct persist *p)
{
    return p->recovery != NULL && recovery_is_done(p->recovery);
}

static void
team_run(void *self, unsigned threads, thread_team_fn *job, void *arg)
{
    struct persist *p = self;

    pthread_mutex_lock(&p->team_lock);
    thread_team_run(p->team, threads, job, arg);
    pthread_mutex_unlock(&p->team_lock);
}

/* Without a team, the writers compress by themselves. */
static void
team_start(struct persist *p)
{
    unsigned count = settings_helper_count(p->config.node->settings);

    count = count < BLOCK_COMPRESS_FRAMES ? count : BLOCK_COMPRESS_FRAMES;
    if (count > 0 && (p->team = thread_team_start("mp-zstd", count)) != NULL) {
        pthread_mutex_init(&p->team_lock, NULL);
        p->dir.team = (struct block_compress_team){ count, team_run, p };
    }
}

static err_t
files_watch(struct persist *p, struct err_detail *d)
{
    const char *path = p->repair.place.path;
    const struct file_watch_row rows[] = {
        { FILE_WATCH_HELD, path, &p->repair.place, .lost = dir_repair_lost, .arg = &p->repair },
        { FILE_WATCH_STATE, path, .check = dir_repair_check, .arg = &p->repair },
        { FILE_WATCH_STATE, path, .check = ring_file_check, .arg = p->ring },
        { FILE_WATCH_STATE, path, .check = vote_file_check, .arg = p->votes },
        { FILE_WATCH_STATE, path, .check = own_id_save, .arg = p->config.own },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        if (rows[i].arg != NULL && !file_watch_add(p->config.files, &rows[i])) {
            return err_set(d, ERR_NOMEM, "cannot start the thread for files");
        }
    }
    return ERR_OK;
}

err_t
persist_serve(struct persist *p, struct worker_threads *workers, struct err_detail *d)
{
    struct wal_thread_config writer = {
        .node = p->config.node, .dir = &p->dir, .ring = p->ring,
        .stop = persist_on_news, .arg = p,
    };
    struct snapshot_thread_config snapshots = { .node = p->config.node, .dir = &p->dir };
    struct vote_file_config votes = { .dir = &p->dir, .saved = persist_on_votes, .arg = p };
    struct buf notes = { 0 };
    err_t e = recovery_end(&p->recovery, &p->sum, &notes, d);

    writer.notes = slice_of(notes.ptr, notes.len);
    if (!e && p->config.id != 0) {
        e = vote_file_open(&votes, &p->votes, d);
    }
    if (!e) {
        team_start(p);
        e = wal_thread_start(&writer, &p->writer, d);
    }
    buf_free(&notes);
    if (e) {
        return e;
    }
    wal_thread_serve(p->writer, workers);
    snapshots.writer = p->writer;
    snapshots.log_bytes = p->sum.log_bytes;
    snapshots.last_bytes = p->sum.bytes - p->sum.log_bytes;
    e = snapshot_thread_start(&snapshots, &p->snapshots, d);
    return e ? e : files_watch(p, d);
}

void
persist_last_run(const struct persist *p, struct last_run_files *files)
{
    if (p == NULL) {
        return;
    }
    files->disk = (struct last_run){
        .until = p->sum.version != 0 ? store_time_of(p->sum.version) : 0,
        .ring = persist_last_ring(p),
        .is_damaged = p->sum.damaged_bytes > 0,
    };
    files->saves_votes = true;
    files->votes = vote_file_last(p->votes);
}

void
persist_watch(struct persist *p, usec_t now)
{
    if (p != NULL && p->writer != NULL) {
        wal_thread_watch(p->writer, now);
    }
}

bool
persist_wants_stop(const struct persist *p)
{
    return p->writer != NULL && wal_writer_wants_stop(wal_thread_writer(p->writer));
}

struct slice
persist_last_ring(const struct persist *p)
{
    return slice_of(p->last_ring.ptr, p->last_ring.len);
}

void
persist_set_ring(struct persist *p, struct slice ring)
{
    if (p != NULL) {
        ring_file_set(p->ring, ring);
        persist_wake(p);
    }
}

void
persist_set_votes(struct persist *p, struct slice votes, uint64_t number)
{
    vote_file_save(p->votes, votes, number);
}

void
persist_wake(struct persist *p)
{
    if (p != NULL && p->writer != NULL) {
        wal_thread_wake(p->writer);
    }
}

void
persist_unserve(struct persist *p, struct slice clean_stop)
{
    if (p != NULL && p->writer != NULL) {
        wal_thread_serve(p->writer, NULL);
        /* Sync first: the process may be killed during the final snapshot. */
        if (wal_thread_sync(p->writer) && wal_writer_is_complete(wal_thread_writer(p->writer)) &&
            clean_stop.len > 0) {
            ring_file_append(p->ring, clean_stop);
        }
    }
}

void
persist_close(struct persist *p, usec_t snapshot_until)
{
    struct err_detail d = { "" };
    struct buf notes = { 0 };

    if (p == NULL) {
        return;
    }
    (void)recovery_end(&p->recovery, &p->sum, &notes, &d); /* if stopped during recovery */
    buf_free(&notes);
    vote_file_close(p->votes);
    snapshot_thread_stop(p->snapshots, persist_wants_stop(p) ? 0 : snapshot_until);
    wal_thread_stop(p->writer);
    persist_free(p);
}

/* -- runs without the flash file --------------------------------------------------------------- */

/* Two names of one empty file; a rename works on a full disk. Older releases ignore them. */
#define FLASH_USED    ".flash-used"
#define FLASH_SKIPPED ".flash-skipped"

bool
persist_has_skipped_flash(struct persist *p)
{
    return p != NULL && vfs_identify(p->vfs, FLASH_SKIPPED).inode != 0;
}

void
persist_note_flash(struct persist *p, bool has_flash)
{
    struct vfs_file *f = NULL;

    if (p == NULL) {
        return;
    }
    struct vfs *v = p->vfs;
    int error = has_flash ? v->ops->rename(v, FLASH_SKIPPED, FLASH_USED)
                          : v->ops->rename(v, FLASH_USED, FLASH_SKIPPED);

    if (error != 0 && has_flash) {
        error = v->ops->open(v, FLASH_USED, VFS_CREATE, &f);
        v->ops->close(f);
    }
    if (error == 0) {
        (void)v->ops->sync_names(v);
    }
}
