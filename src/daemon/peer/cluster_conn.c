#include "daemon/peer/cluster_conn.h"
#include "crypto/secret.h"
#include "daemon/peer/peer_auth.h"
#include "proto/gossip_bytes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#define LENGTH_BYTES 4u          /* length prefix of a state */
#define READ_BYTES   (64u << 10)
#define SYNC_FACTOR  5           /* timeout multiplier for a full state */
#define REQUEST_MAX  256u        /* bytes of a tenant's side of a push/pull */

/* -- closing ----------------------------------------------------------------------------------- */

struct channel
cluster_conn_release(struct cluster_conn *k)
{
    struct channel c = k->channel;

    if (k->events != 0) {
        (void)epoll_ctl(k->all->epoll, EPOLL_CTL_DEL, c.fd, NULL);
    }
    ev_timer_stop(k->all->loop->ev, &k->deadline);
    k->channel = channel_of(-1);
    k->events = 0;
    return c;
}

void
cluster_conn_free(struct cluster_conn *k)
{
    struct cluster_conns *t = k->all;
    struct channel c = cluster_conn_release(k);

    if (c.tls != NULL && k->purpose == PEER_SYNC) { /* states sent over TLS contain the key ring */
        secret_wipe(k->in.ptr, k->in.cap);
        secret_wipe(k->out.ptr, k->out.cap);
    }
    channel_close(&c);
    peer_dial_cancel(&k->dial);
    if (k->next != NULL) {
        k->next->prev = k->prev;
    }
    if (k->prev != NULL) {
        k->prev->next = k->next;
    } else {
        t->first = k->next;
    }
    if (k->calls) {
        t->out--;
    } else if (k->leaves) {
        t->leaving--;
    } else {
        t->in--;
    }
    t->held -= k->held;
    buf_free(&k->in);
    buf_free(&k->out);
    free(k);
}

void
cluster_conn_end(struct cluster_conn *k, enum cluster_conns_end end, int error)
{
    struct cluster_conns *t = k->all;
    struct cluster_conns_result r = {
        .end = end, .purpose = k->purpose, .addr = k->addr, .id = k->id, .error = error,
        .hello = k->hello, .why = k->dial.why,
    };
    bool calls = k->calls;

    cluster_conn_free(k);
    if (calls) {
        t->ops->ended(t->arg, &r);
    }
}

void
cluster_conn_break(struct cluster_conn *k, int error)
{
    struct cluster_conns *t = k->all;
    char why[PEER_AUTH_TEXT];

    if (k->channel.tls != NULL && k->step == CLUSTER_CONN_GREETING && error == EPROTO) {
        t->ops->odd(t->arg, &k->addr, NULL, PEER_WELCOME,
                    peer_auth_error_text(t->peer_auth, k->channel.tls, error, why));
    }
    cluster_conn_end(k, CLUSTER_CONNS_FAILED, error);
}

static void
cluster_conn_on_deadline(struct ev_loop *ev, struct ev_timer *w, int events)
{
    (void)ev;
    (void)events;
    cluster_conn_end(w->data, CLUSTER_CONNS_FAILED, ETIMEDOUT);
}

void
cluster_conn_allow(struct cluster_conn *k, usec_t time)
{
    struct ev_loop *ev = k->all->loop->ev;

    ev_timer_stop(ev, &k->deadline);
    ev_timer_init(&k->deadline, cluster_conn_on_deadline, (double)time / (double)USEC_PER_SEC, 0.);
    k->deadline.data = k;
    ev_timer_start(ev, &k->deadline);
}

/* -- messages ---------------------------------------------------------------------------------- */

/* Appends the reply to an incoming hello.  Returns false if out of memory. */
static bool
cluster_conn_greet(struct cluster_conn *k, enum peer_verdict verdict)
{
    struct peer_hello h = k->all->self;

    if (verdict >= PEER_PLAIN) {
        memset(&h, 0, sizeof h);
    }
    h.purpose = k->purpose;
    h.verdict = verdict;
    if (!buf_reserve(&k->out, PEER_HELLO)) {
        return false;
    }
    peer_write_hello(&h, k->out.ptr + k->out.len);
    if (verdict < PEER_PLAIN) {
        peer_auth_add_proof(k->all->peer_auth, k->channel.tls, k->out.ptr + k->out.len);
    }
    k->out.len += PEER_HELLO;
    return true;
}

