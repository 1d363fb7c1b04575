#include "disk/wal.h"
#include "base/clock.h"
#include "disk/block_writer.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

struct wal {
    struct datadir *dir;
    uint64_t ahead;
    enum vfs_mode mode;
    uint64_t bytes;       /* of blocks, in all segments */
    int      error;       /* errno: nothing can be appended to this segment, or there is none */
    int      old_error;   /* from syncing an old segment; the next wal_sync() reports it */
    bool     has_new_name; /* a segment was made since the last sync */
    struct {
        uint64_t number, end, synced; /* offsets; end: of the valid data */
    } last;             /* the previous segment, recorded in the next one's header */
    struct vfs_file *old[WAL_OPEN]; /* ended, not synced; the oldest first */
    unsigned old_count;
    struct block_writer now;
    uint64_t inode; /* of the current segment */
    uint64_t tail;  /* offset of its last block, or of its header */
    struct {
        uint64_t tail, end;
    } seen; /* by the last wal_was_changed() */
    _Atomic uint64_t steps;
};

/* Marks the segment as failed. */
static err_t
log_fail(struct wal *l, int error, const char *what, struct err_detail *d)
{
    l->error = error;
    datadir_note_error(l->dir, error);
    return err_set(d, ERR_IO, "cannot %s %.130s/log.%012llu: %s", what, l->dir->vfs->path,
                   (unsigned long long)l->now.head.number, strerror(error));
}

/* -- ended segments ---------------------------------------------------------------------------- */

static int
old_sync_first(struct wal *l)
{
    int error = l->dir->vfs->ops->sync(l->old[0]);

    l->steps++;
    l->dir->vfs->ops->close(l->old[0]);
    l->old_count--;
    memmove(l->old, l->old + 1, l->old_count * sizeof *l->old);
    return error;
}

/* Ends the current segment. It stays open: a new descriptor might not report writeback errors. */
static void
old_add(struct wal *l)
{
    if (l->now.file == NULL) {
        return;
    }
    if (l->old_count == WAL_OPEN) {
        int error = old_sync_first(l);

        l->old_error = l->old_error != 0 ? l->old_error : error;
    }
    l->old[l->old_count++] = l->now.file;
    l->now.file = NULL;
}

static void
old_drop(struct wal *l)
{
    while (l->old_count > 0) {
        l->dir->vfs->ops->close(l->old[--l->old_count]);
    }
    l->old_error = 0;
}

/* -- the log ----------------------------------------------------------------------------------- */

err_t
wal_open(const struct wal_config *config, struct wal **ret, struct err_detail *d)
{
    struct wal *l = calloc(1, sizeof *l);

    if (l == NULL) {
        return err_set(d, ERR_NOMEM, "%s", err_text(ERR_NOMEM));
    }
    l->dir = config->dir;
    wal_tune(l, config->ahead, config->eager);
    l->last.number = l->dir->next - 1;
    l->last.end = l->last.synced = l->dir->end;
    l->error = EBADF;
    l->now.end = FILE_HEAD;
    *ret = l;
    return ERR_OK;
}

void
wal_tune(struct wal *l, uint64_t ahead, bool eager)
{
    l->ahead = ahead;
    l->mode = eager ? VFS_EAGER : VFS_CREATE;
}

void
wal_close(struct wal *l)
{
    if (l != NULL) {
        old_drop(l);
        block_writer_close(&l->now);
        free(l);
    }
}

void
wal_remove_segment(struct wal *l)
{
    char name[DATADIR_NAME_MAX];

    if (l->error == 0 || l->now.file == NULL) {
        return;
    }
    block_writer_close(&l->now);
    datadir_name(FILE_LOG, l->now.head.number, false, name);
    if (l->dir->vfs->ops->remove(l->dir->vfs, name) == 0) {
        l->dir->next = l->now.head.number; /* leave no gap in the numbers */
    }
}

