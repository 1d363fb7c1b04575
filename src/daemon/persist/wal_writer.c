#include "daemon/persist/wal_writer.h"
#include "base/buf.h"
#include "base/log.h"
#include "daemon/persist/wal_writer_impl.h"
#include "disk/wal.h"
#include "node/wal/record_convert.h"
#include "node/wal/wal_buffer.h"
#include "settings/settings.h"
#include "store/store_replication.h"
#include "store/store.h"
#include "types/metrics.h"
#include "types/tracepoints.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

#define BLOCK_BYTES    (256u << 10)          /* a block ends once it reaches this size */
#define SPANS_MIN      16                    /* minimum free spans for wal_buffer_read() */
#define SEGMENT_BYTES  (UINT64_C(64) << 20)
#define ZEROS_AHEAD    (UINT64_C(1) << 20)   /* preallocation with fsync=always */
#define LOOK_EVERY     (100 * USEC_PER_MSEC) /* polling interval if no buffer is urgent */

/* -- blocks ------------------------------------------------------------------------------------ */

/* Gets the store's flush state.  True if the segment does not have it yet. */
static bool
flushes_differ(const struct wal_writer *s, struct block *ret)
{
    *ret = (struct block){ .kind = BLOCK_ENTRIES };
    record_convert_flushes(s->config.store, &ret->flushed, &ret->flush_at, &ret->flush_version);
    return ret->flushed != s->flushes.flushed || ret->flush_at != s->flushes.flush_at ||
           ret->flush_version != s->flushes.flush_version;
}

/* Counts an error; logs only the first of a series. */
static void
wal_writer_complain(struct wal_writer *s, const struct err_detail *d)
{
    metric_add(s->config.metrics, M_DISK_ERRORS, 1);
    if (!s->failing) {
        log_line(LOG_LEVEL_ERROR, "disk: %s", d->text);
    }
}

static err_t
draft_write(struct wal_writer *s)
{
    struct err_detail d = { "" };
    struct block flushes;
    uint64_t before = wal_bytes(s->log);
    err_t e;

    if (!flushes_differ(s, &flushes) && s->draft.spans == 0) {
        return ERR_OK;
    }
    (void)wal_errors_mark_missed(s); /* first: the block may have entries from behind the gap */
    e = wal_append(s->log, s->draft.span, s->draft.spans, &flushes, &d);
    s->draft.spans = 0;
    s->draft.bytes = 0;
    if (e) {
        wal_writer_complain(s, &d);
        return e;
    }
    s->flushes = flushes;
    s->dirty = true;
    metric_add(s->config.metrics, M_JOURNAL_BYTES, (int64_t)(wal_bytes(s->log) - before));
    atomic_store_explicit(&s->bytes, wal_bytes(s->log), memory_order_relaxed);
    return ERR_OK;
}

/* Logs the records that did not fit into the store during recovery. */
static err_t
notes_write(struct wal_writer *s)
{
    size_t most = BLOCK_BYTES / BLOCK_NOTE * BLOCK_NOTE;
    err_t e = ERR_OK;

    for (size_t at = 0; at < s->notes.len && !e; at += most) {
        size_t n = s->notes.len - at < most ? s->notes.len - at : most;

        s->draft.span[s->draft.spans++] = (struct iovec){ s->notes.ptr + at, n };
        e = draft_write(s);
    }
    return e;
}

/* Writes one log buffer up to its end at the start of the round. */
static err_t
queue_write(struct wal_writer *s, unsigned i)
{
    struct wal_cursor *l = &s->queue[i];
    struct draft *b = &s->draft;
    size_t most = s->config.dir->team.count > 0 ? BLOCK_COMPRESS_SHARED : BLOCK_BYTES;
    err_t e = ERR_OK;

    while (l->read < l->head && !e) {
        size_t bytes = 0;

        b->spans += wal_buffer_read(s->config.wal, i, l->read, most - b->bytes,
                                    b->span + b->spans, BLOCK_SPANS - b->spans, &l->read, &bytes);
        b->bytes += bytes;
        if (b->bytes >= most || b->spans > BLOCK_SPANS - SPANS_MIN) {
            e = draft_write(s);
        }
    }
    return e;
}

/* Writes all log buffers.  Segments hold whole rounds, so changes are reordered by at most one
 * round; see disk/recovery_scan.h. */
static err_t
queues_write(struct wal_writer *s)
{
    err_t e = notes_write(s);

    for (unsigned i = 0; i < s->queues; i++) {
        s->queue[i].head = wal_buffer_position(s->config.wal, i);
    }
    for (unsigned i = 0; i < s->queues && !e; i++) {
        e = queue_write(s, i);
    }
    return e ? e : draft_write(s);
}

