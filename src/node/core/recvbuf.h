/*
 * recvbuf.h - buffers the unparsed input of one connection.
 *
 * Input is read into the worker's receive buffer. Any remainder moves to a heap buffer when the
 * connection yields. A short remainder is copied in front of the next read, which frees that buffer
 * early. A long one (a large multiget) grows in place, so n bytes cost O(n) however they arrive.
 *
 * All calls: the worker's thread. Tested in t/unit/node/session/buffers.c.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "base/freelist.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stddef.h>
#include <sys/uio.h>

#define RECVBUF_GATHER_MAX 4096u /* bytes; the limit of a short remainder */

/* A zeroed struct is an empty input. */
struct recvbuf {
    struct slice rest;   /* unparsed; the caller consumes it from the front */
    struct buf   own;
    bool         is_own; /* rest is in own, else in the worker's buffer */
};

/* Returns the space for the next read, in own or in the worker's buffer rx of size bytes.
 * Returns {NULL, 0} if out of memory. Valid until recvbuf_received(). */
struct iovec recvbuf_space(struct recvbuf *in, char *rx, size_t size);
/* Reports n bytes read into that space. */
void recvbuf_received(struct recvbuf *in, char *rx, size_t n);
/* Moves the remainder out of the worker's buffer. Returns false, unchanged, if out of memory.
 * pool: spare buffers with room for any frame, if the remainder is less than a frame; else NULL. */
MUST_CHECK bool recvbuf_detach(struct recvbuf *in, struct freelist *pool);
void recvbuf_clear(struct recvbuf *in);
