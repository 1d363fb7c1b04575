/*
 * batch.h - parses a client's next commands into the worker's batch, and prefetches their items.
 *
 * Private to dispatch.c, and inline: a call would add 2 % to a lone request.
 * The worker's thread. Tested in t/unit/node/session/session.c and conversations.c.
 */
#pragma once
#include "node/core/client.h"
#include "node/core/route.h"
#include "node/session/login.h"
#include "node/session/redis_session.h"
#include "node/session/upload_value.h"
#include "proto/binary.h"
#include <assert.h>

/* Bytes: an incomplete value up to this size is buffered; a larger one streams into its item. */
#define WAIT_MAX         2048u
/* The same for forwarded commands. A larger value is sent with no other request in flight. */
#define WAIT_MAX_FORWARD 32768u

/* Why parsing stopped. */
enum batch_end {
    BATCH_GO,     /* it did not */
    BATCH_MORE,   /* the input ends within a command */
    BATCH_STREAM, /* the value of the last command is to be streamed, or discarded */
    BATCH_CLOSE,  /* unrecoverable protocol error */
    BATCH_LOGIN,  /* an authenticated client logs in again, or has logged out */
};

/* Attaches the value to a command if it has fully arrived. A text value that does not end in
 * "\r\n" leaves c->value.ptr NULL. */
static inline enum batch_end
value_take(struct client *d, struct command *c, const struct worker_mark *mark)
{
    uint64_t trail = upload_value_bytes(c);

    assert(!d->pending && d->discard == 0);
    if (trail <= d->in.rest.len) {
        const char *end = d->in.rest.ptr + c->value_len;

        c->value = slice_of(d->in.rest.ptr, c->value_len);
        if (c->protocol != PROTO_BINARY && (end[0] != '\r' || end[1] != '\n')) {
            c->value = (struct slice){ 0 };
        }
        d->in.rest = slice_from(d->in.rest, (size_t)trail);
        return BATCH_GO;
    }
    c->value = (struct slice){ 0 };
    if (d->is_datagram || (c->op != OP_ERROR &&
                           trail <= (mark->target == ROUTE_HERE ? WAIT_MAX : WAIT_MAX_FORWARD))) {
        d->in.rest = mark->in;
        d->parser = mark->parser;
        d->waiting = true;
        return BATCH_MORE;
    }
    if (!op_has(c->op, CMD_VALUE) && c->op != OP_ERROR) { /* no login is that long */
        c->op = OP_ERROR;
        c->error = RPL_LOGIN_WRONG;
    }
    return BATCH_STREAM;
}

/* Reads one command off the front of the input. */
static inline enum batch_end
command_parse(struct client *d, struct command *c)
{
    size_t used = 0;

    if (d->protocol == CLIENT_TEXT) {
        switch (text_parse(&d->parser.text, d->in.rest, c, &used)) {
        case TEXT_CMD:
            break;
        case TEXT_MORE:
            return BATCH_MORE;
        case TEXT_CLOSE:
            if (!text_parse_http(d->in.rest, c)) {
                return BATCH_CLOSE;
            }
            used = d->in.rest.len;
            break;
        }
    } else {
        switch (binary_parse(d->in.rest, c, &used)) {
        case BINARY_CMD:
            if (__builtin_expect(login_is_sasl(c), 0) && d->worker->node->auth) {
                return BATCH_LOGIN;
            }
            break;
        case BINARY_MORE:
            return BATCH_MORE;
        case BINARY_CLOSE:
            return BATCH_CLOSE;
        }
    }
    assert(used <= d->in.rest.len);
    d->in.rest = slice_from(d->in.rest, used);
    return BATCH_GO;
}

static inline unsigned
batch_parse_memcached(struct client *d, unsigned most, enum batch_end *ret_end)
{
    struct worker *w = d->worker;
    enum batch_end end = BATCH_GO;
    unsigned n = 0;

    d->waiting = false;
    while (n < most && d->in.rest.len > 0 && end == BATCH_GO) {
        struct command *c = &w->batch[n];

        w->marks[n] =
            (struct worker_mark){ .in = d->in.rest, .parser = d->parser, .target = ROUTE_HERE };
        end = command_parse(d, c);
        if (end != BATCH_GO) {
            break;
        }
        if (route_has_key(c)) {
            c->hash = store_hash(c->key);
            w->marks[n].target = route_command(w, c);
            if (w->marks[n].target == ROUTE_HERE && n + d->in.rest.len > 0) { /* not if alone */
                store_prefetch_add(w->node->store, &w->prefetch, c->hash);
            }
        }
        if (c->has_value) {
            end = value_take(d, c, &w->marks[n]);
            if (end == BATCH_MORE) {
                break;
            }
        }
        n++;
    }
    *ret_end = end;
    return n;
}

static inline unsigned
batch_parse_redis(struct client *d, unsigned most, enum batch_end *ret_end)
{
    bool more;
    unsigned n = redis_session_batch(d, most, &more);

    *ret_end = more ? BATCH_MORE : d->protocol == CLIENT_RESP ? BATCH_GO : BATCH_LOGIN;
    return n;
}

/* Fills worker.batch and worker.marks with up to `most` commands. Returns their number. */
static inline unsigned
batch_parse(struct client *d, unsigned most, enum batch_end *ret_end)
{
    struct worker *w = d->worker;
    unsigned n = d->protocol == CLIENT_RESP ? batch_parse_redis(d, most, ret_end)
                                            : batch_parse_memcached(d, most, ret_end);

    if (n > 1) {
        store_prefetch_items(w->node->store, &w->prefetch);
    }
    w->prefetch.count = 0;
    return n;
}
