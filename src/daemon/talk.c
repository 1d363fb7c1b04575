#include "daemon/talk.h"
#include "base/secret.h"
#include "daemon/trust.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#define LENGTH_BYTES 4u          /* in front of a state */
#define READ_BYTES   (64u << 10)
#define SYNC_FACTOR  5           /* of patience */

/* -- the end ----------------------------------------------------------------------------------- */

struct channel
talk_release(struct talk *k)
{
    struct channel c = k->channel;

    (void)epoll_ctl(k->all->epoll, EPOLL_CTL_DEL, c.fd, NULL);
    ev_timer_stop(k->all->loop->ev, &k->deadline);
    k->channel = channel_of(-1);
    k->events = 0;
    return c;
}

void
talk_free(struct talk *k)
{
    struct talks *t = k->all;
    struct channel c = talk_release(k);

    if (c.tls != NULL && k->purpose == PEER_SYNC) { /* states by TLS have the key ring */
        secret_wipe(k->in.ptr, k->in.cap);
        secret_wipe(k->out.ptr, k->out.cap);
    }
    channel_close(&c);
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
talk_end(struct talk *k, enum talks_end end, int error)
{
    struct talks *t = k->all;
    struct talks_result r = {
        .end = end, .purpose = k->purpose, .addr = k->addr, .id = k->id, .error = error,
        .hello = k->hello,
    };
    char why[TRUST_TEXT];
    bool calls = k->calls;

    if (end == TALKS_UNTRUSTED) {
        r.why = trust_explain(t->trust, k->channel.tls, error, why);
    }
    talk_free(k);
    if (calls) {
        t->ops->ended(t->arg, &r);
    }
}

void
talk_break(struct talk *k, int error)
{
    struct talks *t = k->all;
    bool untrusted = k->channel.tls != NULL && k->step == TALK_GREETING;
    char why[TRUST_TEXT];

    if (untrusted && !k->calls && error == EPROTO) {
        t->ops->odd(t->arg, &k->addr, NULL, PEER_WELCOME,
                    trust_explain(t->trust, k->channel.tls, error, why));
    }
    talk_end(k, untrusted ? TALKS_UNTRUSTED : TALKS_FAILED, error);
}

static void
talk_on_deadline(struct ev_loop *ev, struct ev_timer *w, int events)
{
    struct talk *k = w->data;

    (void)ev;
    (void)events;
    talk_end(k, k->step == TALK_GREETING ? TALKS_STRANGER : TALKS_FAILED, ETIMEDOUT);
}

void
talk_allow(struct talk *k, usec_t time)
{
    struct ev_loop *ev = k->all->loop->ev;

    ev_timer_stop(ev, &k->deadline);
    ev_timer_init(&k->deadline, talk_on_deadline, (double)time / (double)USEC_PER_SEC, 0.);
    k->deadline.data = k;
    ev_timer_start(ev, &k->deadline);
}

/* -- what is said ------------------------------------------------------------------------------ */

bool
talk_greet(struct talk *k, enum peer_verdict verdict)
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
        trust_sign(k->all->trust, k->channel.tls, k->out.ptr + k->out.len);
    }
    k->out.len += PEER_HELLO;
    return true;
}

/* Our state behind its length. */
static bool
talk_add_state(struct talk *k)
{
    size_t at = k->out.len;
    uint32_t len;

    if (!buf_add(&k->out, "\0\0\0\0", LENGTH_BYTES) ||
        !k->all->ops->state(k->all->arg, k->calls, k->channel.tls != NULL, &k->addr, &k->out)) {
        return false;
    }
    len = (uint32_t)(k->out.len - at - LENGTH_BYTES);
    for (unsigned i = 0; i < LENGTH_BYTES; i++) {
        k->out.ptr[at + i] = (char)(len >> 8 * i);
    }
    return true;
}

/* How long the state is that comes, by the bytes in front of it, which are there. */
static uint32_t
state_length(const struct talk *k)
{
    uint32_t len = 0;

    for (unsigned i = 0; i < LENGTH_BYTES; i++) {
        len |= (uint32_t)(unsigned char)k->in.ptr[i] << 8 * i;
    }
    return len;
}

/* The state in what came, or a slice without bytes: it is not whole yet.  False: it never will. */
static bool
talk_state(const struct talk *k, struct slice *ret)
{
    uint32_t len;

    *ret = (struct slice){ NULL, 0 };
    if (k->in.len < LENGTH_BYTES) {
        return true;
    }
    len = state_length(k);
    if (len == 0 || len > GOSSIP_STATE_MAX || k->in.len > LENGTH_BYTES + (size_t)len) {
        return false;
    }
    if (k->in.len == LENGTH_BYTES + (size_t)len) {
        *ret = slice_of(k->in.ptr + LENGTH_BYTES, len);
    }
    return true;
}

static enum peer_verdict
hello_judge(const struct peer_hello *self, const struct peer_hello *h)
{
    if (h->label != self->label) {
        return PEER_LABEL;
    }
    if (h->from == self->from) {
        return PEER_SELF;
    }
    return h->version_max < self->version_min || h->version_min > self->version_max ? PEER_VERSION
                                                                                    : PEER_WELCOME;
}

/* What we think of who called. */
static enum peer_verdict
talk_judge(const struct talk *k)
{
    if (k->channel.tls == NULL && !trust_hears_plain(k->all->trust)) {
        return PEER_PLAIN;
    }
    return trust_believes(k->all->trust, k->channel.tls, k->in.ptr)
               ? hello_judge(&k->all->self, &k->hello)
               : PEER_KEY;
}

