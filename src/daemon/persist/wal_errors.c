/*
 * wal_errors.c - handles a full, failing or hanging disk under the write-ahead log, and lost files.
 *
 * Tested in t/unit/daemon/persist/wal_writer.c.
 */
#include "base/log.h"
#include "daemon/persist/wal_writer_impl.h"
#include "disk/file_list.h"
#include "node/wal/wal_buffer.h"
#include "node/wal/wal_hang.h"
#include "settings/settings.h"
#include "types/metrics.h"

#define RETRY_EVERY (250 * USEC_PER_MSEC)

static const char *const actions[] = {
    [SETTINGS_DISK_ERROR_CONTINUE] = "still serving clients",
    [SETTINGS_DISK_ERROR_READONLY] = "refusing writes",
    [SETTINGS_DISK_ERROR_STOP] = "stopping",
};

/* Two threads call it.  If they race, the next wal_writer_set_hanging() corrects the value. */
static void
failure_publish(struct wal_writer *s)
{
    metric_set(s->config.metrics, M_DISK_FAILED, s->failing || s->hangs);
}

/* Marks the directory as incomplete.  Logs the outcome if first is set. */
static void
writer_mark(struct wal_writer *s, bool first)
{
    struct err_detail d = { "" };

    if (s->mark != MARK_BEHIND) {
        s->mark = datadir_set_behind(s->config.dir, true, &d) ? MARK_UNSURE : MARK_BEHIND;
    }
    if (s->mark == MARK_UNSURE && first) {
        log_line(LOG_LEVEL_ERROR,
                 "disk: %s; if the node stops now, empty the data directory before restarting, "
                 "or it may serve stale values", d.text);
    } else if (first) {
        log_line(LOG_LEVEL_WARNING, "disk: write-ahead log incomplete; a restart before the next "
                 "snapshot starts with an empty cache");
    }
}

void
wal_errors_mark_gap(struct wal_writer *s)
{
    pthread_mutex_lock(&s->marking);
    writer_mark(s, s->covered == atomic_load_explicit(&s->lacks, memory_order_relaxed));
    atomic_fetch_add_explicit(&s->lacks, 1, memory_order_release);
    pthread_mutex_unlock(&s->marking);
    s->loose = false;
}

bool
wal_errors_mark_missed(struct wal_writer *s)
{
    uint64_t missed = wal_buffer_take_missed(s->config.wal);

    if (missed > 0) {
        metric_add(s->config.metrics, M_JOURNAL_MISSED, (int64_t)missed);
        wal_errors_mark_gap(s);
    }
    return missed > 0;
}

void
wal_errors_rewind(struct wal_writer *s)
{
    for (unsigned i = 0; i < s->queues; i++) {
        s->queue[i].read = s->queue[i].kept;
    }
    s->draft.spans = 0;
    s->draft.bytes = 0;
    s->flushes.flushed = FLUSHES_UNTOLD;
}

/* True if some change may not be on disk. */
static bool
queues_wait(const struct wal_writer *s)
{
    bool ret = s->loose;

    for (unsigned i = 0; i < s->queues; i++) {
        ret = ret || s->queue[i].kept < wal_buffer_position(s->config.wal, i);
    }
    return ret;
}

void
wal_errors_skip(struct wal_writer *s)
{
    if (!queues_wait(s)) {
        pthread_mutex_lock(&s->marking);
        if (s->mark == MARK_UNSURE) { /* writing the marker may have failed too */
            writer_mark(s, false);
        }
        pthread_mutex_unlock(&s->marking);
        return;
    }
    wal_errors_mark_gap(s);
    s->skipped = true;
    for (unsigned i = 0; i < s->queues; i++) {
        s->queue[i].read = wal_buffer_position(s->config.wal, i);
    }
    (void)wal_writer_release(s);
}

