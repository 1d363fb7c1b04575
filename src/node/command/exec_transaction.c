/*
 * exec_transaction.c - executes several Redis commands on one key at one moment.
 *
 * The steps (proto/resp_transaction.h) work on a draft of the item while the key is locked. Only
 * the result is stored and replicated, so no reader, replica or log sees a part of them. If the
 * result or the reply finds no memory, nothing changes.
 *
 * Tested in t/unit/node/session/redis_multi.c, and against Redis in t/integration/resp_redis.py.
 */
#include "base/hash.h"
#include "base/num.h"
#include "node/command/exec_impl.h"
#include "proto/peer.h"
#include "proto/resp_transaction.h"
#include <inttypes.h>
#include <stdio.h>

#define PINNED_MIN  4096u       /* bytes of a reply; the store pins only such values */
#define KEPT_MAX    (64u << 10) /* bytes of a buffer that stays for the next transaction */
#define WORDS_BYTES (128u << 10)
#define MEMORY_PART 4u /* of the cache, that a request or a reply may take */

enum { SCRATCH_STEPS, SCRATCH_ROOM, SCRATCH_VALUE };

struct draft {
    struct exec_ctx *x;
    const struct command *command;
    struct buf *value; /* valid unless the item is unchanged, and no step reads it */
    struct buf *out;
    struct resp_sum sum;
    uint32_t len, expires, client_flags;
    uint8_t class_id;
    bool exists;
    enum { DRAFT_UNCHANGED, DRAFT_TOUCHED, DRAFT_WRITTEN } change;
    bool lacks_memory;
    bool ends_key;       /* a step would have removed the key, had it been there */
    bool has_missed;     /* a GET has not found the key in the store */
    uint32_t stored_len; /* of the value before the first step */
};

size_t
exec_transaction_max(const struct worker *w)
{
    const struct settings *s = w->node->settings;
    size_t part = SETTINGS_LIVE(s->store.memory_limit) / MEMORY_PART;
    size_t most = SETTINGS_LIVE(s->store.item_size_max) + WORDS_BYTES;

    most = part <= most ? most : part < most + RESP_MULTI_BYTES ? part : most + RESP_MULTI_BYTES;
    return most < VALUE_MAX ? most : VALUE_MAX;
}

/* -- steps ------------------------------------------------------------------------------------- */

static struct slice
draft_value(const struct draft *d)
{
    return slice_of(d->len > 0 ? d->value->ptr : "", d->len);
}

static enum store_found
draft_found(const struct draft *d)
{
    return d->exists ? STORE_HIT : STORE_MISS;
}

static void
reply_add(struct draft *d, const struct command *step, const struct reply *r)
{
    size_t len = r->code == RPL_HIT ? r->value.len : 0;
    size_t total = d->out->len + len;

    /* The stored value always fits once, because it may be older than item_size_max. */
    if ((total > exec_transaction_max(d->x->worker) && total > d->stored_len + WORDS_BYTES) ||
        !buf_reserve(d->out, PROTO_HEAD_MAX + len + PROTO_TAIL_MAX)) {
        d->lacks_memory = true;
        return;
    }
    char *at = d->out->ptr + d->out->len;
    size_t head = resp_write_head(step, r, at);

    if ((step->opcode & RESP_SHAPES) == RESP_PART) {
        resp_sum_add(&d->sum, slice_of(at, head));
    } else if (r->code == RPL_HIT) {
        memcpy(at + head, r->value.ptr, len);
        d->out->len += head + len + resp_write_tail(step, r, at + head + len);
    } else {
        d->out->len += head;
    }
}

static void
reply_add_value(struct draft *d, const struct command *step)
{
    reply_add(d, step,
              &(struct reply){ .code = d->exists ? RPL_HIT : RPL_MISS,
                               .value = draft_value(d),
                               .value_len = d->len });
}

static void
draft_remove(struct draft *d)
{
    d->exists = false;
    d->len = d->expires = d->client_flags = 0;
    d->change = DRAFT_WRITTEN;
}

static void
draft_expire(struct draft *d, uint32_t expires)
{
    d->expires = expires;
    d->change = d->change == DRAFT_UNCHANGED ? DRAFT_TOUCHED : d->change;
    if (expires != 0 && expires <= store_seconds(d->x->worker->ctx)) {
        draft_remove(d);
    }
}

/* Replaces the value from that offset on. A new key gets the default expiry. */
static void
draft_write(struct draft *d, uint32_t offset, struct slice bytes)
{
    d->expires = d->exists ? d->expires : exec_expiry(d->x->worker, 0);
    d->value->len = offset;
    d->lacks_memory |= !buf_add(d->value, bytes.ptr, bytes.len);
    d->len = (uint32_t)d->value->len;
    d->exists = true;
    d->change = DRAFT_WRITTEN;
}

