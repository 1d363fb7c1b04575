/*
 * persist_mutants.c - injects deliberate persistence bugs that the checks must detect.
 */
#include "base/log.h"
#include "disk/tombstone_index.h"
#include "disk/wal.h"
#include "node/replication/replicate.h"
#include "node/wal/wal_buffer.h"
#include "persist_sim.h"
#include "store/store_replication.h"
#include <stdarg.h>
#include <stdio.h>

struct persist_sim *persist_sim_current;

static const struct {
    const char *word, *text;
} mutants[MUTANTS] = {
    [MUTANT_NOTHING] = { "nothing", "nothing" },
    [MUTANT_UNSYNCED] = { "unsynced", "a sync is skipped occasionally" },
    [MUTANT_NAMELESS] = { "nameless", "the names of new files are not synced" },
    [MUTANT_HASTY] = { "hasty", "replies are sent before the sync" },
    [MUTANT_DEAF] = { "deaf", "a failed block write counts as successful" },
    [MUTANT_STUBBORN] = { "stubborn", "a failed sync is retried and trusted" },
    [MUTANT_UNMARKED] = { "unmarked", "the directory is not marked when the log is incomplete" },
    [MUTANT_UNBURIED] = { "unburied", "recovery ignores deletions" },
    [MUTANT_TIDY] = { "tidy", "the segment before a snapshot is removed too" },
    [MUTANT_EARLY] = { "early", "old files are removed when a snapshot begins" },
    [MUTANT_LATE] = { "late", "a snapshot claims one segment too many" },
    [MUTANT_UNFLUSHED] = { "unflushed", "blocks do not record flush_all" },
    [MUTANT_ABSENT] = { "absent", "evictions and deletes of evicted keys are not logged" },
};

const char *
mutant_word(enum persist_mutant p)
{
    return mutants[p].word;
}

const char *
mutant_text(enum persist_mutant p)
{
    return mutants[p].text;
}

bool
mutant_is_rare(enum persist_mutant p)
{
    return p == MUTANT_TIDY;
}

static bool
is_mutant(enum persist_mutant p)
{
    return persist_sim_current->options.mutant == p;
}

/* -- the disk ---------------------------------------------------------------------------------- */

static struct vfs_ops real, ops;

static int
mutant_sync(struct vfs_file *f)
{
    int error;

    if (is_mutant(MUTANT_UNSYNCED) && persist_sim_pick(persist_sim_current, 4) == 0) {
        return 0;
    }
    error = real.sync(f);
    return error != 0 && is_mutant(MUTANT_STUBBORN) && !persist_sim_current->disk.is_off
               ? real.sync(f)
               : error;
}

static int
mutant_sync_names(struct vfs *v)
{
    return is_mutant(MUTANT_NAMELESS) ? 0 : real.sync_names(v);
}

void
mutant_disk(struct persist_sim *v)
{
    real = *v->disk.vfs.ops;
    ops = real;
    ops.sync = mutant_sync;
    ops.sync_names = mutant_sync_names;
    v->disk.vfs.ops = &ops;
}

struct cleanup {
    struct vfs *vfs;
    uint64_t log, snapshot;
};

static void
cleanup_sweep(void *arg, const char *name, uint64_t bytes)
{
    const struct cleanup *b = arg;
    uint64_t log = datadir_number(FILE_LOG, name), snapshot = datadir_number(FILE_SNAPSHOT, name);

    (void)bytes;
    if ((log > 0 && log < b->log) || (snapshot > 0 && snapshot < b->snapshot)) {
        (void)b->vfs->ops->remove(b->vfs, name);
    }
}

/* Removes the segments and snapshots with lower numbers. */
static void
files_remove(struct datadir *dir, uint64_t log, uint64_t snapshot)
{
    struct cleanup b = { dir->vfs, log, snapshot };

    (void)dir->vfs->ops->list(dir->vfs, cleanup_sweep, &b);
}

/* -- linker wrappers --------------------------------------------------------------------------- */

usec_t __wrap_clock_now(void);
void __wrap_log_line(enum log_level level, const char *fmt, ...);
int __real_wal_buffer_read(struct wal_buffer *j, unsigned queue, uint64_t from, size_t bytes,
                           struct iovec *iov, int max, uint64_t *ret_end, size_t *ret_bytes);
int __wrap_wal_buffer_read(struct wal_buffer *j, unsigned queue, uint64_t from, size_t bytes,
                           struct iovec *iov, int max, uint64_t *ret_end, size_t *ret_bytes);
void __real_store_flush_state(struct store *s, uint64_t *ret_floor, uint32_t *ret_at,
                              uint64_t *ret_version);
void __wrap_store_flush_state(struct store *s, uint64_t *ret_floor, uint32_t *ret_at,
                              uint64_t *ret_version);
err_t __real_snapshot_begin(struct datadir *dir, uint64_t number, struct snapshot **ret,
                            struct err_detail *d);
err_t __wrap_snapshot_begin(struct datadir *dir, uint64_t number, struct snapshot **ret,
                            struct err_detail *d);
err_t __real_snapshot_add(struct snapshot *s, const struct record *record,
                          const struct iovec *value, int spans, struct err_detail *d);
err_t __wrap_snapshot_add(struct snapshot *s, const struct record *record,
                          const struct iovec *value, int spans, struct err_detail *d);