/* Appends the local state with its length prefix.  request is the state that it answers. */
static bool
cluster_conn_add_state(struct cluster_conn *k, struct slice request)
{
    const struct cluster_conns *t = k->all;
    size_t at = k->out.len;

    if (!buf_add(&k->out, "\0\0\0\0", LENGTH_BYTES) ||
        !(k->hello.tenant != NULL
              ? t->ops->tenant_state(t->arg, &k->hello, &k->addr, request, &k->out)
              : t->ops->state(t->arg, k->calls, k->channel.tls != NULL, &k->addr, &k->out))) {
        return false;
    }
    (void)put(k->out.ptr + at, k->out.len - at - LENGTH_BYTES, LENGTH_BYTES);
    return true;
}

/* Decodes the length prefix, which must be complete. */
static uint32_t
state_length(const struct cluster_conn *k)
{
    struct input in = { .rest = slice_of(k->in.ptr, k->in.len) };

    return (uint32_t)get(&in, LENGTH_BYTES);
}

/* Gets the received state, or an empty slice if it is incomplete.  False if it is invalid. */
static bool
cluster_conn_state(const struct cluster_conn *k, struct slice *ret)
{
    uint32_t len;

    *ret = (struct slice){ NULL, 0 };
    if (k->in.len < LENGTH_BYTES) {
        return true;
    }
    len = state_length(k);
    if (len == 0 || len > (k->hello.tenant != NULL ? REQUEST_MAX : GOSSIP_STATE_MAX) ||
        k->in.len > LENGTH_BYTES + (size_t)len) {
        return false;
    }
    if (k->in.len == LENGTH_BYTES + (size_t)len) {
        *ret = slice_of(k->in.ptr + LENGTH_BYTES, len);
    }
    return true;
}

/* Returns the verdict on an incoming hello. */
static enum peer_verdict
cluster_conn_judge(const struct cluster_conn *k)
{
    if (k->channel.tls == NULL && !peer_auth_admits(k->all->peer_auth, NULL)) {
        return PEER_PLAIN;
    }
    return peer_auth_judge(k->all->peer_auth, k->channel.tls, &k->all->self, &k->hello, k->in.ptr);
}

static const char *const odd_words[] = {
    [PEER_WELCOME] = "does not use the cluster protocol",
    [PEER_LABEL] = "belongs to another cluster (cluster_name)",
    [PEER_VERSION] = "uses an incompatible protocol version",
    [PEER_BUSY] = "",
    [PEER_SELF] = "uses this node's ID",
    [PEER_PLAIN] = "does not use encryption (cluster_keys)",
    [PEER_KEY] = "has a certificate, but none of this node's keys (cluster_keys)",
    [PEER_TENANT] = "has the key of a tenant that no pool names",
};

/* Returns the verdict on a gateway that has proved a tenant's key. */
static enum peer_verdict
cluster_conn_judge_tenant(struct cluster_conn *k)
{
    const struct cluster_conns *t = k->all;

    k->hello.tenant = tls_tenant(k->channel.tls);
    if (k->verdict == PEER_SELF || t->ops->tenant_greeted == NULL) {
        return PEER_BUSY; /* it is no duplicate of this node, whatever it says */
    }
    return k->verdict == PEER_WELCOME ? t->ops->tenant_greeted(t->arg, &k->hello) : k->verdict;
}

/* -- steps; false means that k has been freed -------------------------------------------------- */

