#include "daemon/peer/peer_text.h"
#include "daemon/peer/peer_auth.h"
#include "net/client/connector.h"
#include "net/client/dial.h"

#include <errno.h>
#include <string.h>

static err_t
peer_text_fail(const struct peer_text *e, const struct channel *c, const char *address,
               struct err_detail *d)
{
    char why[PEER_AUTH_TEXT];

    if (errno == EAGAIN || errno == EWOULDBLOCK) {
        return err_set(d, ERR_TIMEOUT, "%s: timed out", address);
    }
    return err_set(d, ERR_IO, "%s: %s%s", address, c->tls != NULL ? "it " : "",
                   c->tls != NULL ? peer_auth_error_text(e->peer_auth, c->tls, errno, why)
                                  : strerror(errno));
}

/* Reads exactly len bytes.  Returns false and sets errno on failure. */
static bool
channel_fill(struct channel *c, char *out, size_t len)
{
    while (len > 0) {
        ssize_t n = channel_recv(c, out, len);

        if (n == 0) {
            errno = ECONNRESET;
        }
        if (n <= 0) {
            return false;
        }
        out += n;
        len -= (size_t)n;
    }
    return true;
}

/* Exchanges hellos and checks the verdict. */
static err_t
peer_text_greet(const struct peer_text *e, struct channel *c, const char *address,
                struct err_detail *d)
{
    struct peer_hello h = e->self;
    char hello[PEER_HELLO];
    struct iovec iov = { hello, sizeof hello };

    h.purpose = PEER_TEXT;
    h.verdict = PEER_WELCOME;
    h.worker = (uint16_t)c->fd; /* arbitrary; spreads connections over the workers */
    peer_write_hello(&h, hello);
    if (c->tls != NULL && tls_handshake(c->tls) != 1) {
        return peer_text_fail(e, c, address, d);
    }
    peer_auth_add_proof(e->peer_auth, c->tls, hello);
    if (channel_send(c, &iov, 1) != (ssize_t)sizeof hello || channel_flush(c) != 1 ||
        !channel_fill(c, hello, sizeof hello)) {
        return peer_text_fail(e, c, address, d);
    }
    return peer_read_hello(hello, &h) && h.verdict == PEER_WELCOME &&
                   peer_auth_check_proof(e->peer_auth, c->tls, hello)
               ? ERR_OK
               : err_set(d, ERR_DENIED, "%s: it does not accept this node as a cluster member",
                         address);
}

err_t
peer_text_open(const struct peer_text *e, const char *address, usec_t timeout, struct channel *ret,
               struct err_detail *d)
{
    struct channel c = channel_of(-1);
    err_t error = dial_connect(address, 0, timeout, &c.fd, d);

    if (error) {
        return error;
    }
    connector_limit(&c, timeout);
    if (!peer_auth_sends_plain(e->peer_auth)) {
        c.tls = peer_auth_call(e->peer_auth, c.fd);
        error = c.tls != NULL ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory for TLS");
    }
    if (!error) {
        error = peer_text_greet(e, &c, address, d);
    }
    if (error) {
        channel_close(&c);
        return error;
    }
    *ret = c;
    return ERR_OK;
}
