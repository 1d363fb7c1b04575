#include "node/forward/outcomes.h"
#include "node/core/client.h"
#include "node/core/conn_table.h"
#include "node/peer/frame_iter.h"
#include "node/stats/watch.h"
#include "proto/resp_transaction.h"

static bool
has_flag(const struct command *c, char letter)
{
    return c->protocol == PROTO_META && (c->meta.has & META_BIT(letter)) != 0;
}

static bool
is_cas(const struct command *c)
{
    return c->op == OP_CAS || has_flag(c, 'C') ||
           (c->cas != 0 && c->op != OP_APPEND && c->op != OP_PREPEND);
}

static bool
is_decrement(const struct command *c)
{
    if (c->op == OP_META_ARITH) {
        return c->meta.mode == 'D' || c->meta.mode == 'd' || c->meta.mode == '-';
    }
    return c->op == OP_DECR || (c->op == OP_COUNT && (int64_t)c->delta < 0);
}

/* Returns the counter that a node would raise, or METRICS. */
static enum metric
lookup_metric(const struct command *c, enum reply_peek result)
{
    bool hit = result == PEEK_YES;

    switch ((int)latency_kinds[c->op]) {
    case LATENCY_GET:
        if (!hit) {
            return M_GET_MISSES;
        }
        return has_flag(c, 'T') ? M_TOUCH_HITS : M_GET_HITS;
    case LATENCY_TOUCH:
        return hit ? M_TOUCH_HITS : M_TOUCH_MISSES;
    case LATENCY_DELETE:
        return hit ? M_DELETE_HITS : M_DELETE_MISSES;
    case LATENCY_ARITH:
        if (is_decrement(c)) {
            return hit ? M_DECR_HITS : M_DECR_MISSES;
        }
        return hit ? M_INCR_HITS : M_INCR_MISSES;
    case LATENCY_STORE:
        if (!is_cas(c) || result == PEEK_NOT_STORED) {
            return METRICS;
        }
        if (result == PEEK_EXISTS) {
            return M_CAS_BADVAL;
        }
        return hit ? M_CAS_HITS : M_CAS_MISSES;
    default:
        return c->op == OP_META_DEBUG ? M_CMD_META : METRICS;
    }
}

/* -- watchers ---------------------------------------------------------------------------------- */

static const char *
store_word(const struct command *c)
{
    if (is_cas(c)) {
        return "cas";
    }
    if (c->op != OP_META_SET) {
        return op_word(c->op);
    }
    switch (c->meta.mode) {
    case 'E':
        return "add";
    case 'R':
        return "replace";
    case 'A':
        return "append";
    case 'P':
        return "prepend";
    default:
        return "set";
    }
}

static uint32_t
store_ttl(const struct worker *w, const struct command *c)
{
    uint32_t expires = store_expiry(w->ctx, has_flag(c, 'T') ? c->meta.ttl : c->exptime);

    return expires > store_seconds(w->ctx) ? expires - store_seconds(w->ctx) : 0;
}

/* A gateway knows no slab class, nor the size of a deleted value. */
static void
outcome_show(const struct client *d, const struct command *c, enum reply_peek result,
             struct slice reply)
{
    static const char *const status[] = {
        [PEEK_YES] = "stored",    [PEEK_NOT_FOUND] = "not_found", [PEEK_NOT_STORED] = "not_stored",
        [PEEK_EXISTS] = "exists", [PEEK_UNKNOWN] = "unknown",     [PEEK_ERROR] = "not_stored",
    };
    struct worker *w = d->worker;
    struct watch_from from = { .all = w->node->watches, .metrics = &w->metrics, .now = w->now };
    int fd = d->row ? d->row->fd : -1;

    if (c->has_value && (w->observed & WATCH_MUTATIONS)) {
        watch_store(&from, c->key, status[result], store_word(c), store_ttl(w, c), 0, fd,
                    c->value_len);
    }
    if (!c->has_value && result < PEEK_UNKNOWN && (w->observed & WATCH_FETCHERS)) {
        watch_fetch(&from, c->key, result == PEEK_NOT_FOUND ? WATCH_NOT_FOUND : WATCH_FOUND, 0, fd,
                    reply_peek_size(c, reply));
    }
    if (latency_kinds[c->op] == LATENCY_DELETE && result == PEEK_YES &&
        (w->observed & WATCH_DELETIONS)) {
        watch_delete(&from, c->key, op_word(c->op), 0, 0);
    }
}

/* -- commands ---------------------------------------------------------------------------------- */

