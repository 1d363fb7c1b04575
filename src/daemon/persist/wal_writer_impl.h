/*
 * wal_writer_impl.h - declares the state that the log writer shares with its error handling.
 */
#pragma once
#include "base/buf.h"
#include "daemon/persist/wal_writer.h"
#include "disk/wal.h"
#include "settings/settings.h"
#include <pthread.h>

#define BLOCK_SPANS    512        /* most pieces of memory in a block */
#define FLUSHES_UNTOLD UINT64_MAX /* of a segment that has no block yet */

struct wal_cursor {
    uint64_t read;    /* entries in front of this are in blocks of the log */
    uint64_t kept;    /* ... and in front of this, no longer in the lane */
    uint64_t head;    /* where the lane ended when this round began */
};

/* The block that is being put together. */
struct draft {
    struct iovec span[BLOCK_SPANS];
    int          spans;
    size_t       bytes;
};

/* What the data directory says of itself. */
enum mark { MARK_CURRENT, MARK_BEHIND, MARK_UNSURE };

struct wal_writer {
    struct wal_writer_config config;
    struct store_ctx        *ctx; /* to end pins */
    struct wal              *log;
    enum settings_fsync      fsync;
    /* between two syncs; 0: there are none, or each round has one */
    usec_t                   every;
    unsigned                 lanes;
    struct wal_cursor       *lane;
    struct draft             draft;
    struct block             flushes; /* as told by the last block */
    struct buf               notes;   /* of the start, until they are written */
    usec_t                   synced;  /* when the log was synced last */
    bool                     dirty;   /* something was written since */
    bool                     loose;   /* ... that is in no lane any more */
    bool                     needed;  /* the segment has what is in no lane any more */
    bool                     failing;
    bool                     skipped; /* something, since it fails */
    usec_t                   retry;   /* then the disk is asked again, unless somebody wishes it */
    _Atomic bool             wants_stop;
    _Atomic uint64_t         bytes;
    _Atomic uint64_t         lacks;
    uint64_t                 covered; /* of lacks; under marking */
    _Atomic enum mark        mark;    /* likewise */
    pthread_mutex_t          marking; /* the data directory as behind, or not */
};

/* Releases the buffered entries that were read.  False if there were none. */
bool wal_writer_release(struct wal_writer *s);

/* A write or fsync failed, for example on a full disk: applies on_disk_error. */
void wal_errors_begin(struct wal_writer *s, usec_t now);
/* A round succeeded: ends the failure, if there was one. */
void wal_errors_end(struct wal_writer *s);
/* Marks the data directory as incomplete until the next snapshot. */
void wal_errors_mark_gap(struct wal_writer *s);
/* Arranges that unreleased entries are written again. */
void wal_errors_rewind(struct wal_writer *s);
/* Drops the buffered entries, so that no client waits for the failed disk. */
void wal_errors_skip(struct wal_writer *s);
