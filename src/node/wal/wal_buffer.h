/*
 * wal_buffer.h - buffers store changes for the write-ahead log.
 *
 * Each thread that changes records has a ring buffer ("queue"). It appends entries (proto/block.h)
 * in order, with the key still locked. One writer thread drains all buffers without parsing them.
 * Large values are not copied: their items stay pinned until they are written. A nearly full buffer
 * causes backpressure, not loss: wal_buffer_has_room(). Only a disk that hangs can change that.
 *
 * Invariant: a disk that hangs takes only a small share of the store's memory. A pinned value keeps
 * its memory after it is replaced or removed, and the store would evict live keys instead. So all
 * buffers together pin at most an eighth of the memory limit, plus the work that they have already
 * admitted. Each buffer has an equal part. A buffer without pins admits a value of any size.
 *
 * With fsync=always, the reply to a write waits for the disk, but the worker does not (wal_wait.h).
 * Other clients may read the new value before it is durable.
 */
#pragma once
#include "base/err.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

struct wal_buffer;

/* What the producers do about a writer that hangs in the disk (wal_hang.h). */
enum wal_buffer_hang {
    WAL_BUFFER_WAITS,   /* for room and for fsync, as always */
    WAL_BUFFER_GOES_ON, /* nothing waits, and entries that do not fit count as missed */
    WAL_BUFFER_REFUSES, /* as with wal_buffer_set_read_only() */
};

struct wal_buffer_config {
    struct store *store;
    unsigned      queues;     /* one per worker, and one for the maintenance thread */
    size_t        queue_bytes; /* per buffer, a power of two; 0: the maximum, 8 MiB */
};

/* Returns the queue_bytes with which the buffers of so many workers fit total bytes, if any do. */
size_t wal_buffer_queue_bytes(size_t total, int64_t workers);
/* Returns NULL if out of memory. */
struct wal_buffer *wal_buffer_new(const struct wal_buffer_config *config);
/* All its threads must have ended. ctx unpins values; NULL if the store is freed too. j may be
 * NULL. */
void wal_buffer_free(struct wal_buffer *j, struct store_ctx *ctx);

/* -- the producer thread ----------------------------------------------------------------------- */

/* True if there is room for the changes of one command, or one frame from another node. Always
 * true with WAL_BUFFER_GOES_ON. */
bool wal_buffer_has_room(const struct wal_buffer *j, unsigned queue);
/* True if so many bytes of copied entries fit besides those changes. It counts
 * wal_buffer_expected_max() at most, so an empty buffer always has room. */
bool wal_buffer_has_room_beyond(const struct wal_buffer *j, unsigned queue, size_t bytes);
size_t wal_buffer_expected_max(const struct wal_buffer *j);
/* True if so much waits for the disk that work which can wait should leave the rest of the buffer
 * to commands. The buffer is then also urgent. Always false with WAL_BUFFER_GOES_ON. */
bool wal_buffer_is_behind(const struct wal_buffer *j, unsigned queue);
/* Logs a record. The key must be locked. Copies the value, or takes its own pin. */
void wal_buffer_put(struct wal_buffer *j, unsigned queue, struct store_ctx *ctx,
                    const struct store_record *record);
/* Logs the record's expiry time, without its value. j may be NULL. */
void wal_buffer_put_touch(struct wal_buffer *j, unsigned queue, struct store_ctx *ctx,
                          const struct store_record *record);
/* Logs a transaction's result if store_txn_record_plain() applies. Otherwise returns false. */
bool wal_buffer_put_plain(struct wal_buffer *j, unsigned queue, const struct store_txn *t);
/* Logs the removal of the key with this hash, up to this version. */
void wal_buffer_put_note(struct wal_buffer *j, unsigned queue, uint64_t hash, uint64_t version);
/* Logs a state of a key that the store lacks, so that no earlier state is recovered. j may be
 * NULL. */
void wal_buffer_put_absence(struct wal_buffer *j, unsigned queue, struct store_ctx *ctx,
                            const struct store_record *r);