err_t __real_datadir_set_behind(struct datadir *dir, bool behind, struct err_detail *d);
err_t __wrap_datadir_set_behind(struct datadir *dir, bool behind, struct err_detail *d);
err_t __real_datadir_clean(struct datadir *dir, uint64_t snapshot, struct err_detail *d);
err_t __wrap_datadir_clean(struct datadir *dir, uint64_t snapshot, struct err_detail *d);
err_t __real_wal_append(struct wal *l, const struct iovec *entries, int count,
                        const struct block *flushes, struct err_detail *d);
err_t __wrap_wal_append(struct wal *l, const struct iovec *entries, int count,
                        const struct block *flushes, struct err_detail *d);
err_t __real_wal_sync(struct wal *l, struct err_detail *d);
err_t __wrap_wal_sync(struct wal *l, struct err_detail *d);
bool __real_tombstone_index_add(struct tombstone_index *g, uint64_t hash, uint64_t version,
                                uint16_t touches);
bool __wrap_tombstone_index_add(struct tombstone_index *g, uint64_t hash, uint64_t version,
                                uint16_t touches);
bool __real_store_next_evicted(struct store_ctx *c, struct removal_note *ret);
bool __wrap_store_next_evicted(struct store_ctx *c, struct removal_note *ret);
void __real_replicate_delete(struct exec_ctx *x, struct store_txn *t);
void __wrap_replicate_delete(struct exec_ctx *x, struct store_txn *t);

usec_t
__wrap_clock_now(void)
{
    return persist_sim_current->now;
}

PRINTF(2, 3) void
__wrap_log_line(enum log_level level, const char *fmt, ...)
{
    char text[300];
    va_list args;

    (void)level;
    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    persist_sim_trace(persist_sim_current, "log: %s", text);
}

int
__wrap_wal_buffer_read(struct wal_buffer *j, unsigned queue, uint64_t from, size_t bytes,
                       struct iovec *iov, int max, uint64_t *ret_end, size_t *ret_bytes)
{
    persist_sim_weave(persist_sim_current);
    return __real_wal_buffer_read(j, queue, from, bytes, iov, max, ret_end, ret_bytes);
}

void
__wrap_store_flush_state(struct store *s, uint64_t *ret_floor, uint32_t *ret_at,
                         uint64_t *ret_version)
{
    struct persist_sim *v = persist_sim_current;
    bool is_told = (v->writer.is_at_work || v->snapshot.is_at_work) && v->executing == 0;

    if (is_told) {
        persist_sim_weave(v);
    }
    __real_store_flush_state(s, ret_floor, ret_at, ret_version);
    if (is_told && is_mutant(MUTANT_UNFLUSHED)) {
        *ret_floor = *ret_version = *ret_at = 0;
    }
}

err_t
__wrap_snapshot_begin(struct datadir *dir, uint64_t number, struct snapshot **ret,
                      struct err_detail *d)
{
    err_t e = __real_snapshot_begin(dir, number + is_mutant(MUTANT_LATE), ret, d);

    if (!e && is_mutant(MUTANT_EARLY)) {
        files_remove(dir, number, number);
    }
    return e;
}

err_t
__wrap_snapshot_add(struct snapshot *s, const struct record *record, const struct iovec *value,
                    int spans, struct err_detail *d)
{
    persist_sim_weave(persist_sim_current);
    return __real_snapshot_add(s, record, value, spans, d);
}

err_t
__wrap_datadir_set_behind(struct datadir *dir, bool behind, struct err_detail *d)
{
    struct persist_sim *v = persist_sim_current;
    err_t e = ERR_OK;

    v->is_marking = true; /* a lock is held */
    if (!behind || !is_mutant(MUTANT_UNMARKED)) {
        e = __real_datadir_set_behind(dir, behind, d);
    }
    v->is_marking = false;
    v->unmarked = behind && (e ? v->unmarked || !v->disk.is_off : false);
    return e;
}

err_t
__wrap_datadir_clean(struct datadir *dir, uint64_t snapshot, struct err_detail *d)
{
    err_t e = __real_datadir_clean(dir, snapshot, d);

    if (is_mutant(MUTANT_TIDY)) {
        files_remove(dir, snapshot, snapshot);
    }
    return e;
}

err_t
__wrap_wal_append(struct wal *l, const struct iovec *entries, int count,
                  const struct block *flushes, struct err_detail *d)
{
    err_t e = __real_wal_append(l, entries, count, flushes, d);

    return is_mutant(MUTANT_DEAF) ? ERR_OK : e;
}

err_t
__wrap_wal_sync(struct wal *l, struct err_detail *d)
{
    struct wal_buffer *j = persist_sim_current->node->wal;

    for (unsigned i = 0; i < wal_buffer_queues(j) && is_mutant(MUTANT_HASTY); i++) {
        wal_buffer_synced(j, i, wal_buffer_position(j, i));
        persist_sim_current->woken |= UINT64_C(1) << i;
    }
    return __real_wal_sync(l, d);
}

bool
__wrap_tombstone_index_add(struct tombstone_index *g, uint64_t hash, uint64_t version,
                           uint16_t touches)
{
    return is_mutant(MUTANT_UNBURIED) || __real_tombstone_index_add(g, hash, version, touches);
}

bool
__wrap_store_next_evicted(struct store_ctx *c, struct removal_note *ret)
{
    return __real_store_next_evicted(c, ret) && !is_mutant(MUTANT_ABSENT);
}

void
__wrap_replicate_delete(struct exec_ctx *x, struct store_txn *t)
{
    if (is_mutant(MUTANT_ABSENT)) {
        store_unlock(t);
    } else {
        __real_replicate_delete(x, t);
    }
}
