/*
 * channel.h - one connected socket, plain or under TLS: what recv() and send() are to its owner.
 *
 * A plain value that owns its two members: who hands it on forgets it.  It may move to another
 * thread between calls.  All calls: its owner's thread.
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

/* A plain one. */
static inline struct channel
channel_of(int fd)
{
    return (struct channel){ .fd = fd };
}

/*
 * As recv(): bytes, 0 at the end, or -1 and errno.  Under TLS the handshake goes on behind EAGAIN,
 * and EPROTO is an error of TLS, see tls_error().
 */
ssize_t channel_recv(struct channel *c, void *buf, size_t size);
/* As sendmsg(), without SIGPIPE: how many bytes are taken, or -1 and errno. */
ssize_t channel_send(struct channel *c, struct iovec *iov, int count);
/* Sends what was taken and is still here: 1, there is nothing left; 0, the socket is full, go on
 * when it has room; -1 and errno.  Call it after each channel_recv() and channel_send(). */
int channel_flush(struct channel *c);
/* Behind a 1 of it: the end may be said.  False: when the socket has room. */
bool channel_is_sent(const struct channel *c);
/* Sends all of it over a socket that may wait: 0, or -1 and errno (EAGAIN: it took too long). */
int channel_send_all(struct channel *c, struct slice bytes);
/* There are bytes that the socket does not show any more: read on without waiting for it. */
bool channel_has_more(const struct channel *c);
/* What errno means behind a call that failed, in words; in out, or a text that stays.  */
const char *channel_error(const struct channel *c, char out[TLS_ERROR_TEXT]);
/* Says goodbye as far as that goes without waiting, and closes; a closed one is fine. */
void channel_close(struct channel *c);
