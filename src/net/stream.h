/*
 * stream.h - drives non-blocking I/O on one connection, with or without TLS.
 *
 * The stream owns the channel and schedules reads and writes; the owner's callbacks implement the
 * protocol.  A loop iteration usually costs one recv() and one send(): replies are written right
 * after the read, EV_WRITE is used only after a short write, and no read is made just for EAGAIN.
 * Streams that are ready together share these system calls if the loop has a stream_batch.h.
 *
 * Up to LOOP_KEEPERS streams of a loop keep their TLS buffers between records.  Another stream
 * replaces one that has read nothing for a second.  Many idle connections thus hold little memory.
 *
 * Backpressure: while output is pending, the stream reads only if wants_more().  A client can thus
 * write a long pipeline before reading, up to the owner's limit.
 *
 * While the owner awaits an asynchronous reply, tx() returns 0, is_over() and has_work() must be
 * false, and rx_space() may be empty.  The owner then calls stream_push(); half-closed and draining
 * streams stay open until it does.
 *
 * All calls: the thread of the loop.
 */
#pragma once
#include "base/clock.h"
#include "net/channel.h"
#include "net/loop.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

/* Why a stream ended. */
enum stream_end {
    STREAM_DONE,   /* orderly close */
    STREAM_RESET,  /* the socket failed */
    STREAM_NOMEM,  /* park() ran out of memory */
    STREAM_KILLED, /* stream_kill() */
};

/* The owner's callbacks; arg is from stream_start(). */
struct stream_ops {
    /* Returns the receive buffer, or {NULL, 0} to pause reading. */
    struct iovec (*rx_space)(void *arg);
    /* True if more input is wanted although replies wait to be sent: rx_space() has room. */
    bool (*wants_more)(void *arg);
    /* In place of rx_space(): offers up to max spaces for the rest of a large value.  Returns their
     * number, which is 0 outside of one.  May be NULL. */
    int (*rx_spans)(void *arg, struct iovec *iov, int max);
    /* n > 0 bytes were read into that space, or those. */
    void (*rx)(void *arg, size_t n, usec_t now);
    /* The peer sends no more. */
    void (*rx_end)(void *arg);
    /* Provides up to max spans to send, valid until tx_done().  Returns their count. */
    int (*tx)(void *arg, struct iovec *iov, int max);
    /* The first n of those bytes were sent. */
    void (*tx_done)(void *arg, size_t n);
    /* True if deferred input needs resume(), which may be NULL if that never happens. */
    bool (*has_work)(void *arg);
    void (*resume)(void *arg, usec_t now);
    /* Ends the work of this iteration.  False if out of memory, which closes the connection. */
    bool (*park)(void *arg);
    /* True if the connection is finished and should close. */
    bool (*is_over)(void *arg);
    /* Last callback, after close(); the owner may free the stream.  tls_error() still works. */
    void (*closed)(void *arg, enum stream_end why);
    /* The socket has failed.  True if the owner has dropped its output, and wants the rest of the
     * input.  May be NULL. */
    bool (*survives_reset)(void *arg);
    /* The TLS handshake has completed.  May be NULL. */
    void (*shaken)(void *arg);
    /* True if unsent bytes hold scarce memory: the kernel then takes them beyond
     * LISTENER_UNSENT_MAX, as far as its send buffer allows.  May be NULL. */
    bool (*must_spill)(void *arg);
    /* True if rx_space() would now offer STREAM_BATCH_BYTES (stream_batch.h).  May be NULL. */
    bool (*may_batch_rx)(void *arg);
    /* True if there is short output, which park() can keep at little cost.  May be NULL. */
    bool (*may_batch_tx)(void *arg);
    /* Shows batched input before the turns of other streams, so that the owner can prefetch
     * memory.  After all previews, prefetch() is called for the last stream that has returned true.
     * Both may be NULL. */
    bool (*preview)(void *arg, struct slice input);
    void (*prefetch)(void *arg);
};

/* One per connection, so keep it small.  Zeroed: not started. */
struct stream {
    struct ev_io io;
    struct tls *tls; /* NULL: plain */
    struct loop *loop;
    const struct stream_ops *ops;
    void *arg;
    struct loop_job job; /* queued while has_work() */
    int16_t error;       /* errno for STREAM_RESET, else 0; EPROTO: TLS error */
    uint8_t reader;      /* its place among the readers of the loop's batch, from 1; 0: none */
    uint8_t sender;      /* ... among the senders */
    bool has_input;      /* the batch has read bytes that rx() has not got yet */
    bool eof;            /* rx_end() was called */
    bool draining;       /* ends as soon as nothing is left to read or send */
    bool spilling : 1;   /* the kernel's limit is lifted, see must_spill() */
    bool is_in_value : 1; /* rx_spans() offered space when last asked */
};

/* Takes ownership of the non-blocking channel and starts reading.  During a TLS handshake,
 * output waits and only park() is called.  Stores the pointers ops and arg. */
void stream_start(struct stream *s, struct loop *loop, struct channel channel,
                  const struct stream_ops *ops, void *arg);
/* Resumes I/O because the owner has output or accepts input again; ends with park().  May close
 * and free the stream.  Do not call from one of its callbacks. */
void stream_push(struct stream *s);
/* The same, but only sends: deferred input waits for its own turn. */
void stream_turn_end(struct stream *s);
/* Serves the input that has already arrived, then closes.  May free the stream. */
void stream_drain(struct stream *s);
/* Closes as if the socket had failed with this errno.  May free the stream. */
void stream_fail(struct stream *s, int error);
/* Closes at once.  May free the stream. */
void stream_kill(struct stream *s);
/* The same, and discards data that the kernel has not delivered. */
void stream_abort(struct stream *s);
/* Returns the time since the kernel last sent data to the peer; INT64_MAX if it is not TCP. */
usec_t stream_stalled_for(const struct stream *s);
/* True if TCP recovers from congestion, and has had an acknowledgement within that time.  A peer
 * that is busy or paused causes no loss, and one that is cut off acknowledges nothing. */
bool stream_is_losing(const struct stream *s, usec_t within);
/* True during the TLS handshake. */
bool stream_is_shaking(const struct stream *s);

/* Limits unsent bytes in the kernel (TCP_NOTSENT_LOWAT), which bounds the delay of the next
 * message.  No-op if unsupported. */
void stream_limit_unsent(struct stream *s, int bytes);