/* Handles the hello of an incoming connection. */
static bool
cluster_conn_answer(struct cluster_conn *k)
{
    struct cluster_conns *t = k->all;

    if (!peer_read_hello(k->in.ptr, &k->hello)) {
        t->ops->odd(t->arg, &k->addr, NULL, PEER_WELCOME, odd_words[PEER_WELCOME]);
        cluster_conn_end(k, CLUSTER_CONNS_FOREIGN, 0);
        return false;
    }
    k->purpose = k->hello.purpose;
    k->verdict = cluster_conn_judge(k);
    buf_shift(&k->in, PEER_HELLO);
    if (k->verdict != PEER_KEY && tls_tenant(k->channel.tls)[0] != '\0') {
        k->verdict = cluster_conn_judge_tenant(k);
    } else if (k->verdict == PEER_WELCOME && !t->ops->greeted(t->arg, false, &k->addr, &k->hello)) {
        k->verdict = PEER_BUSY; /* gossip may yet introduce it; if not, its push/pull is logged */
    }
    if (k->verdict != PEER_WELCOME && k->verdict != PEER_BUSY) {
        t->ops->odd(t->arg, &k->addr, &k->hello, k->verdict, odd_words[k->verdict]);
    }
    if (!cluster_conn_greet(k, k->verdict)) {
        cluster_conn_end(k, CLUSTER_CONNS_FAILED, ENOMEM);
        return false;
    }
    if (k->verdict == PEER_WELCOME && k->purpose == PEER_SYNC) {
        k->step = CLUSTER_CONN_RECEIVING;
        cluster_conn_allow(k, SYNC_FACTOR * t->timeout);
    } else if (k->verdict == PEER_WELCOME && k->purpose == PEER_ECHO) {
        k->step = CLUSTER_CONN_ECHOING;
        cluster_conn_allow(k, t->timeout);
    } else {
        k->step = CLUSTER_CONN_PARTING;
    }
    return true;
}

/* Ends an outgoing connection that got no valid welcome.  answer may be NULL. */
static void
cluster_conn_fail(struct cluster_conn *k, const struct peer_hello *answer, enum link_error fault)
{
    enum cluster_conns_end end = CLUSTER_CONNS_FAILED;

    if (fault == PEER_FAULT_UNTRUSTED && answer != NULL && answer->verdict == PEER_WELCOME) {
        k->hello.verdict = PEER_KEY; /* a local rejection is reported like the peer's */
    }
    if (answer != NULL) {
        end = k->hello.verdict != PEER_WELCOME ? CLUSTER_CONNS_REFUSED : CLUSTER_CONNS_FOREIGN;
    } else if (fault == PEER_FAULT_UNTRUSTED) {
        end = CLUSTER_CONNS_UNTRUSTED;
    } else if (fault == PEER_FAULT_MALFORMED) {
        end = CLUSTER_CONNS_FOREIGN;
    } else if (fault == PEER_FAULT_TIMEOUT && k->dial.greeted) {
        end = CLUSTER_CONNS_SILENT;
    }
    cluster_conn_end(k, end, k->dial.error);
}

bool
cluster_conn_dialed(struct cluster_conn *k, const struct peer_hello *answer, enum link_error fault)
{
    struct cluster_conns *t = k->all;

    if (answer != NULL) {
        k->hello = *answer;
    }
    if (fault != PEER_FAULT_NONE) {
        cluster_conn_fail(k, answer, fault);
    } else if (!t->ops->greeted(t->arg, true, &k->addr, &k->hello)) {
        cluster_conn_end(k, CLUSTER_CONNS_STRANGER, 0);
    } else if (k->purpose == PEER_PROBE) {
        cluster_conn_end(k, CLUSTER_CONNS_DONE, 0);
    } else if (!cluster_conn_add_state(k, SLICE(""))) {
        cluster_conn_end(k, CLUSTER_CONNS_FAILED, ENOMEM);
    } else {
        k->step = CLUSTER_CONN_SENDING;
        cluster_conn_allow(k, SYNC_FACTOR * t->timeout);
        return true;
    }
    return false;
}