static err_t
log_settle(struct wal_writer *s, usec_t now)
{
    struct metrics *m = s->config.metrics;
    struct err_detail d = { "" };
    usec_t start = clock_now(), took;
    err_t e = wal_sync(s->log, &d);

    if (e) {
        wal_writer_complain(s, &d);
        return e;
    }
    took = clock_now() - start;
    s->synced = now;
    s->dirty = s->loose = false;
    metric_add(m, M_JOURNAL_SYNCS, 1);
    metric_add(m, M_JOURNAL_SYNC_USEC, took);
    PROBE(synced, took);
    if (took > metric_get(m, M_JOURNAL_SYNC_MAX)) {
        metric_set(m, M_JOURNAL_SYNC_MAX, took);
    }
    return ERR_OK;
}

bool
wal_writer_release(struct wal_writer *s)
{
    bool any = false;

    for (unsigned i = 0; i < s->queues; i++) {
        struct wal_cursor *l = &s->queue[i];

        if (l->kept < l->read) {
            wal_buffer_release(s->config.wal, i, l->read, s->ctx);
            wal_buffer_synced(s->config.wal, i, l->read);
            l->kept = l->read;
            any = true;
        }
    }
    return any;
}

/* -- rounds ------------------------------------------------------------------------------------ */

/* Begins a segment between two rounds. */
static err_t
segment_begin(struct wal_writer *s)
{
    struct err_detail d = { "" };
    err_t e = wal_rotate(s->log, &d);

    if (e) {
        wal_writer_complain(s, &d);
    }
    s->flushes.flushed = FLUSHES_UNTOLD;
    s->needed = false;
    return e;
}

/* After an error, all writes since the last sync may be lost.  Entries that are still buffered
 * are written again to a new segment.  Any others leave a gap in the log. */
static err_t
segment_renew(struct wal_writer *s)
{
    err_t e;

    wal_errors_rewind(s);
    if (!s->needed) {
        wal_remove_segment(s->log);
    }
    e = segment_begin(s);
    if (!e) {
        if (s->loose) {
            wal_errors_mark_gap(s);
        }
        s->dirty = false;
    }
    return e;
}

static void
fsync_follow(struct wal_writer *s)
{
    err_t e = settings_fsync(s->config.settings, &s->fsync, &s->every, NULL);

    assert(!e); /* settings_check() has accepted it */
    s->every /= 2; /* the interval bounds data loss, and fsync itself takes time */
    wal_tune(s->log, s->fsync == SETTINGS_FSYNC_ALWAYS ? ZEROS_AHEAD : 0,
             s->fsync == SETTINGS_FSYNC_INTERVAL);
}

static bool
sync_is_due(const struct wal_writer *s, usec_t now)
{
    return s->fsync == SETTINGS_FSYNC_ALWAYS ||
           (s->fsync == SETTINGS_FSYNC_INTERVAL && now - s->synced >= s->every);
}

bool
wal_writer_syncs(const struct wal_writer *s)
{
    return s->fsync != SETTINGS_FSYNC_NO;
}

static err_t
round_try(struct wal_writer *s, usec_t now, bool cut, bool sync)
{
    err_t e = queues_write(s);
    bool ends = cut || wal_segment_bytes(s->log) >= SEGMENT_BYTES;

    fsync_follow(s); /* after the buffers: they may hold a write that follows a change to always */
    if (!e && s->dirty &&
        (sync || sync_is_due(s, now) || (ends && s->fsync != SETTINGS_FSYNC_NO))) {
        e = log_settle(s, now);
    }
    return !e && ends ? segment_begin(s) : e;
}

/* The same in a new segment, after an error. */
static err_t
round_retry(struct wal_writer *s, usec_t now, bool cut)
{
    err_t e = segment_renew(s);

    return e ? e : round_try(s, now, cut, true);
}

/* Completes a round after all its entries are written. */
static void
round_end(struct wal_writer *s)
{
    if (wal_writer_release(s) || s->notes.len > 0) {
        s->needed = true;
        s->loose = s->dirty;
        buf_free(&s->notes);
    }
    wal_errors_end(s);
    if (!wal_errors_mark_missed(s) && store_is_lone(s->config.store, STORE_LONE_LOGGED)) {
        wal_errors_mark_gap(s);
    }
}

static bool
round_settle(struct wal_writer *s, usec_t now, err_t e)
{
    if (e) {
        wal_errors_begin(s, now);
    } else {
        round_end(s);
    }
    metric_set(s->config.metrics, M_DISK_BEHIND, s->mark != MARK_CURRENT);
    return !e;
}

bool
wal_writer_run(struct wal_writer *s, usec_t now, bool cut, bool sync)
{
    err_t e;

    if (wal_writer_goes_on(s) && now < s->retry && !cut && !sync) {
        wal_errors_skip(s);
        return false;
    }
    e = s->failing ? ERR_IO : round_try(s, now, cut, sync);
    bool works = round_settle(s, now, e ? round_retry(s, now, cut) : ERR_OK);

    if (cut && !works) { /* no snapshot is being written, so none needs the old files */
        wal_writer_make_room(s, wal_writer_segment(s));
    }
    return works;
}

