#include "daemon/peer/peer_text.h"
#include "daemon/peer/peer_dial.h"
#include "net/client/connector.h"
#include "net/sockaddr.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

/* A dial in an event loop of its own, which the calling thread runs. */
struct attempt {
    struct loop        loop;
    struct peer_dial   dial;
    const char        *address;
    struct channel     channel;
    err_t              error;
    struct err_detail *detail;
};

static err_t
failure_describe(const struct attempt *a, bool is_answered)
{
    if (is_answered) {
        return err_set(a->detail, ERR_DENIED,
                       "%s: it does not accept this node as a cluster member", a->address);
    }
    if (a->dial.error == ETIMEDOUT) {
        return err_set(a->detail, ERR_TIMEOUT, "%s: timed out", a->address);
    }
    if (a->dial.why != NULL) {
        return err_set(a->detail, ERR_IO, "%s: it %s", a->address, a->dial.why);
    }
    return err_set(a->detail, ERR_IO, "%s: %s", a->address,
                   strerror(a->dial.error != 0 ? a->dial.error : ECONNRESET));
}

static void
attempt_on_dialed(void *arg, const struct channel *channel, const struct peer_hello *answer,
                  enum link_error fault)
{
    struct attempt *a = arg;

    a->channel = *channel;
    if (fault != PEER_FAULT_NONE) {
        a->error = failure_describe(a, answer != NULL || fault == PEER_FAULT_MALFORMED);
    }
    loop_stop(&a->loop);
}

err_t
peer_text_open(const struct peer_text *e, const char *address, usec_t timeout, struct channel *ret,
               struct err_detail *d)
{
    static _Atomic uint16_t opened; /* spreads the connections over the peer's workers */
    struct attempt          a = { .dial.peer_auth = e->peer_auth, .address = address, .detail = d };
    struct peer_hello       hello = e->self;
    struct addr             to;

    if (hello.from == 0 || !sockaddr_parse(address, &to)) {
        return err_set(d, ERR_INVALID, "%s: not the address of a cluster member", address);
    }
    if (loop_init(&a.loop)) {
        return err_set(d, ERR_NOMEM, "%s: out of file descriptors or memory", address);
    }
    hello.purpose = PEER_TEXT;
    hello.worker = opened++;
    if (peer_dial_start(&a.dial, &a.loop, &to, &hello, 0, timeout, attempt_on_dialed, &a)) {
        a.error = failure_describe(&a, false);
    } else {
        loop_run(&a.loop);
    }
    loop_fini(&a.loop);
    if (!a.error && fcntl(a.channel.fd, F_SETFL, 0) < 0) { /* blocking */
        a.error = err_set(d, ERR_IO, "%s: fcntl(): %s", address, strerror(errno));
        channel_close(&a.channel);
    }
    if (!a.error) {
        connector_limit(&a.channel, timeout);
        *ret = a.channel;
    }
    return a.error;
}