static const char *const odd_words[] = {
    [PEER_WELCOME] = "does not use the cluster protocol",
    [PEER_LABEL] = "belongs to another cluster (cluster_name)",
    [PEER_VERSION] = "uses an incompatible protocol version",
    [PEER_BUSY] = "",
    [PEER_SELF] = "uses this node's ID",
    [PEER_PLAIN] = "does not use encryption (cluster_keys)",
    [PEER_KEY] = "has a certificate, but none of this node's keys (cluster_keys)",
};

/* -- one step after the other; false: the conversation is over, and freed --------------------- */

/* Somebody called, and has said what for. */
static bool
talk_answer(struct talk *k)
{
    struct talks *t = k->all;

    if (!peer_read_hello(k->in.ptr, &k->hello)) {
        t->ops->odd(t->arg, &k->addr, NULL, PEER_WELCOME, odd_words[PEER_WELCOME]);
        talk_end(k, TALKS_STRANGER, 0);
        return false;
    }
    k->purpose = k->hello.purpose;
    k->verdict = talk_judge(k);
    buf_shift(&k->in, PEER_HELLO);
    if (k->verdict != PEER_WELCOME) {
        t->ops->odd(t->arg, &k->addr, &k->hello, k->verdict, odd_words[k->verdict]);
    }
    if (!talk_greet(k, k->verdict)) {
        talk_end(k, TALKS_FAILED, ENOMEM);
        return false;
    }
    if (k->verdict == PEER_WELCOME && k->purpose == PEER_SYNC) {
        k->step = TALK_RECEIVING;
        talk_allow(k, SYNC_FACTOR * t->patience);
    } else {
        k->step = TALK_PARTING;
    }
    return true;
}

/* We called, and are answered. */
static bool
talk_answered(struct talk *k)
{
    struct talks *t = k->all;

    if (!peer_read_hello(k->in.ptr, &k->hello)) {
        talk_end(k, TALKS_STRANGER, 0);
        return false;
    }
    if (k->hello.verdict == PEER_WELCOME &&
        !trust_believes(t->trust, k->channel.tls, k->in.ptr)) {
        k->hello.verdict = PEER_KEY; /* of this side, and no other than theirs would be */
    }
    buf_shift(&k->in, PEER_HELLO);
    if (k->hello.verdict != PEER_WELCOME) {
        talk_end(k, TALKS_REFUSED, 0);
    } else if (hello_judge(&t->self, &k->hello) != PEER_WELCOME ||
               (k->id != 0 && k->hello.from != k->id)) {
        talk_end(k, TALKS_STRANGER, 0);
    } else if (k->purpose == PEER_PROBE) {
        talk_end(k, TALKS_DONE, 0);
    } else if (!talk_add_state(k)) {
        talk_end(k, TALKS_FAILED, ENOMEM);
    } else {
        k->step = TALK_SENDING;
        talk_allow(k, SYNC_FACTOR * t->patience);
        return true;
    }
    return false;
}

/* Something of a state came, maybe all of it. */
static bool
talk_receive(struct talk *k)
{
    struct talks *t = k->all;
    struct slice state;

    if (!talk_state(k, &state)) {
        t->ops->odd(t->arg, &k->addr, NULL, PEER_WELCOME, odd_words[PEER_WELCOME]);
        talk_end(k, TALKS_STRANGER, 0);
        return false;
    }
    if (state.len == 0) {
        return true;
    }
    /* What follows from it may be another call to the same place. */
    k->step = k->calls ? TALK_PARTING : k->step;
    t->ops->synced(t->arg, k->calls, k->channel.tls != NULL, &k->addr, state);
    if (k->calls) {
        talk_end(k, TALKS_DONE, 0);
        return false;
    }
    /* Only now, so that they hear of what theirs changed at ours. */
    if (!talk_add_state(k)) {
        talk_end(k, TALKS_FAILED, ENOMEM);
        return false;
    }
    k->step = TALK_PARTING;
    return true;
}

/* All that was to be sent is gone, and it was the last. */
static void
talk_part(struct talk *k)
{
    struct talks *t = k->all;

    if ((k->purpose == PEER_DATA || k->purpose == PEER_TEXT) && k->verdict == PEER_WELCOME) {
        struct cluster_addr from = k->addr;
        struct peer_hello h = k->hello;
        struct channel c = talk_release(k);

        talk_free(k);
        t->ops->linked(t->arg, &c, &from, &h);
        return;
    }
    /* The caller closes; what he did not read would be lost if we did so first. */
    if (k->channel.tls == NULL) {
        (void)shutdown(k->channel.fd, SHUT_WR);
    }
    talk_end(k, TALKS_DONE, 0);
}

size_t
talk_room(const struct talk *k)
{
    size_t left;

    if (k->step == TALK_GREETING) {
        return PEER_HELLO - k->in.len;
    }
    if (k->step != TALK_RECEIVING) {
        return 0;
    }
    if (k->in.len < LENGTH_BYTES) {
        return LENGTH_BYTES - k->in.len;
    }
    left = LENGTH_BYTES + (size_t)state_length(k) - k->in.len;
    return left < READ_BYTES ? left : READ_BYTES;
}

bool
talk_hear(struct talk *k, size_t n)
{
    k->in.len += n;
    if (k->step == TALK_RECEIVING) {
        k->held += n;
        k->all->held += n;
        if (k->all->held > TALKS_BYTES_MAX) {
            talk_end(k, TALKS_FAILED, ENOBUFS);
            return false;
        }
        return talk_receive(k);
    }
    if (k->in.len < PEER_HELLO) {
        return true;
    }
    return k->calls ? talk_answered(k) : talk_answer(k);
}

bool
talk_sent(struct talk *k)
{
    if (k->step == TALK_SENDING) {
        k->step = TALK_RECEIVING;
    } else if (k->step == TALK_PARTING) {
        talk_part(k);
        return false;
    }
    return true;
}