static bool
draft_fits(const struct draft *d, const struct command *step, size_t len)
{
    struct store_spec spec = { .key = step->key,
                               .value_len = len < VALUE_MAX ? (uint32_t)len : VALUE_MAX,
                               .client_flags = d->client_flags };

    return node_item_fits(d->x->worker->node, &spec);
}

/* True unless the step compares the value, and that comparison fails. */
static bool
draft_matches(const struct draft *d, const struct command *step)
{
    char digest[RESP_DIGEST_BYTES + 1];

    if (!(step->opaque & (RESP_IF_EQUAL | RESP_IF_UNEQUAL))) {
        return true;
    }
    struct slice value = draft_value(d);
    bool is_equal = slice_eq(value, step->args);

    if (step->opaque & RESP_BY_DIGEST) {
        snprintf(digest, sizeof digest, "%016" PRIx64, hash_bytes(value.ptr, value.len));
        is_equal = resp_is(step->args, digest);
    }
    return d->exists && is_equal == ((step->opaque & RESP_IF_EQUAL) != 0);
}

static void
step_store(struct draft *d, const struct command *step)
{
    struct worker *w = d->x->worker;
    bool stores =
        (step->op == OP_SET || d->exists == (step->op == OP_REPLACE)) && draft_matches(d, step);

    metric_add(&w->metrics, M_CMD_SET, 1);
    if (!draft_fits(d, step, step->value_len)) {
        reply_add(d, step, &(struct reply){ .code = RPL_TOO_LARGE });
        return;
    }
    if (step->opaque & RESP_RETURN) {
        reply_add_value(d, step);
    } else {
        reply_add(d, step, &(struct reply){ .code = stores ? RPL_STORED : RPL_NOT_STORED });
    }
    if (stores) {
        uint32_t expires =
            step->opaque & RESP_KEEP_TTL ? d->expires : exec_expiry(w, step->exptime);

        d->client_flags = 0;
        draft_write(d, 0, step->value);
        draft_expire(d, expires);
    }
}

static void
step_append(struct draft *d, const struct command *step)
{
    bool fits = draft_fits(d, step, (size_t)d->len + step->value_len);

    metric_add(&d->x->worker->metrics, M_CMD_SET, 1);
    if (fits) {
        draft_write(d, d->len, step->value);
    }
    reply_add(d, step,
              &(struct reply){ .code = fits ? RPL_STORED : RPL_NOT_STORED, .value_len = d->len });
}

static void
step_count(struct draft *d, const struct command *step)
{
    static const enum metric counter[2][2] = { { M_INCR_MISSES, M_INCR_HITS },
                                               { M_DECR_MISSES, M_DECR_HITS } };
    struct slice value = draft_value(d);
    char digits[NUM_PRINT_MAX];
    int64_t number;
    struct reply r = { .code = exec_count_add(d->exists ? &value : NULL, step->delta, &number) };

    metric_add(&d->x->worker->metrics, counter[(int64_t)step->delta < 0][d->exists], 1);
    if (r.code == RPL_NUMBER) {
        r.number = (uint64_t)number;
        draft_write(d, 0, slice_of(digits, num_print_i64(digits, number)));
    }
    reply_add(d, step, &r);
}

static void
step_delete(struct draft *d, const struct command *step)
{
    bool deletes = d->exists && draft_matches(d, step);

    exec_count_delete(d->x->worker, deletes ? STORE_HIT : STORE_MISS, d->class_id);
    if (step->opaque & RESP_RETURN) {
        reply_add_value(d, step);
    } else {
        reply_add(d, step, &(struct reply){ .code = deletes ? RPL_DELETED : RPL_NOT_FOUND });
    }
    d->ends_key = true;
    if (deletes) {
        draft_remove(d);
    }
}

static void
step_expire(struct draft *d, const struct command *step)
{
    uint32_t expires = exec_touch_expiry(d->x->worker, step);
    bool expires_key = d->exists && exec_expire_may(step->opaque, d->expires, expires);

    exec_count_touch(d->x->worker, draft_found(d), d->class_id);
    if (step->op == OP_GAT) {
        exec_count_pool(d->x->worker, d->command, draft_found(d));
        reply_add_value(d, step);
    } else {
        reply_add(d, step, &(struct reply){ .code = expires_key ? RPL_TOUCHED : RPL_NOT_FOUND });
    }
    d->ends_key |= exec_ends_key(d->x->worker, step);
    if (expires_key) {
        draft_expire(d, expires);
    }
}