/* Handles a partial or complete state. */
static bool
cluster_conn_receive(struct cluster_conn *k)
{
    struct cluster_conns *t = k->all;
    struct slice state;

    if (!cluster_conn_state(k, &state)) {
        t->ops->odd(t->arg, &k->addr, NULL, PEER_WELCOME, odd_words[PEER_WELCOME]);
        cluster_conn_end(k, CLUSTER_CONNS_FOREIGN, 0);
        return false;
    }
    if (state.len == 0) {
        return true;
    }
    /* The callback may start another connection to the same address. */
    k->step = k->calls ? CLUSTER_CONN_PARTING : k->step;
    if (k->hello.tenant == NULL) {
        t->ops->synced(t->arg, k->calls, k->channel.tls != NULL, &k->addr, state);
    }
    if (k->calls) {
        cluster_conn_end(k, CLUSTER_CONNS_DONE, 0);
        return false;
    }
    /* Reply after merging, so that the peer learns the resulting changes. */
    if (!cluster_conn_add_state(k, state)) {
        cluster_conn_end(k, CLUSTER_CONNS_FAILED, ENOMEM);
        return false;
    }
    k->step = CLUSTER_CONN_PARTING;
    return true;
}

static bool
cluster_conn_echo(struct cluster_conn *k)
{
    if (!buf_add(&k->out, k->in.ptr, k->in.len)) {
        cluster_conn_end(k, CLUSTER_CONNS_FAILED, ENOMEM);
        return false;
    }
    k->step = CLUSTER_CONN_PARTING;
    return true;
}

/* Finishes the exchange after the last output is sent. */
static void
cluster_conn_part(struct cluster_conn *k)
{
    struct cluster_conns *t = k->all;

    if (k->purpose != PEER_SYNC && k->purpose != PEER_PROBE && k->purpose != PEER_ECHO &&
        k->verdict == PEER_WELCOME) {
        struct addr from = k->addr;
        struct peer_hello h = k->hello;
        struct channel c = cluster_conn_release(k);

        cluster_conn_free(k);
        t->ops->linked(t->arg, &c, &from, &h);
        return;
    }
    /* The initiator closes first, or it could lose unread data. */
    if (k->channel.tls == NULL) {
        (void)shutdown(k->channel.fd, SHUT_WR);
    }
    cluster_conn_end(k, CLUSTER_CONNS_DONE, 0);
}

size_t
cluster_conn_room(const struct cluster_conn *k)
{
    size_t left;

    if (k->step == CLUSTER_CONN_GREETING) {
        return PEER_HELLO - k->in.len;
    }
    if (k->step == CLUSTER_CONN_ECHOING) {
        return PEER_ECHO_BYTES - k->in.len;
    }
    if (k->step != CLUSTER_CONN_RECEIVING) {
        return 0;
    }
    if (k->in.len < LENGTH_BYTES) {
        return LENGTH_BYTES - k->in.len;
    }
    left = LENGTH_BYTES + (size_t)state_length(k) - k->in.len;
    return left < READ_BYTES ? left : READ_BYTES;
}

bool
cluster_conn_received(struct cluster_conn *k, size_t n)
{
    k->in.len += n;
    if (k->step == CLUSTER_CONN_RECEIVING) {
        k->held += n;
        k->all->held += n;
        if (k->all->held > CLUSTER_CONNS_BYTES_MAX) {
            cluster_conn_end(k, CLUSTER_CONNS_FAILED, ENOBUFS);
            return false;
        }
        return cluster_conn_receive(k);
    }
    if (k->step == CLUSTER_CONN_ECHOING) {
        return k->in.len < PEER_ECHO_BYTES || cluster_conn_echo(k);
    }
    if (k->in.len < PEER_HELLO) {
        return true;
    }
    return cluster_conn_answer(k);
}

bool
cluster_conn_sent(struct cluster_conn *k)
{
    if (k->step == CLUSTER_CONN_SENDING) {
        k->step = CLUSTER_CONN_RECEIVING;
    } else if (k->step == CLUSTER_CONN_PARTING) {
        cluster_conn_part(k);
        return false;
    }
    return true;
}