void
wal_errors_begin(struct wal_writer *s, usec_t now)
{
    unsigned what = SETTINGS_LIVE(s->config.settings->disk.on_disk_error);

    if (!s->failing) {
        log_line(LOG_LEVEL_ERROR, "disk: write-ahead log cannot be written; %s (on_disk_error)",
                 actions[what]);
        s->failing = true;
        failure_publish(s);
    }
    s->retry = now + RETRY_EVERY;
    wal_buffer_set_read_only(s->config.wal, what == SETTINGS_DISK_ERROR_READONLY);
    wal_errors_rewind(s);
    if (what == SETTINGS_DISK_ERROR_CONTINUE) {
        wal_errors_skip(s);
        if (s->skipped) { /* the old files are now useless and may be filling the disk */
            wal_writer_make_room(s, wal_writer_segment(s));
        }
    } else if (what == SETTINGS_DISK_ERROR_STOP) {
        atomic_store_explicit(&s->wants_stop, true, memory_order_relaxed);
    }
}

void
wal_errors_end(struct wal_writer *s)
{
    if (s->failing) {
        log_line(LOG_LEVEL_NOTICE, "disk: write-ahead log can be written again");
        s->failing = false;
        s->skipped = false;
        failure_publish(s);
        wal_buffer_set_read_only(s->config.wal, false);
    }
}

bool
wal_writer_set_hanging(struct wal_writer *s, bool hangs)
{
    static const enum wal_buffer_hang effects[] = {
        [SETTINGS_DISK_ERROR_CONTINUE] = WAL_BUFFER_GOES_ON,
        [SETTINGS_DISK_ERROR_READONLY] = WAL_BUFFER_REFUSES,
        [SETTINGS_DISK_ERROR_STOP] = WAL_BUFFER_WAITS,
    };
    unsigned what = SETTINGS_LIVE(s->config.settings->disk.on_disk_error);
    enum wal_buffer_hang was = s->on_hang;
    const char *path = s->config.dir->vfs->path;

    if (hangs && !s->hangs) {
        log_line(LOG_LEVEL_ERROR, "disk: %.200s has not answered for %d s; %s (on_disk_error)",
                 path, (int)(WAL_HANG_AFTER / USEC_PER_SEC), actions[what]);
    } else if (!hangs && s->hangs) {
        log_line(LOG_LEVEL_NOTICE, "disk: %.200s answers again", path);
    }
    if (hangs && what == SETTINGS_DISK_ERROR_STOP) {
        atomic_store_explicit(&s->wants_stop, true, memory_order_relaxed);
    }
    s->hangs = hangs;
    s->on_hang = hangs ? effects[what] : WAL_BUFFER_WAITS;
    if (s->on_hang != was) {
        wal_buffer_set_hang(s->config.wal, s->on_hang);
    }
    failure_publish(s);
    return s->on_hang != was;
}

/* Returns false if a file of s->files is gone or has changed.  Leaves *ret alone if the directory
 * cannot be listed. */
static bool
files_survey(const struct wal_writer *s, struct file_survey *ret)
{
    const struct file_survey *was = &s->files;
    struct vfs *v = s->config.dir->vfs;
    struct file_list files;

    if (file_list_read(v, &files, NULL)) {
        return true;
    }
    ret->missing = file_list_missing(&files, s->config.dir->next - 1);
    ret->first = file_list_base(&files);
    ret->end = wal_segment(s->log);
    ret->stamp = file_list_stamp(&files, v, ret->first, ret->end);
    uint64_t stamp =
        ret->end == was->end ? ret->stamp : file_list_stamp(&files, v, ret->first, was->end);

    file_list_free(&files);
    return ret->missing <= was->missing && (ret->first != was->first || stamp == was->stamp);
}

void
wal_writer_check_files(struct wal_writer *s)
{
    struct file_survey now = s->files;

    if (s->mark != MARK_CURRENT) { /* a snapshot will replace all files */
        s->files = (struct file_survey){ 0 };
        return;
    }
    bool is_whole = files_survey(s, &now);

    /* A new snapshot may have replaced the files meanwhile, so a second look confirms it. */
    is_whole = (is_whole || files_survey(s, &now)) && !wal_was_changed(s->log);
    s->files = is_whole ? now : (struct file_survey){ 0 };
    if (!is_whole) {
        log_line(LOG_LEVEL_ERROR,
                 "disk: files were removed from %s, or changed; the node needs a new snapshot",
                 s->config.dir->vfs->path);
        wal_errors_mark_gap(s);
    }
}
