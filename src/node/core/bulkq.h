/*
 * bulkq.h - sends large values over a link in chunks, to avoid head-of-line blocking.
 *
 * A value above PEER_INLINE_MAX follows its frame in PART frames of PEER_PART_MAX bytes. A chunk
 * starts only when no other frame waits, and values are served round-robin. So a large value delays
 * others by one chunk at most. Bytes are sent from the slab without a copy.
 *
 * A held value is sent only as far as its receiver pulls it (node/forward/forward_pull.h).
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "base/err.h"
#include "base/freelist.h"
#include "proto/peer_control.h"
#include "store/store.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define PEER_PART_MAX (32u << 10) /* bytes */
#define BULKQ_BUCKETS 64u         /* of held values */

struct bulkq_value; /* bulkq.c */

/* A zeroed struct is an empty queue. */
struct bulkq {
    struct bulkq_value *first, *last;
    struct freelist     spare;
    size_t              bytes;     /* of values that may be sent, and are not yet */
    size_t              part_left; /* unsent value bytes of the current chunk */
    unsigned            head_left; /* unsent bytes of its header */
    bool                begun;    /* the chunk is partly sent and must not be interrupted */
    char                head[PEER_HEADER];
    struct bulkq_value *held[BULKQ_BUCKETS]; /* values that await a pull, by id and entry */
};

/* Queues an item's value for entry `first` of frame id. Takes over the caller's pin, and ends it
 * when the value is sent, or at once on failure. Returns false if out of memory. */
MUST_CHECK bool bulkq_add(struct bulkq *l, struct store_ctx *ctx, uint64_t id, uint16_t first,
                          struct item *item);
/* Fills up to max spans of one chunk and returns their number. Valid until the next call. */
int bulkq_iov(struct bulkq *l, const struct store *store, struct iovec *iov, int max);
/* The same after count spans of frames, if those cover all unsent bytes. Returns the new count. */
int bulkq_append_iov(struct bulkq *l, const struct store *store, struct iovec *iov, int count,
                     int max, size_t unsent);
/* True if these spans from bulkq_iov() cover the rest of the chunk. */
bool bulkq_is_complete(const struct bulkq *l, const struct iovec *iov, int count);
/* Consumes up to n sent bytes. Returns how many belonged to the chunk. */
size_t bulkq_done(struct bulkq *l, struct store_ctx *ctx, size_t n);
/* Sends no further chunk of the only value of frame id. The receiver must not expect one. */
void bulkq_cancel(struct bulkq *l, struct store_ctx *ctx, uint64_t id);
void bulkq_drop(struct bulkq *l, struct store_ctx *ctx);

/* As bulkq_add(), but holds the value. */
MUST_CHECK bool bulkq_hold(struct bulkq *l, struct store_ctx *ctx, uint64_t id, uint16_t first,
                           struct item *item);
/* Executes a PULL frame. Returns false if it asks for bytes of a value that is not held. */
bool bulkq_pull(struct bulkq *l, struct store_ctx *ctx, const struct peer_pull *pull);
/* Queues all the rest of held values, because no pull can arrive any more. */
void bulkq_pull_all(struct bulkq *l);
/* Drops the values that have awaited a pull for more than so many seconds. */
void bulkq_shed(struct bulkq *l, struct store_ctx *ctx, uint32_t seconds);