static void
step_run(struct draft *d, const struct command *step)
{
    struct worker *w = d->x->worker;

    switch ((int)step->op) {
    case OP_GET:
        exec_count_get(w, d->command, draft_found(d), d->class_id);
        d->has_missed |= !d->exists && d->change == DRAFT_UNCHANGED;
        reply_add_value(d, step);
        break;
    case OP_LOOK:
        reply_add(d, step,
                  &(struct reply){ .code = d->exists ? RPL_DONE : RPL_MISS,
                                   .value_len = d->len,
                                   .ttl = exec_ms_left(w, d->expires) });
        break;
    case OP_SET:
    case OP_ADD:
    case OP_REPLACE:
        step_store(d, step);
        break;
    case OP_APPEND:
        step_append(d, step);
        break;
    case OP_COUNT:
        step_count(d, step);
        break;
    case OP_DELETE:
        step_delete(d, step);
        break;
    case OP_GAT:
    case OP_EXPIRE:
        step_expire(d, step);
        break;
    default:
        reply_add(d, step, &(struct reply){ .code = step->op == OP_ERROR ? step->error : RPL_OK });
    }
}

/* Answers ECHO, PING with an argument, or UNWATCH. */
static void
step_answer(struct draft *d, const struct command *step, const struct resp_words *words)
{
    struct reply r = { .code = RPL_OK };

    if (step->opcode != REDIS_UNWATCH) {
        r = (struct reply){ .code = RPL_HIT,
                            .value = words->word[1],
                            .value_len = (uint32_t)words->word[1].len };
    }
    reply_add(d, &(struct command){ .protocol = PROTO_RESP, .opcode = RESP_STATUS }, &r);
}

/* True if the transaction has announced all that the step does. Another node may have built it. */
static bool
step_belongs_to(const struct command *step, const struct command *c)
{
    return !op_has(step->op, CMD_KEY) ||
           (slice_eq(step->key, c->key) && (c->op == OP_TRANSACT || !resp_step_writes(step)) &&
            ((c->opaque & RESP_RETURN) || !resp_step_reads_value(step)));
}

/* Returns RPL_HIT if all steps have run. */
static enum reply_code
steps_run(struct draft *d, const struct command *c, struct slice text)
{
    struct worker *w = d->x->worker;
    struct buf *room = &w->scratch[SCRATCH_ROOM];
    struct resp_steps s = { .parser.three = (c->opcode & RESP_THREE) != 0, .rest = text };
    struct resp_env env = { .now_ms = worker_wall_ms(w), .word_max = text.len };
    struct command step;

    d->lacks_memory |= c->delta > 0 && !buf_printf(d->out, "*%" PRIu64 "\r\n", c->delta);
    while (!d->lacks_memory) {
        enum resp_result what = resp_steps_next(&s, &env, &step);

        if (what == RESP_EMPTY) {
            return RPL_HIT;
        }
        if (what == RESP_MORE || (what == RESP_CMD && !step_belongs_to(&step, c))) {
            return RPL_BAD_CHUNK;
        }
        if (what == RESP_CMD) {
            step_run(d, &step);
        } else if (what == RESP_OWN) {
            step_answer(d, &step, &s.words);
        } else if (what == RESP_ROOM) {
            d->lacks_memory = !buf_reserve(room, RESP_INLINE_MAX);
            env.room = room->ptr;
            env.room_size = room->cap;
        } else if (what == RESP_TOTAL && buf_reserve(d->out, PROTO_HEAD_MAX)) {
            d->out->len +=
                resp_write_sum(&d->sum, (enum redis_verb)s.parser.verb, d->out->ptr + d->out->len);
            d->sum = (struct resp_sum){ 0 };
        } else {
            d->lacks_memory = what == RESP_TOTAL;
        }
    }
    return RPL_NO_MEMORY;
}

/* -- the store --------------------------------------------------------------------------------- */

/* Copies the value of a pinned or private item. Returns false if out of memory. */
static bool
value_copy(const struct worker *w, struct item *item, uint32_t len, struct buf *ret)
{
    if (!buf_reserve(ret, len)) {
        return false;
    }
    store_read_value(w->node->store, item, ret->ptr);
    ret->len = len;
    return true;
}

static void
draft_load(struct draft *d, struct store_txn *t, bool with_value)
{
    struct worker *w = d->x->worker;

    d->exists = true;
    d->len = d->stored_len = t->hit.value_len;
    d->expires = t->hit.expires;
    d->client_flags = t->hit.client_flags;
    d->class_id = t->hit.class_id;
    if (!with_value) {
        return;
    }
    t->hit.pinned = NULL;
    store_fetch(t);
    if (t->hit.pinned != NULL) {
        d->lacks_memory = !value_copy(w, t->hit.pinned, d->len, d->value);
        store_unpin(w->ctx, t->hit.pinned);
    } else {
        d->lacks_memory = !buf_add(d->value, t->hit.value.ptr, t->hit.value.len);
    }
}

