/*
 * channel.h - sends and receives on a connected socket, with or without TLS.
 *
 * A channel is a plain value that owns its members; passing it on transfers ownership.  All calls:
 * the owner's thread, which may change between calls.  Tested in t/unit/net/stream_tls.c.
 */
#pragma once
#include "base/slice.h"
#include "net/tls/tls.h"
#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>
#include <sys/uio.h>

struct channel {
    int         fd;  /* -1: closed */
    struct tls *tls; /* NULL: plain */
};

/* Returns a channel without TLS. */
static inline struct channel
channel_of(int fd)
{
    return (struct channel){ .fd = fd };
}

/* As recv().  With TLS, EAGAIN may mean an unfinished handshake, and EPROTO is a TLS error; see
 * tls_error(). */
ssize_t channel_recv(struct channel *c, void *buf, size_t size);
/* As sendmsg(), without SIGPIPE. */
ssize_t channel_send(struct channel *c, struct iovec *iov, int count);
/* Sends buffered output.  Returns 1 if done, 0 if the socket is full (retry when writable), or
 * -1 and errno.  Call after each channel_recv() and channel_send(). */
int channel_flush(struct channel *c);
/* After channel_flush() returned 1: true if closing loses no data.  Else wait until writable. */
bool channel_is_sent(const struct channel *c);
/* Sends all bytes on a blocking socket.  Returns 0, or -1 and errno (EAGAIN: timeout). */
int channel_send_all(struct channel *c, struct slice bytes);
/* True if input is buffered that poll() does not report. */
bool channel_has_more(const struct channel *c);
/* Describes errno after a failed call.  Returns out or a static string. */
const char *channel_error(const struct channel *c, char out[TLS_ERROR_TEXT]);
/* Ends TLS without an alert, and keeps the socket.  Neither side may have a record under way. */
void channel_drop_tls(struct channel *c);
/* Shuts TLS down without blocking, and closes the socket.  No-op if closed. */
void channel_close(struct channel *c);