uint64_t
wal_writer_awaited(struct wal_writer *s)
{
    uint64_t set = 0;

    for (unsigned i = 0; i < s->queues && i < 64; i++) {
        set |= wal_buffer_take_awaited(s->config.wal, i) ? UINT64_C(1) << i : 0;
    }
    return set;
}

usec_t
wal_writer_max_delay(const struct wal_writer *s, usec_t now)
{
    usec_t rest = s->dirty ? s->synced + s->every - now : s->every;

    return s->every == 0 ? USEC_PER_SEC : rest > 0 ? rest : 0;
}

usec_t
wal_writer_idle_time(const struct wal_writer *s, usec_t now)
{
    usec_t rest = wal_writer_max_delay(s, now);

    if (s->failing) {
        return s->retry > now ? s->retry - now : 0;
    }
    return rest < LOOK_EVERY ? rest : LOOK_EVERY;
}

/* -- public interface -------------------------------------------------------------------------- */

err_t
wal_writer_new(const struct wal_writer_config *config, usec_t now, struct wal_writer **ret,
               struct err_detail *d)
{
    struct wal_config log = { .dir = config->dir };
    struct wal_writer *s = calloc(1, sizeof *s);
    err_t e;

    if (s == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for the write-ahead log");
    }
    pthread_mutex_init(&s->marking, NULL);
    s->config = *config;
    s->synced = now;
    s->files.missing = UINT64_MAX;
    s->flushes.flushed = FLUSHES_UNTOLD;
    s->queues = wal_buffer_queues(config->wal);
    s->queue = calloc(s->queues, sizeof *s->queue);
    s->ctx = store_ctx_new(config->store, config->metrics);
    if (s->queue == NULL || s->ctx == NULL ||
        !buf_add(&s->notes, config->notes.ptr, config->notes.len)) {
        e = err_set(d, ERR_NOMEM, "out of memory for the write-ahead log");
    } else {
        e = wal_open(&log, &s->log, d);
    }
    if (e) {
        wal_writer_free(s);
        return e;
    }
    fsync_follow(s);
    /* Sync at once: the segment may reuse the number of one that lost its directory entry, and
     * stale blocks of that one must not be taken for its own. */
    (void)round_settle(s, now, round_retry(s, now, false));
    *ret = s;
    return ERR_OK;
}

void
wal_writer_free(struct wal_writer *s)
{
    if (s == NULL) {
        return;
    }
    wal_close(s->log);
    store_ctx_free(s->ctx);
    pthread_mutex_destroy(&s->marking);
    buf_free(&s->notes);
    free(s->queue);
    free(s);
}

uint64_t
wal_writer_segment(const struct wal_writer *s)
{
    return wal_segment(s->log);
}

bool
wal_writer_goes_on(const struct wal_writer *s)
{
    return s->failing &&
           SETTINGS_LIVE(s->config.settings->disk.on_disk_error) == SETTINGS_DISK_ERROR_CONTINUE;
}

bool
wal_writer_wants_stop(const struct wal_writer *s)
{
    return atomic_load_explicit(&s->wants_stop, memory_order_relaxed);
}

uint64_t
wal_writer_bytes(const struct wal_writer *s)
{
    return atomic_load_explicit(&s->bytes, memory_order_relaxed);
}

uint64_t
wal_writer_steps(const struct wal_writer *s)
{
    return wal_steps(s->log);
}

uint64_t
wal_writer_gaps(const struct wal_writer *s)
{
    return atomic_load_explicit(&s->lacks, memory_order_acquire);
}

void
wal_writer_gaps_closed(struct wal_writer *s, uint64_t lacks)
{
    struct err_detail d = { "" };

    pthread_mutex_lock(&s->marking);
    assert(lacks >= s->covered && lacks <= wal_writer_gaps(s));
    s->covered = lacks;
    if (lacks == wal_writer_gaps(s) && s->mark != MARK_CURRENT) {
        s->mark = datadir_set_behind(s->config.dir, false, &d) ? MARK_UNSURE : MARK_CURRENT;
        if (s->mark == MARK_UNSURE) {
            log_line(LOG_LEVEL_ERROR, "disk: %s; the cache would be empty after a restart", d.text);
        } else {
            log_line(LOG_LEVEL_NOTICE,
                     "disk: snapshot complete; a restart recovers all data again");
        }
    }
    pthread_mutex_unlock(&s->marking);
}

bool
wal_writer_is_complete(struct wal_writer *s)
{
    bool ret;

    pthread_mutex_lock(&s->marking);
    ret = s->covered == wal_writer_gaps(s) && s->mark == MARK_CURRENT;
    pthread_mutex_unlock(&s->marking);
    return ret;
}

void
wal_writer_make_room(struct wal_writer *s, uint64_t segment)
{
    if (s->mark == MARK_BEHIND) {
        datadir_make_room(s->config.dir, segment);
    }
}
