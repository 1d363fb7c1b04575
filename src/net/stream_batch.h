/*
 * stream_batch.h - reads from the ready streams of a loop with one system call, and sends their
 * output with another (uring.h).
 *
 * Owners share their buffers, so they still take their turns one by one:
 *
 * - The batch reads into its own memory, and a stream copies from there instead of calling recv().
 *   Bytes that an owner no longer accepts move to the heap, until it reads again.
 * - A stream with short output calls park() before the send. The owner thus keeps its bytes until
 *   tx_done() reports what the socket took, as if the socket had been full for a moment.
 * - With TLS, the batch's memory holds records. Those that the socket refuses stay in the channel.
 *
 * A stream that is ready alone, is in a handshake or has a full socket makes its own system calls.
 * So does any stream if its owner declines, see struct stream_ops.
 *
 * All calls: the thread of the loop. Tested in t/unit/net/stream_batch.c.
 */
#pragma once
#include "net/loop.h"
#include <stddef.h>
#include <sys/types.h>
#include <sys/uio.h>

#define STREAM_BATCH_BYTES 8192u /* the longest read, and the longest output worth batching */

struct stream;
struct stream_batch;
struct uring;

/* Sets loop->batch. Stores ring; it must outlive the batch. With NULL, each read and send is a
 * system call, but the owners still prefetch together. Fails with ERR_NOMEM. */
MUST_CHECK err_t stream_batch_start(struct loop *loop, struct uring *ring);
/* All streams must be closed. No-op without a batch, like the next two. */
void stream_batch_stop(struct loop *loop);

/* Starts or stops collecting the output of stream_push(). The caller then sends it with
 * stream_batch_flush() in the same iteration. Returns the previous state. */
bool stream_batch_collect(struct loop *loop, bool collects);
/* Sends the collected output, in order. May close streams. Do not call from a stream's callback. */
void stream_batch_flush(struct loop *loop);

/* -- for stream.c ------------------------------------------------------------------------------ */

/* Takes over the turn of a readable stream. Returns false if no other watcher is ready. */
bool stream_batch_add_reader(struct stream_batch *b, struct stream *s);
/* Takes over the send at the end of a turn; the caller then parks the owner. False if declined. */
bool stream_batch_add_sender(struct stream_batch *b, struct stream *s);
/* As recv(), for a stream with has_input. */
ssize_t stream_batch_take(struct stream_batch *b, struct stream *s, struct iovec space);
/* Forgets a stream that closes. */
void stream_batch_remove(struct stream_batch *b, struct stream *s);
