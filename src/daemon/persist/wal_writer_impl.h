/*
 * wal_writer_impl.h - declares the state that the log writer shares with its error handling.
 */
#pragma once
#include "base/buf.h"
#include "daemon/persist/wal_writer.h"
#include "disk/wal.h"
#include "node/wal/wal_buffer.h"
#include "settings/settings.h"
#include <pthread.h>

#define BLOCK_SPANS    512        /* maximum iovecs per block */
#define FLUSHES_UNTOLD UINT64_MAX /* of a segment that has no block yet */

struct wal_cursor {
    uint64_t read;    /* entries before this position are written */
    uint64_t kept;    /* entries before this position are released from the buffer */
    uint64_t head;    /* end of the buffer at the start of this round */
};

/* The block that is being put together. */
struct draft {
    struct iovec span[BLOCK_SPANS];
    int          spans;
    size_t       bytes;
};

/* State of the data directory's "incomplete" marker. */
enum mark { MARK_CURRENT, MARK_BEHIND, MARK_UNSURE };

/* What wal_writer_check_files() has found. */
struct file_survey {
    uint64_t missing;    /* segments */
    uint64_t first, end; /* the newest snapshot, and the current segment; 0: unknown */
    uint64_t stamp;      /* file_list_stamp() for these two */
};

struct wal_writer {
    struct wal_writer_config config;
    struct store_ctx        *ctx; /* to unpin items */
    struct wal              *log;
    enum settings_fsync      fsync;
    /* Sync interval; 0: never, or in every round. */
    usec_t                   every;
    unsigned                 queues;
    struct wal_cursor       *queue;
    struct draft             draft;
    struct block             flushes; /* as recorded in the last block */
    struct buf               notes;   /* from recovery, until written */
    usec_t                   synced;  /* when the log was synced last */
    bool                     dirty;   /* there are unsynced writes */
    bool                     loose;   /* some of them are no longer buffered */
    bool                     needed;  /* the segment has entries that are no longer buffered */
    _Atomic bool             failing;
    _Atomic bool             hangs;   /* see wal_writer_set_hanging() */
    enum wal_buffer_hang     on_hang; /* of that caller's thread */
    bool                     skipped; /* entries were dropped during this failure */
    usec_t                   retry;   /* time of the next attempt, unless one is requested */
    _Atomic bool             wants_stop;
    _Atomic uint64_t         bytes;
    _Atomic uint64_t         lacks;
    struct file_survey       files;
    uint64_t                 covered; /* gaps closed by a snapshot */
    _Atomic enum mark        mark;    /* see marking */
    pthread_mutex_t          marking; /* protects covered and mark */
};

/* Releases the buffered entries that were read.  False if there were none. */
bool wal_writer_release(struct wal_writer *s);

/* A write or fsync failed, for example on a full disk: applies on_disk_error. */
void wal_errors_begin(struct wal_writer *s, usec_t now);
/* A round succeeded: ends the failure, if there was one. */
void wal_errors_end(struct wal_writer *s);
/* Marks the data directory as incomplete until the next snapshot. */
void wal_errors_mark_gap(struct wal_writer *s);
/* Does that if the buffers have dropped entries.  Returns false otherwise. */
bool wal_errors_mark_missed(struct wal_writer *s);
/* Arranges that unreleased entries are written again. */
void wal_errors_rewind(struct wal_writer *s);
/* Drops the buffered entries, so that no client waits for the failed disk. */
void wal_errors_skip(struct wal_writer *s);
