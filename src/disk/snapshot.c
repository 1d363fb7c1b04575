#include "disk/snapshot.h"
#include "base/array.h"
#include "base/clock.h"
#include "disk/block_writer.h"
#include "proto/record_codec.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define BLOCK_BYTES ((size_t)128 << 10) /* entry bytes per block, except for one long record;
                                           bounds the time that clients may wait for the CPU */

struct snapshot {
    struct datadir *dir;
    struct block_writer file;
    uint64_t  records;
    uint64_t *offset; /* of the blocks so far: the index */
    size_t    offsets, offsets_max;
    struct iovec *span; /* of a long record */
    int       spans_max;
    size_t    used, room; /* of block */
    char      block[];
};

static err_t
snapshot_fail(const struct snapshot *s, int error, const char *what, struct err_detail *d)
{
    datadir_note_error(s->dir, error);
    return err_set(d, ERR_IO, "cannot %s %.130s/snapshot.%012llu: %s", what, s->dir->vfs->path,
                   (unsigned long long)s->file.head.number, strerror(error));
}

err_t
snapshot_begin(struct datadir *dir, uint64_t number, struct snapshot **ret, struct err_detail *d)
{
    struct file_head head = {
        .kind = FILE_SNAPSHOT, .node = dir->node, .number = number,
        .created = clock_now() + clock_step(), .is_compressed = dir->compresses
    };
    size_t room = head.is_compressed && dir->team.count > 0 ? BLOCK_COMPRESS_SHARED : BLOCK_BYTES;
    struct snapshot *s = malloc(sizeof *s + room);
    char name[DATADIR_NAME_MAX];

    if (s == NULL) {
        return err_set(d, ERR_NOMEM, "%s", err_text(ERR_NOMEM));
    }
    memset(s, 0, offsetof(struct snapshot, block));
    s->dir = dir;
    s->room = room;
    s->file.compress.team = dir->team;
    datadir_name(FILE_SNAPSHOT, number, true, name);
    (void)dir->vfs->ops->remove(dir->vfs, name); /* left over from an aborted attempt */
    int error = block_writer_create(&s->file, dir->vfs, name, VFS_STREAM, &head);
    if (error != 0) {
        err_t e = snapshot_fail(s, error, "make", d);

        free(s);
        return e;
    }
    *ret = s;
    return ERR_OK;
}

/* Writes a block of entries and notes where it is. */
static err_t
block_put(struct snapshot *s, const struct iovec *entries, int count, struct err_detail *d)
{
    const struct block what = { .kind = BLOCK_ENTRIES };

    if (!array_reserve(&s->offset, &s->offsets_max, s->offsets, sizeof *s->offset)) {
        return err_set(d, ERR_NOMEM, "%s", err_text(ERR_NOMEM));
    }
    s->offset[s->offsets++] = s->file.end;
    int error = block_writer_append(&s->file, &what, entries, count, 0);
    return error != 0 ? snapshot_fail(s, error, "write", d) : ERR_OK;
}

/* Writes the buffered entries. */
static err_t
block_end(struct snapshot *s, struct err_detail *d)
{
    struct iovec all = { s->block, s->used };

    s->used = 0;
    return all.iov_len > 0 ? block_put(s, &all, 1, d) : ERR_OK;
}

/* Writes a long record as its own block, without copying the value. */
static err_t
block_put_long(struct snapshot *s, const struct record *record, const struct iovec *value,
               int spans, struct err_detail *d)
{
    char head[RECORD_CODEC_HEAD_MAX];
    err_t e = block_end(s, d);

    if (e != ERR_OK) {
        return e;
    }
    if (spans >= s->spans_max) {
        struct iovec *more = realloc(s->span, ((size_t)spans + 1) * sizeof *more);

        if (more == NULL) {
            return err_set(d, ERR_NOMEM, "%s", err_text(ERR_NOMEM));
        }
        s->span = more;
        s->spans_max = spans + 1;
    }
    s->span[0] = (struct iovec){ head, record_codec_write(record, head) };
    memcpy(s->span + 1, value, (size_t)spans * sizeof *value);
    return block_put(s, s->span, spans + 1, d);
}

