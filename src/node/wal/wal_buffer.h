/*
 * wal_buffer.h - what becomes of the store, on its way to a log.
 *
 * Every thread that changes records has a lane: a ring of bytes that it writes entries into
 * (proto/block.h), in the order in which it changed them, with the key still locked.  One other
 * thread, the writer, takes what is there and writes it down; it need not understand it.  Long
 * values are not copied: their item is pinned until they are written.
 *
 * A lane that is nearly full is back-pressure, not loss: wal_buffer_has_room().
 *
 * With `always`, what a session is answered after a change waits until that is on the disk; the
 * worker's loop does not.  Others may read the new value before: only who made it is promised
 * anything.  wal_wait.h says how that is done.
 */
#pragma once
#include "base/err.h"
#include "store/store.h"
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

struct wal_buffer;
struct worker;

struct wal_buffer_config {
    struct store *store;
    unsigned      lanes;      /* one for each worker, and one for the upkeep thread */
    size_t        lane_bytes; /* of a ring, a power of two; 0: 8 MiB, the most */
    bool          always;     /* answers wait for the disk */
};

/* NULL without memory.  Gives. */
struct wal_buffer *wal_buffer_new(const struct wal_buffer_config *config);
/* Its threads have ended.  ctx: to give pinned values back; NULL: the store goes as well.  NULL is
 * fine. */
void wal_buffer_free(struct wal_buffer *j, struct store_ctx *ctx);

/* -- a lane's own thread ----------------------------------------------------------------------- */

/* True if a command, or a frame of another node, may change something now: there is room for what
 * comes of it. */
bool wal_buffer_has_room(const struct wal_buffer *j, unsigned lane);
/* What a transaction made of its key.  The key is locked; the value is lent, or pinned (a pin of
 * its own is taken). */
void wal_buffer_put(struct wal_buffer *j, unsigned lane, struct store_ctx *ctx,
                    const struct store_record *record);
/* The same for what the transaction made of its key, if that is plain: see
 * store_txn_record_plain().  False: it is not, and nothing is done. */
bool wal_buffer_put_plain(struct wal_buffer *j, unsigned lane, const struct store_txn *t);
/* What is there of the key with this hash, up to this version, is gone. */
void wal_buffer_put_note(struct wal_buffer *j, unsigned lane, uint64_t hash, uint64_t version);
/*
 * What left the store of this ctx without a successor since the last call: evicted, moved out.
 * Only as far as there is room: an evicted record that comes back is no lie, since what somebody
 * was promised to be gone is told by the others here.
 */
void wal_buffer_put_evicted(struct wal_buffer *j, unsigned lane, struct store_ctx *ctx);
/* store_merge(), and what came of it. */
enum store_merged wal_buffer_merge(struct wal_buffer *j, unsigned lane, struct store_ctx *ctx,
                                   struct store_record *record);
/* Nothing was changed that a record tells, but the writer is to write a block all the same: after a
 * flush, which every block tells. */
void wal_buffer_put_flush(struct wal_buffer *j, unsigned lane);
/* True if the writer should not sleep on: somebody waits for the disk, or for room, or soon will.
 * Any thread. */
bool wal_buffer_is_urgent(const struct wal_buffer *j, unsigned lane);
/* Sessions of this lane's worker wait, or none does any more: see wal_buffer_take_awaited(). */
void wal_buffer_await(struct wal_buffer *j, unsigned lane, bool waits);

/* Ends a worker's turn: what it evicted is told.  True if the writer is to be woken.  False without
 * a journal. */
bool wal_buffer_turn_end(struct worker *w);

/* Bytes put into a lane so far: a position.  What lies in front of it is on the disk once
 * wal_buffer_synced() says so.  Any thread. */
uint64_t wal_buffer_position(const struct wal_buffer *j, unsigned lane);
bool wal_buffer_is_synced(const struct wal_buffer *j, unsigned lane, uint64_t position);
bool wal_buffer_is_always(const struct wal_buffer *j);

/* -- the writer -------------------------------------------------------------------------------- */

unsigned wal_buffer_lanes(const struct wal_buffer *j);
/*
 * What lies in a lane from a position on, as at most `max` spans (16 at least) of whole entries;
 * lent until wal_buffer_release().  Returns how many spans; *ret_end is the position behind them,
 * *ret_bytes their length.  Nothing is taken: it may be read again.
 *
 * Short entries come in pieces of 256 KiB at most, and one entry.  No piece or long value is begun
 * that would make it more than `bytes`, but for a first one.  Read first, then ask the store for
 * its flushes: so a block tells those that wal_buffer_put_flush() announced.
 *
 * If nothing is there *ret_end is the position itself.  A value with more pieces than `max` is
 * copied into one; if there is no memory for that it is passed over and counted as missed, and
 * *ret_end may be further on with no spans.
 *
 * The writer goes from lane to lane, and reads each up to the wal_buffer_position() that it finds
 * there.  Then a record is never more than one such round behind another thread's that replaced it.
 */
int wal_buffer_read(struct wal_buffer *j, unsigned lane, uint64_t from, size_t bytes,
                    struct iovec *iov, int max, uint64_t *ret_end, size_t *ret_bytes);
/* Entries in front of that position need not be read again: their room is free.  ctx: the writer's,
 * to end pins. */
void wal_buffer_release(struct wal_buffer *j, unsigned lane, uint64_t position,
                        struct store_ctx *ctx);
/* ... and are on the disk, or will never be (on_disk_error=continue): who waits may be answered. */
void wal_buffer_synced(struct wal_buffer *j, unsigned lane, uint64_t position);
/* Behind these two: true if somebody waited, so that the lane's thread is to be woken.  Each time
 * it is told once; who has to wait on says so again. */
bool wal_buffer_take_awaited(struct wal_buffer *j, unsigned lane);
/* Entries that found no room although there should have been some since the last call: what they
 * said is missing in the log until there is a new snapshot. */
uint64_t wal_buffer_take_missed(struct wal_buffer *j);
/* Writes are refused from now on, or no longer (on_disk_error=readonly).  Any thread. */
void wal_buffer_set_read_only(struct wal_buffer *j, bool refuse);
bool wal_buffer_is_read_only(const struct wal_buffer *j);