err_t
wal_rotate(struct wal *l, struct err_detail *d)
{
    struct file_head head = {
        .kind = FILE_LOG, .node = l->dir->node, .number = l->dir->next,
        .created = clock_now() + clock_step(), .is_compressed = l->dir->compresses
    };
    char name[DATADIR_NAME_MAX];

    if (l->now.file != NULL) {
        l->last.number = l->now.head.number;
        l->last.end = l->error != 0 ? l->now.synced : l->now.end;
        l->last.synced = l->now.synced;
    }
    if (l->last.number + 1 == head.number) {
        head.last_end = l->last.end;
        head.last_synced = l->last.synced;
    }
    if (l->error != 0) { /* unsynced data will be written again */
        block_writer_close(&l->now);
        old_drop(l);
    } else {
        old_add(l);
    }
    datadir_name(FILE_LOG, head.number, false, name);
    l->now.compress.team = l->dir->team;
    int error = block_writer_create(&l->now, l->dir->vfs, name, l->mode, &head);
    l->steps++;
    /* Reuse the number after a failure, to leave no gap, unless such a file exists. */
    l->dir->next += error == 0 || error == EEXIST;
    if (error != 0) {
        return log_fail(l, error, "create", d);
    }
    l->error = 0;
    l->has_new_name = true;
    l->inode = vfs_identify(l->dir->vfs, name).inode;
    l->tail = l->seen.tail = 0;
    l->seen.end = l->now.end;
    return ERR_OK;
}

err_t
wal_append(struct wal *l, const struct iovec *entries, int count, const struct block *flushes,
           struct err_detail *d)
{
    struct block what = {
        .kind = BLOCK_ENTRIES,
        .flushed = flushes->flushed,
        .flush_version = flushes->flush_version,
        .flush_at = flushes->flush_at,
    };

    if (l->error != 0) {
        return log_fail(l, l->error, "write", d);
    }
    uint64_t from = l->now.end;
    int error = block_writer_append(&l->now, &what, entries, count, l->ahead);
    l->steps++;
    if (error != 0) {
        return log_fail(l, error, "write", d);
    }
    l->bytes += l->now.end - from;
    l->tail = from;
    return ERR_OK;
}

err_t
wal_sync(struct wal *l, struct err_detail *d)
{
    int error = l->error != 0 ? l->error : l->old_error;

    while (error == 0 && l->old_count > 0) {
        error = old_sync_first(l);
    }
    if (error == 0 && l->now.synced < l->now.end) {
        error = block_writer_sync(&l->now);
        l->steps++;
    }
    if (error == 0 && l->has_new_name) {
        error = l->dir->vfs->ops->sync_names(l->dir->vfs);
        l->has_new_name = error != 0;
        l->steps++;
    }
    return error != 0 ? log_fail(l, error, "sync", d) : ERR_OK;
}

/* No header of a file or a block consists of zeros. */
static bool
header_is_gone(const struct wal *l, uint64_t offset)
{
    static const char zeros[BLOCK_HEAD];
    char head[BLOCK_HEAD];
    size_t len;

    return l->dir->vfs->ops->read(l->now.file, head, sizeof head, offset, &len) == 0 &&
           memcmp(head, zeros, len) == 0;
}

bool
wal_was_changed(struct wal *l)
{
    char name[DATADIR_NAME_MAX];

    if (l->error != 0) {
        return false;
    }
    datadir_name(FILE_LOG, l->now.head.number, false, name);
    uint64_t inode = vfs_identify(l->dir->vfs, name).inode;
    /* An older content lacks the last block that was seen, or the first one after it. */
    bool ret = (inode != 0 && l->inode != 0 && inode != l->inode) ||
               header_is_gone(l, l->seen.tail) ||
               (l->seen.end < l->now.end && header_is_gone(l, l->seen.end));

    l->seen.tail = l->tail;
    l->seen.end = l->now.end;
    return ret;
}

uint64_t
wal_segment(const struct wal *l)
{
    return l->now.head.number;
}

uint64_t
wal_segment_bytes(const struct wal *l)
{
    return l->now.end - FILE_HEAD;
}

uint64_t
wal_bytes(const struct wal *l)
{
    return l->bytes;
}

uint64_t
wal_steps(const struct wal *l)
{
    return l->steps;
}