err_t
snapshot_add(struct snapshot *s, const struct record *record, const struct iovec *value, int spans,
             struct err_detail *d)
{
    struct iovec whole = { (void *)(uintptr_t)record->value.ptr, record->value.len };
    size_t most = RECORD_CODEC_HEAD_MAX + record->value.len;
    struct record r = *record;
    err_t e;

    if (value == NULL) {
        value = &whole;
        spans = 1;
    }
    r.value.ptr = ""; /* it follows: see record_codec_write() */
    s->records++;
    if (most > s->room) {
        return block_put_long(s, &r, value, spans, d);
    }
    if (s->used + most > s->room && (e = block_end(s, d)) != ERR_OK) {
        return e;
    }
    s->used += record_codec_write(&r, s->block + s->used);
    for (int i = 0; i < spans; i++) {
        if (value[i].iov_len > 0) {
            assert(value[i].iov_len <= s->room - s->used);
            memcpy(s->block + s->used, value[i].iov_base, value[i].iov_len);
            s->used += value[i].iov_len;
        }
    }
    return ERR_OK;
}

err_t
snapshot_add_removal(struct snapshot *s, const struct removal_note *note, struct err_detail *d)
{
    /* Blocks are read in any order, so a run ends with its block. */
    uint64_t count = 1 + (note->kind == REMOVAL_NOTE_RUN ? note->hash : 0);
    err_t e = s->used + count * BLOCK_NOTE > s->room ? block_end(s, d) : ERR_OK;

    if (e == ERR_OK) {
        entry_write_removal(note, s->block + s->used);
        s->used += BLOCK_NOTE;
    }
    return e;
}

uint64_t
snapshot_bytes(const struct snapshot *s)
{
    return s->file.end + (s->file.head.is_compressed ? 0 : s->used);
}

static err_t
index_write(struct snapshot *s, const struct block *flushes, struct err_detail *d)
{
    struct block what = {
        .kind = BLOCK_INDEX,
        .flushed = flushes->flushed,
        .flush_version = flushes->flush_version,
        .flush_at = flushes->flush_at,
        .count = s->records,
    };
    struct iovec all = { s->offset, s->offsets * sizeof *s->offset };
    int error = block_writer_append(&s->file, &what, &all, 1, 0);

    return error != 0 ? snapshot_fail(s, error, "write", d) : ERR_OK;
}

/* Renames the complete file to its final name. */
static err_t
name_give(struct snapshot *s, struct err_detail *d)
{
    struct vfs *v = s->dir->vfs;
    char from[DATADIR_NAME_MAX], to[DATADIR_NAME_MAX];

    datadir_name(FILE_SNAPSHOT, s->file.head.number, true, from);
    datadir_name(FILE_SNAPSHOT, s->file.head.number, false, to);
    int error = v->ops->rename(v, from, to);
    return error != 0 ? snapshot_fail(s, error, "rename", d) : ERR_OK;
}

err_t
snapshot_end(struct snapshot **s, const struct block *flushes, struct snapshot_sum *ret,
             struct err_detail *d)
{
    struct snapshot *taken = *s;
    struct vfs *v = taken->dir->vfs;

    *s = NULL;
    err_t e = block_end(taken, d);
    e = e != ERR_OK ? e : index_write(taken, flushes, d);
    if (e == ERR_OK) {
        int error = block_writer_sync(&taken->file);
        e = error != 0 ? snapshot_fail(taken, error, "sync", d) : ERR_OK;
    }
    e = e != ERR_OK ? e : name_give(taken, d);
    if (e == ERR_OK) {
        int error = v->ops->sync_names(v);
        e = error != 0 ? snapshot_fail(taken, error, "sync the directory of", d) : ERR_OK;
    }
    if (e == ERR_OK) {
        *ret = (struct snapshot_sum){ .records = taken->records, .bytes = taken->file.end };
    }
    snapshot_drop(taken);
    return e;
}

void
snapshot_drop(struct snapshot *s)
{
    char name[DATADIR_NAME_MAX];

    if (s != NULL) {
        block_writer_close(&s->file);
        datadir_name(FILE_SNAPSHOT, s->file.head.number, true, name);
        (void)s->dir->vfs->ops->remove(s->dir->vfs, name); /* already renamed after a success */
        free(s->offset);
        free(s->span);
        free(s);
    }
}
