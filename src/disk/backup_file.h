/*
 * backup_file.h - writes and reads the file of `magpiectl backup`, as a stream.
 *
 *     file:   magic 8 . format u32 . check u32 . INFO . (ITEMS | COMPRESSED)... . END
 *     block:  kind u32 . len u32 . check u64 . payload
 *     INFO:   created i64 . prefix
 *     item:   key_len u8 . marks u8 . flags u32 . size u32 . expires i64 . key . value
 *     END:    items u64 . bytes of their values u64; its kind tells whether keys are missing
 *
 * doc/dev/architecture.md has the fields. Each check depends on the one before, so a block that is
 * lost, repeated or moved is noticed. A block is checked before any of it is returned. Only a value
 * can continue in the next block, so memory stays below 2 MiB whatever the sizes are.
 *
 * One owner thread. Tested in t/unit/disk/backup_file.c and t/fuzz/backup.c.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "disk/block_compress.h"
#include "types/limits.h"
#include <stdint.h>
#include <stdio.h>

#define BACKUP_FILE_FORMAT 1u
#define BACKUP_FILE_BLOCK  (256u << 10) /* bytes of a payload, before and after compression */

struct backup_file_info {
    int64_t created;    /* Unix seconds */
    uint8_t prefix_len; /* the backup has only the keys with this prefix */
    char prefix[KEY_MAX];
};

struct backup_file_item {
    struct slice key; /* 1 to KEY_MAX bytes; when read, valid until the next call */
    bool key_binary;  /* a client has stored the key as base64 */
    uint32_t flags;
    uint32_t size;   /* of the value, at most VALUE_MAX */
    int64_t expires; /* Unix seconds; 0: never */
};

/* Callers may read the members up to is_refused. */
struct backup_file {
    uint64_t items, value_bytes; /* so far */
    uint64_t offset;             /* bytes of the file so far */
    bool is_partial;             /* the backup lacks keys; known once its end is read */
    bool is_refused;             /* the last error is about the file's content */
    FILE *stream;
    const char *name;
    uint64_t check;      /* of the last block */
    uint64_t block_at;   /* its offset */
    uint32_t value_left; /* bytes of the current item */
    struct buf payload;
    struct slice rest; /* reading: items of the last block that were not returned yet */
    struct block_compress z;
};

/* Frees the memory, and leaves the stream open. A zeroed struct is allowed. */
void backup_file_fini(struct backup_file *f);

/* -- writing ----------------------------------------------------------------------------------- */

/* Stores the pointers; name is for error messages. Call backup_file_fini() even after an error. */
MUST_CHECK err_t backup_file_create(struct backup_file *f, FILE *stream, const char *name,
                                    const struct backup_file_info *info, struct err_detail *d);
/* The caller then passes exactly item->size bytes to backup_file_write_value(), in any pieces. */
MUST_CHECK err_t backup_file_write_item(struct backup_file *f, const struct backup_file_item *item,
                                        struct err_detail *d);
MUST_CHECK err_t backup_file_write_value(struct backup_file *f, struct slice part,
                                         struct err_detail *d);
/* Writes the end and flushes the stream. Readers refuse a file without it. */
MUST_CHECK err_t backup_file_finish(struct backup_file *f, bool is_partial, struct err_detail *d);

/* -- reading ----------------------------------------------------------------------------------- */

/* As backup_file_create(). ERR_CORRUPT here and below: the file is truncated, damaged or no backup.
 * ERR_FORMAT: this program cannot read it. */
MUST_CHECK err_t backup_file_open(struct backup_file *f, FILE *stream, const char *name,
                                  struct backup_file_info *ret, struct err_detail *d);
/* Skips what is left of the last value. *ret_some is false at the end of a complete file. */
MUST_CHECK err_t backup_file_read_item(struct backup_file *f, struct backup_file_item *ret,
                                       bool *ret_some, struct err_detail *d);
/* Returns the next piece of the item's value; empty after the last. Valid until the next call. */
MUST_CHECK err_t backup_file_read_value(struct backup_file *f, struct slice *ret,
                                        struct err_detail *d);
/* True if the next item needs another read from the stream, which may wait. */
bool backup_file_is_drained(const struct backup_file *f);