/* Returns a private item, or NULL if out of memory. */
static struct item *
item_of(struct worker *w, struct store_spec spec, struct slice value)
{
    spec.value_len = (uint32_t)value.len;
    struct item *item = store_alloc(w->ctx, &spec);

    if (item != NULL) {
        item_write(w->ctx, item, 0, value.ptr, value.len);
    }
    return item;
}

/* Tells watchers of a write or a deletion. */
static void
draft_trace(const struct draft *d, const struct store_txn *t)
{
    struct exec_trace *trace = &d->x->trace;
    int64_t ttl = exec_ttl(d->x->worker, d->expires);

    trace->deleted = !d->exists;
    trace->stored = d->exists;
    trace->status = RPL_STORED;
    trace->command = "set";
    trace->new_class = d->exists ? t->hit.class_id : 0;
    trace->new_len = d->len;
    trace->ttl = ttl > 0 ? (uint32_t)ttl : 0;
}

/* Returns false, without a change, if out of memory. */
static bool
draft_commit(const struct draft *d, struct store_txn *t)
{
    if (d->change != DRAFT_WRITTEN) {
        return d->change == DRAFT_UNCHANGED || store_set_expiry(t, d->expires);
    }
    if (d->exists) {
        struct store_spec spec = { .key = t->key,
                                   .client_flags = d->client_flags,
                                   .expires = d->expires };
        struct item *item = item_of(d->x->worker, spec, draft_value(d));

        if (item == NULL || store_publish_derived(t, &item) == 0) {
            return false;
        }
    } else {
        store_remove(t);
    }
    if (exec_is_observed(d->x->worker)) {
        draft_trace(d, t);
    }
    return true;
}

/* Fills *r, and stores the draft. A long reply to another node goes into an item, which can be sent
 * in parts. If the cache has no room for that, the reply must fit into a frame. */
static enum reply_code
draft_finish(const struct draft *d, struct store_txn *t, struct reply *r)
{
    struct worker *w = d->x->worker;
    struct slice text = slice_of(d->out->len > 0 ? d->out->ptr : "", d->out->len);
    bool travels = d->x->client->serve != NULL && text.len >= PINNED_MIN;
    struct item *item = travels ? item_of(w, (struct store_spec){ .key = t->key }, text) : NULL;

    if ((travels && item == NULL && text.len > PEER_INLINE_MAX) || !draft_commit(d, t)) {
        store_drop(w->ctx, item);
        return RPL_NO_MEMORY;
    }
    r->pinned = item;
    r->value = item != NULL ? (struct slice){ 0 } : text;
    r->value_len = (uint32_t)text.len;
    return RPL_HIT;
}

static void
blob_trim(struct worker *w)
{
    if (w->blob.cap > KEPT_MAX) {
        buf_free(&w->blob);
    }
}

static enum reply_code
transaction_run(struct exec_ctx *x, const struct command *c, struct slice text, struct reply *r)
{
    struct worker *w = x->worker;
    struct draft d = { .x = x, .command = c, .value = &w->scratch[SCRATCH_VALUE], .out = &w->blob };
    bool reads_value = (c->opaque & RESP_RETURN) != 0;
    struct store_txn t;

    blob_trim(w); /* a reply that had to wait was copied */
    d.out->len = 0;
    (reads_value ? store_lock : store_lock_to_expire)(w->ctx, c->key, c->hash, &t);
    exec_saw(x, t.found, &t.hit);
    exec_count_gone(w, t.found);
    if (t.old != NULL) {
        draft_load(&d, &t, reads_value);
        store_use(&t);
    }
    enum reply_code code = steps_run(&d, c, text);

    code = code == RPL_HIT ? draft_finish(&d, &t, r) : code;
    if (c->op == OP_INSPECT || code != RPL_HIT) {
        store_unlock(&t);
    } else if (d.change == DRAFT_TOUCHED || !t.changed) {
        replicate_unlock_touched(x, &t, d.ends_key);
    } else {
        replicate_unlock(x, &t);
    }
    if (d.has_missed) {
        miss_causes_count(w, c);
    }
    replica_heat_read(w, c, t.old != NULL ? t.hit.size : 0);
    return code;
}

void
exec_transaction(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    struct buf *steps = &w->scratch[SCRATCH_STEPS];
    bool has_steps = x->item == NULL || value_copy(w, x->item, c->value_len, steps);
    struct slice text = x->item != NULL ? slice_of(steps->ptr, steps->len) : c->value;

    store_drop(w->ctx, x->item);
    r->code = has_steps ? transaction_run(x, c, text, r) : RPL_NO_MEMORY;
    for (size_t i = 0; i < sizeof w->scratch / sizeof w->scratch[0]; i++) {
        w->scratch[i].len = 0;
        if (w->scratch[i].cap > KEPT_MAX) {
            buf_free(&w->scratch[i]);
        }
    }
    if (r->value.ptr == NULL) {
        blob_trim(w);
    }
}
