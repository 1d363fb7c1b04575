#include "net/channel.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

ssize_t
channel_recv(struct channel *c, void *buf, size_t size)
{
    return c->tls != NULL ? tls_recv(c->tls, buf, size) : recv(c->fd, buf, size, 0);
}

ssize_t
channel_send(struct channel *c, struct iovec *iov, int count)
{
    struct msghdr msg = { .msg_iov = iov, .msg_iovlen = (size_t)count };

    if (c->tls != NULL) {
        return tls_send(c->tls, iov, count);
    }
    if (count == 1) {
        return send(c->fd, iov->iov_base, iov->iov_len, MSG_NOSIGNAL);
    }
    return sendmsg(c->fd, &msg, MSG_NOSIGNAL);
}

int
channel_flush(struct channel *c)
{
    return c->tls != NULL ? tls_flush(c->tls) : 1;
}

bool
channel_is_sent(const struct channel *c)
{
    return c->tls == NULL || tls_is_sent(c->tls);
}

int
channel_send_all(struct channel *c, struct slice bytes)
{
    while (bytes.len > 0) {
        struct iovec iov = { .iov_base = (void *)(uintptr_t)bytes.ptr, .iov_len = bytes.len };
        ssize_t n = channel_send(c, &iov, 1);

        if (n < 0 && errno != EINTR) {
            return -1;
        }
        bytes = slice_from(bytes, n < 0 ? 0 : (size_t)n);
    }
    switch (channel_flush(c)) {
    case 1:
        return 0;
    case 0:
        errno = EAGAIN;
        break;
    }
    return -1;
}

bool
channel_has_more(const struct channel *c)
{
    return c->tls != NULL && tls_has_more(c->tls);
}

const char *
channel_error(const struct channel *c, char out[TLS_ERROR_TEXT])
{
    return c->tls != NULL && errno == EPROTO ? tls_error(c->tls, out) : strerror(errno);
}

void
channel_drop_tls(struct channel *c)
{
    if (c->tls != NULL) {
        tls_abort(c->tls);
        tls_free(c->tls);
        c->tls = NULL;
    }
}

void
channel_close(struct channel *c)
{
    if (c->fd < 0) {
        return;
    }
    tls_free(c->tls);
    (void)close(c->fd);
    *c = channel_of(-1);
}
