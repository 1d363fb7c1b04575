#include "daemon/peer/peer_dial.h"
#include "daemon/peer/peer_auth.h"

#include <assert.h>
#include <errno.h>
#include <stddef.h>
#include <sys/socket.h>

#define ECHO_PART (4u << 10) /* bytes read at once */

enum link_error
peer_dial_fault(int error)
{
    switch (error) {
    case 0:
        return PEER_FAULT_NONE;
    case ECONNREFUSED:
        return PEER_FAULT_REFUSED;
    case ETIMEDOUT:
        return PEER_FAULT_TIMEOUT;
    case ENETUNREACH:
    case EHOSTUNREACH:
    case ENETDOWN:
    case EHOSTDOWN:
    case EACCES:
    case EPERM:
    case EINVAL:
    case EAFNOSUPPORT:
        return PEER_FAULT_UNREACHABLE;
    case EMFILE:
    case ENFILE:
    case ENOMEM:
    case ENOBUFS:
    case EADDRNOTAVAIL:
    case EAGAIN:
        return PEER_FAULT_RESOURCES;
    default:
        return PEER_FAULT_RESET;
    }
}

/* Makes c idle.  Returns the channel, possibly closed; the caller owns it. */
static struct channel
call_end(struct peer_dial *c)
{
    struct channel channel = c->channel;

    assert(c->loop != NULL);
    connect_cancel(&c->connect);
    if (channel.fd >= 0) {
        ev_io_stop(c->loop->ev, &c->io);
    }
    ev_timer_stop(c->loop->ev, &c->timer);
    c->channel = channel_of(-1);
    c->loop = NULL;
    return channel;
}

