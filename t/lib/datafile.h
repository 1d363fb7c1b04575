/*
 * datafile.h - builds the files of a data directory block by block, with arbitrary entries.
 */
#pragma once
#include "base/hash.h"
#include "proto/block.h"
#include "proto/record_codec.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct datafile {
    struct file_head head;
    struct block     flushes; /* flushed, flush_version and flush_at of the next block */
    uint64_t         synced;  /* offset; set it to len for a sync */
    char            *bytes;
    size_t           len, cap;
    size_t           open; /* offset of the block that entries go to, 0: none */
    size_t           last; /* offset of the last block that was ended */
};

static inline char *
datafile_room(struct datafile *f, size_t bytes)
{
    if (f->len + bytes > f->cap) {
        f->cap = 2 * (f->len + bytes);
        f->bytes = realloc(f->bytes, f->cap);
        assert(f->bytes);
    }
    memset(f->bytes + f->len, 0, bytes);
    f->len += bytes;
    return f->bytes + f->len - bytes;
}

static inline struct datafile
datafile_begin(enum file_kind kind, uint64_t node, uint64_t number)
{
    struct datafile f = { .head = { .kind = kind, .node = node, .number = number,
                                    .created = 1000000 } };

    file_write_head(&f.head, datafile_room(&f, FILE_HEAD));
    return f;
}

/* Opens a block for the next entry, if none is open. */
static inline void
datafile_open(struct datafile *f)
{
    if (f->open == 0) {
        f->open = f->len;
        (void)datafile_room(f, BLOCK_HEAD);
    }
}

static inline void
datafile_record(struct datafile *f, const struct record *r)
{
    char head[RECORD_CODEC_HEAD_MAX];
    size_t n = record_codec_write(r, head);

    datafile_open(f);
    memcpy(datafile_room(f, n), head, n);
    if (r->value.len > 0) {
        memcpy(datafile_room(f, r->value.len), r->value.ptr, r->value.len);
    }
}

static inline void
datafile_note(struct datafile *f, struct slice key, uint64_t version)
{
    datafile_open(f);
    entry_write_note(hash_bytes(key.ptr, key.len), version, datafile_room(f, BLOCK_NOTE));
}

/* Ends the block; without entries it is an empty one. */
static inline void
datafile_end_block(struct datafile *f, enum block_kind kind, uint64_t count)
{
    struct block b = f->flushes;
    struct block_sums sums = { 0 };

    datafile_open(f);
    b.kind = kind;
    b.count = count;
    b.len = (uint32_t)(f->len - f->open - BLOCK_HEAD);
    b.payload_check = block_check(slice_of(f->bytes + f->open + BLOCK_HEAD, b.len));
    block_sums_add(&sums, f->bytes + f->open + BLOCK_HEAD, b.len);
    b.sums = block_sums_end(&sums);
    b.synced = f->synced;
    block_write_head(&b, &f->head, f->open, f->bytes + f->open);
    (void)datafile_room(f, (size_t)block_span(b.len) - BLOCK_HEAD - b.len);
    f->last = f->open;
    f->open = 0;
}

/* Ends a snapshot; count: of its records. */
static inline void
datafile_end_snapshot(struct datafile *f, uint64_t count)
{
    uint64_t at = FILE_HEAD;
    struct block b;

    datafile_open(f);
    for (; at < f->open; at += block_span(b.len)) {
        enum block_result result =
            block_read_head(slice_of(f->bytes + at, f->len - at), &f->head, at, &b);
        assert(result == BLOCK_OK);
        memcpy(datafile_room(f, sizeof at), &at, sizeof at);
    }
    datafile_end_block(f, BLOCK_INDEX, count);
}

static inline void
datafile_free(struct datafile *f)
{
    free(f->bytes);
    f->bytes = NULL;
}