/* Logs a deletion by prefix. */
void wal_buffer_put_removal(struct wal_buffer *j, unsigned queue, const struct removal_note *note);
/* Logs the records that ctx has evicted or moved out since the last call, as far as there is
 * room. An evicted record may safely reappear; deletes are logged by the other functions. */
void wal_buffer_put_evicted(struct wal_buffer *j, unsigned queue, struct store_ctx *ctx);
/* Calls store_merge() and logs the result. */
enum store_merged wal_buffer_merge(struct wal_buffer *j, unsigned queue, struct store_ctx *ctx,
                                   struct store_record *record);
/* Forces a block to be written after flush_all; every block carries the flush state. */
void wal_buffer_put_flush(struct wal_buffer *j, unsigned queue);
/* True if the writer should wake: a client waits for fsync or room, or soon will. Any thread. */
bool wal_buffer_is_urgent(const struct wal_buffer *j, unsigned queue);
/* Sets whether sessions of this worker are waiting: see wal_buffer_take_awaited(). */
void wal_buffer_await(struct wal_buffer *j, unsigned queue, bool waits);

/* Count the replies that have waited long for fsync, and return their number. Any thread. */
void wal_buffer_note_slow_sync(struct wal_buffer *j);
int64_t wal_buffer_slow_syncs(const struct wal_buffer *j);

/* Returns the total bytes appended. They are durable once wal_buffer_is_synced() is true for
 * this position, unless on_disk_error=continue applies. Any thread. */
uint64_t wal_buffer_position(const struct wal_buffer *j, unsigned queue);
bool wal_buffer_is_synced(const struct wal_buffer *j, unsigned queue, uint64_t position);

/* -- the writer -------------------------------------------------------------------------------- */

unsigned wal_buffer_queues(const struct wal_buffer *j);
/*
 * Fills up to max (at least 16) spans with whole entries, starting at from, and returns their
 * number. *ret_end is the end position and *ret_bytes the length. Consumes nothing. The spans are
 * valid until wal_buffer_release().
 *
 * Short entries come in pieces of at most 256 KiB plus one entry. Only the first piece or large
 * value may exceed `bytes`. Read the store's flush state after this call, so that the block
 * includes the flushes announced by wal_buffer_put_flush().
 *
 * If the buffer is empty, *ret_end is from. A value with more than max pieces is copied. If that
 * runs out of memory, it is skipped and counted as missed, so *ret_end may advance without spans.
 *
 * The writer reads the buffers round-robin, each up to its current wal_buffer_position(). So a
 * record is at most one round behind another thread's record that replaced it.
 */
int wal_buffer_read(struct wal_buffer *j, unsigned queue, uint64_t from, size_t bytes,
                    struct iovec *iov, int max, uint64_t *ret_end, size_t *ret_bytes);
/* Frees the entries before position. ctx is the writer's, to unpin values. */
void wal_buffer_release(struct wal_buffer *j, unsigned queue, uint64_t position,
                        struct store_ctx *ctx);
/* Marks them as durable, or as lost (on_disk_error=continue). Waiting replies may be sent. */
void wal_buffer_synced(struct wal_buffer *j, unsigned queue, uint64_t position);
/* Call after those two. Returns true if the producer must be woken, and clears the flag. */
bool wal_buffer_take_awaited(struct wal_buffer *j, unsigned queue);
/* Returns the number of entries dropped since the last call. If there are any, the log is
 * incomplete until the next snapshot. */
uint64_t wal_buffer_take_missed(struct wal_buffer *j);
/* Sets whether writes are refused (on_disk_error=readonly). Any thread. */
void wal_buffer_set_read_only(struct wal_buffer *j, bool refuse);
bool wal_buffer_is_read_only(const struct wal_buffer *j);

/* -- the thread that watches the writer -------------------------------------------------------- */

/* The caller then wakes the producers. */
void wal_buffer_set_hang(struct wal_buffer *j, enum wal_buffer_hang what);