static void
call_fail(struct peer_dial *c, const struct peer_hello *answer, enum link_error fault)
{
    struct channel channel = call_end(c);

    assert(fault != PEER_FAULT_NONE);
    if (c->sent > 0) { /* else the kernel would retransmit these bytes for minutes */
        struct linger at_once = { .l_onoff = 1, .l_linger = 0 };

        (void)setsockopt(channel.fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
    }
    channel_close(&channel);
    c->done(c->arg, &channel, answer, fault);
}

static void
call_fail_with(struct peer_dial *c, int error)
{
    c->error = error;
    call_fail(c, NULL, peer_dial_fault(error));
}

/* Handles an error or EOF (error 0).  Before the first reply byte, this may be a TLS rejection. */
static void
call_break(struct peer_dial *c, int error)
{
    char why[PEER_AUTH_TEXT];

    c->error = error;
    if (c->channel.tls != NULL && error == EPROTO && tls_peer_is_plain(c->channel.tls)) {
        call_fail(c, NULL, PEER_FAULT_MALFORMED);
        return;
    }
    if (c->channel.tls != NULL && c->got == 0) {
        c->why = peer_auth_error_text(c->peer_auth, c->channel.tls, error, why);
        call_fail(c, NULL, PEER_FAULT_UNTRUSTED);
        return;
    }
    call_fail(c, NULL, error == 0 ? PEER_FAULT_ENDED : peer_dial_fault(error));
}

/* Validates the peer's hello. */
static enum link_error
answer_judge(const struct peer_dial *c, const struct peer_hello *answer)
{
    static const enum link_error fault[] = {
        [PEER_WELCOME] = PEER_FAULT_NONE, [PEER_LABEL] = PEER_FAULT_LABEL,
        [PEER_VERSION] = PEER_FAULT_VERSION, [PEER_BUSY] = PEER_FAULT_BUSY,
        [PEER_SELF] = PEER_FAULT_SELF, [PEER_PLAIN] = PEER_FAULT_PLAIN,
        [PEER_KEY] = PEER_FAULT_UNTRUSTED, [PEER_TENANT] = PEER_FAULT_UNTRUSTED,
    };
    enum peer_verdict verdict = answer->verdict;
    node_id callee = c->asks_relay ? c->relay : c->callee;

    if (verdict == PEER_WELCOME) {
        verdict = peer_auth_judge(c->peer_auth, c->channel.tls, &c->said, answer, c->hello);
    }
    if (verdict != PEER_WELCOME) {
        return fault[verdict];
    }
    return callee != 0 && answer->from != callee ? PEER_FAULT_WRONG_NODE : PEER_FAULT_NONE;
}

/* Encodes the hello for the next node on the way, and starts the time for its answer. */
static void
call_prepare(struct peer_dial *c)
{
    struct peer_hello hello = c->said;

    if (c->asks_relay) {
        hello.purpose = PEER_RELAY;
        hello.target = c->callee;
    }
    peer_write_hello(&hello, c->hello);
    c->greeted = false;
    c->got = c->sent = 0;
    ev_timer_again(c->loop->ev, &c->timer);
}

static void
call_succeed(struct peer_dial *c, const struct peer_hello *answer)
{
    struct channel channel = call_end(c);

    if (c->is_redial) {
        peer_auth_note_demand(c->peer_auth);
    }
    c->done(c->arg, &channel, answer, PEER_FAULT_NONE);
}

/* Sends what is left of an echo's bytes.  Returns as channel_flush(). */
static int
echo_send(struct peer_dial *c)
{
    static const char zeros[PEER_ECHO_BYTES];

    while (c->sent < PEER_ECHO_BYTES) {
        struct iovec rest = { (void *)(uintptr_t)zeros, PEER_ECHO_BYTES - c->sent };
        ssize_t n = channel_send(&c->channel, &rest, 1);

        if (n < 0) {
            return errno == EAGAIN || errno == EINTR ? 0 : -1;
        }
        c->sent += (unsigned)n;
    }
    return channel_flush(&c->channel);
}

/* Continues a PEER_ECHO that has been welcomed. */
static void
echo_step(struct peer_dial *c)
{
    int gone = echo_send(c);
    struct peer_hello answer;

    if (gone < 0) {
        call_fail_with(c, errno);
        return;
    }
    ev_io_stop(c->loop->ev, &c->io);
    ev_io_set(&c->io, c->channel.fd, gone > 0 ? EV_READ : EV_WRITE);
    ev_io_start(c->loop->ev, &c->io);
    while (c->got < PEER_HELLO + PEER_ECHO_BYTES) {
        char part[ECHO_PART];
        ssize_t n = gone > 0 ? channel_recv(&c->channel, part, sizeof part) : 0;

        if (gone == 0 || (n < 0 && (errno == EAGAIN || errno == EINTR))) {
            return;
        }
        if (n <= 0) {
            call_break(c, n == 0 ? 0 : errno);
            return;
        }
        c->got += (unsigned)n;
    }
    (void)peer_read_hello(c->hello, &answer); /* it has been read before */
    call_succeed(c, &answer);
}

static void call_open(struct peer_dial *c);
static void call_on_connected(void *arg, int fd, int error);

/* Starts over with TLS. */
static void
call_redial(struct peer_dial *c)
{
    int error;

    ev_io_stop(c->loop->ev, &c->io);
    channel_close(&c->channel);
    c->is_redial = true;
    c->asks_relay = c->relay != 0;
    call_prepare(c);
    error = connect_start(&c->connect, c->loop, &c->addr, c->timeout, call_on_connected, c);
    if (error != 0) {
        call_fail_with(c, error);
    }
}

static void
call_answered(struct peer_dial *c)
{
    struct peer_hello answer;
    enum link_error fault;

    if (!peer_read_hello(c->hello, &answer)) {
        call_fail(c, NULL, PEER_FAULT_MALFORMED);
        return;
    }
    fault = answer_judge(c, &answer);
    if (fault == PEER_FAULT_PLAIN && c->peer_auth != NULL && c->channel.tls == NULL) {
        call_redial(c);
        return;
    }
    if (fault != PEER_FAULT_NONE) {
        call_fail(c, &answer, fault);
        return;
    }
    if (c->asks_relay) {
        c->asks_relay = false;
        channel_drop_tls(&c->channel);
        call_prepare(c);
        call_open(c);
    } else if (c->said.purpose == PEER_ECHO) {
        ev_timer_again(c->loop->ev, &c->timer);
        echo_step(c);
    } else {
        call_succeed(c, &answer);
    }
}

/* Sends the hello after any handshake.  Returns false if not done yet, or on failure. */
static bool
call_greet(struct peer_dial *c)
{
    struct iovec hello = { c->hello, PEER_HELLO };
    int up = c->channel.tls == NULL ? 1 : tls_handshake(c->channel.tls);
    ssize_t n;

    if (up != 1) {
        if (up == 0 || errno != EAGAIN) {
            call_break(c, up == 0 ? 0 : errno);
        }
        return false;
    }
    peer_auth_add_proof(c->peer_auth, c->channel.tls, c->hello);
    /* The hello always fits into a new socket's buffer; a short write is an error. */
    n = channel_send(&c->channel, &hello, 1);
    if (n != PEER_HELLO) {
        call_fail_with(c, n < 0 ? errno : ECONNRESET);
        return false;
    }
    c->greeted = true;
    return true;
}

/* Begins to talk to the next node on the connected socket. */
static void
call_open(struct peer_dial *c)
{
    if (c->is_redial || !peer_auth_sends_plain(c->peer_auth)) {
        c->channel.tls = peer_auth_call(c->peer_auth, c->channel.fd);
        if (c->channel.tls == NULL) {
            call_fail_with(c, ENOMEM);
            return;
        }
    }
    (void)call_greet(c);
}

static void
call_on_readable(struct ev_loop *ev, struct ev_io *w, int events)
{
    struct peer_dial *c = w->data;
    ssize_t n;

    (void)ev;
    (void)events;
    if (c->got >= PEER_HELLO) {
        echo_step(c);
        return;
    }
    if (!c->greeted && !call_greet(c)) {
        return;
    }
    /* Read only the hello: later bytes are for the owner. */
    n = channel_recv(&c->channel, c->hello + c->got, PEER_HELLO - c->got);
    if (n <= 0) {
        if (n == 0 || (errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR)) {
            call_break(c, n == 0 ? 0 : errno);
        }
        return;
    }
    c->got += (unsigned)n;
    assert(c->got <= PEER_HELLO);
    if (c->got == PEER_HELLO) {
        call_answered(c);
    }
}

static void
call_on_connected(void *arg, int fd, int error)
{
    struct peer_dial *c = arg;

    if (fd < 0) {
        call_fail_with(c, error);
        return;
    }
    c->channel = channel_of(fd);
    ev_io_init(&c->io, call_on_readable, fd, EV_READ);
    c->io.data = c;
    ev_io_start(c->loop->ev, &c->io);
    call_open(c);
}

static void
call_on_timer(struct ev_loop *ev, struct ev_timer *w, int events)
{
    (void)ev;
    (void)events;
    call_fail_with(w->data, ETIMEDOUT);
}

enum link_error
peer_dial_start(struct peer_dial *c, struct loop *loop, const struct addr *addr,
                const struct peer_hello *hello, node_id callee, usec_t timeout, call_done done,
                void *arg)
{
    assert(c->loop == NULL && hello->from != 0 && hello->verdict == PEER_WELCOME);
    c->why = NULL;
    c->error = addr->port == 0 /* the address is not known yet */
                   ? EHOSTUNREACH
                   : connect_start(&c->connect, loop, addr, timeout, call_on_connected, c);
    if (c->error != 0) {
        return peer_dial_fault(c->error);
    }
    c->loop = loop;
    c->channel = channel_of(-1);
    c->asks_relay = c->relay != 0;
    c->said = *hello;
    c->callee = callee;
    c->addr = *addr;
    c->timeout = timeout;
    c->is_redial = false;
    c->done = done;
    c->arg = arg;
    ev_timer_init(&c->timer, call_on_timer, 0., (double)timeout / (double)USEC_PER_SEC);
    c->timer.data = c;
    call_prepare(c);
    return PEER_FAULT_NONE;
}

void
peer_dial_cancel(struct peer_dial *c)
{
    struct channel channel;

    if (c->loop != NULL) {
        channel = call_end(c);
        channel_close(&channel);
    }
}