/* d is NULL if the client has left. */
static void
outcome_add(struct worker *w, const struct client *d, const struct command *c,
            enum reply_peek result, struct slice reply)
{
    enum metric id = lookup_metric(c, result);

    if (c->has_value) {
        metric_add(&w->forwarded, M_CMD_SET, 1);
        metric_add(&w->forwarded, M_TOTAL_ITEMS, result == PEEK_YES);
    }
    if (id != METRICS && result < PEEK_UNKNOWN) {
        metric_add(&w->forwarded, id, 1);
    }
    if (w->observed && d) {
        outcome_show(d, c, result, reply);
    }
}

/* Returns what follows one line of a Redis reply, and its value if it has one. */
static struct slice
reply_skip(const struct command *c, struct slice reply)
{
    const char *end = reply.len > 0 ? memchr(reply.ptr, '\n', reply.len) : NULL;
    size_t len = end ? (size_t)(end + 1 - reply.ptr) : reply.len;

    len += reply_peek_has_value(PROTO_RESP, reply) ? (size_t)reply_peek_size(c, reply) + 2 : 0;
    return slice_from(reply, len < reply.len ? len : reply.len);
}

/* Notes each step. A reply that follows in chunks has a long value, so its reads are hits. */
static void
transaction_add(struct worker *w, const struct client *d, const struct command *c,
                struct slice reply)
{
    struct resp_steps s = { .rest = c->value };
    struct resp_env env = { .now_ms = worker_wall_ms(w), .word_max = c->value.len };
    enum resp_result what;
    struct command step;

    if (reply_peek(c, reply) == PEEK_ERROR) {
        return;
    }
    if (!c->value.ptr) { /* it was sent in chunks, so it stores a long value */
        step = (struct command){
            .op = OP_SET, .key = c->key, .has_value = true, .value_len = c->value_len
        };
        outcome_add(w, d, &step, PEEK_YES, reply);
        return;
    }
    reply = c->delta > 0 ? reply_skip(c, reply) : reply;
    while ((what = resp_steps_next(&s, &env, &step)) != RESP_EMPTY && what != RESP_MORE &&
           what != RESP_ROOM) {
        if (what == RESP_CMD && op_has(step.op, CMD_KEY)) {
            outcome_add(w, d, &step, reply.len > 0 ? reply_peek(&step, reply) : PEEK_YES, reply);
        }
        if (what == RESP_CMD ? (step.opcode & RESP_SHAPES) != RESP_PART : what != RESP_SUM) {
            reply = reply_skip(c, reply);
        }
    }
}

void
outcomes_decode(struct outcomes_cursor *k, unsigned i, struct frame_iter_walk *ret)
{
    enum protocol unused;

    ret->rest = k->rest;
    for (; k->index < i; k->index++) {
        if (peer_skip_plain(&ret->rest, &unused) == OP_ERROR) {
            frame_iter_next(ret);
        }
    }
    frame_iter_next(ret);
    *k = (struct outcomes_cursor){ .rest = ret->rest, .index = i + 1 };
}

void
outcomes_note_decoded(struct outcomes_cursor *k, const struct request *r, unsigned i,
                      const struct peer_entry *e, struct slice reply)
{
    struct worker *w = r->peers->worker;
    struct frame_iter_walk walk;

    outcomes_decode(k, i, &walk);
    if (op_has(walk.c.op, CMD_TRANSACTION)) {
        transaction_add(w, r->deferred.client, &walk.c, reply);
        return;
    }
    enum reply_peek result = reply_peek(&walk.c, reply);

    result = result == PEEK_UNKNOWN ? reply_peek_result(e->kib) : result;
    outcome_add(w, r->deferred.client, &walk.c, result, reply);
    for (const struct request *j = r->joiners; j; j = j->join_next) {
        if (j->join_index == i) {
            outcome_add(w, j->deferred.client, &walk.c, result, reply);
        }
    }
}

void
outcomes_note_own(struct client *d, const struct command *c, const struct reply *r)
{
    metric_add(&d->worker->forwarded, r->has_item ? M_GET_HITS : M_GET_MISSES, 1);
    if (d->worker->observed) {
        char head[PROTO_HEAD_MAX];

        outcome_show(d, c, r->has_item ? PEEK_YES : PEEK_NOT_FOUND,
                     slice_of(head, reply_writer_head(c, r, head)));
    }
}

void
outcomes_note_failure(struct client *d, const struct command *c, bool is_miss)
{
    if (op_has(c->op, CMD_KEY) && !op_has(c->op, CMD_TRANSACTION)) {
        outcome_add(d->worker, d, c, is_miss ? PEEK_NOT_FOUND : PEEK_ERROR, SLICE(""));
    }
}
