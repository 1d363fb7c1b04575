/*
 * exec_arith.c - executes incr, decr, ma and the signed counter commands of Redis.
 *
 * Tested in t/unit/node/session/conversations.c and t/system/resp.py.
 */
#include "base/num.h"
#include "node/command/exec_impl.h"
#include "node/replication/copies/replica_heat.h"
#include "proto/resp.h"
#include "store/store.h"
#include "store/store_admin.h"

#define NUMBER_ROOM 4096 /* bytes; larger values count as non-numeric */

/* An arithmetic command, independent of the protocol. */
struct sum {
    uint64_t delta;
    uint64_t initial;   /* of a counter that is created */
    uint64_t new_cas;   /* 0: the store decides */
    int64_t  new_time;  /* exptime of a counter that is created */
    bool     subtract;
    bool     create;    /* a missing counter starts at initial */
    bool     compare;   /* only if the cas is c->cas */
};

/* Returns false for an unknown mode. */
static bool
sum_read_meta(const struct command *c, struct sum *s)
{
    switch (c->meta.mode) {
    case 0:
    case 'I':
    case '+':
        s->subtract = false;
        break;
    case 'D':
    case '-':
        s->subtract = true;
        break;
    default:
        return false;
    }
    s->delta = exec_has(c, 'D') ? c->delta : 1;
    s->initial = exec_has(c, 'J') ? c->initial : 0;
    s->create = exec_has(c, 'N');
    s->compare = exec_has(c, 'C') && c->cas != 0; /* C0 compares nothing, as in memcached */
    s->new_cas = exec_has(c, 'E') ? c->meta.new_cas : 0;
    return true;
}

static bool
sum_read(const struct command *c, struct sum *s)
{
    *s = (struct sum){ .subtract = c->op == OP_DECR };
    if (c->op == OP_META_ARITH) {
        return sum_read_meta(c, s);
    }
    s->delta = c->delta;
    s->compare = c->cas != 0;
    if (c->protocol == PROTO_BINARY) {
        s->initial = c->initial;
        s->new_time = c->exptime;
        s->create = c->has_exptime;
    }
    return true;
}

static bool
is_blank(char ch)
{
    return ch == ' ' || (ch >= '\t' && ch <= '\r');
}

/* Parses a number as memcached does: blanks, an optional sign, digits, then a blank or the end.
 * Ignores anything after that blank. */
static bool
number_read(const char *text, size_t len, uint64_t *ret)
{
    uint64_t n = 0;
    size_t i = 0, first;
    bool negative;

    while (i < len && is_blank(text[i])) {
        i++;
    }
    negative = i < len && text[i] == '-';
    i += i < len && (text[i] == '+' || negative);
    for (first = i; i < len && text[i] >= '0' && text[i] <= '9'; i++) {
        if (__builtin_mul_overflow(n, UINT64_C(10), &n) ||
            __builtin_add_overflow(n, (uint64_t)(text[i] - '0'), &n)) {
            return false;
        }
    }
    if (i == first || (i < len && !is_blank(text[i])) || (negative && n != 0)) {
        return false;
    }
    *ret = n;
    return true;
}

static void
sum_count(struct worker *w, const struct sum *s, enum store_found found, uint8_t class_id)
{
    if (found == STORE_HIT) {
        metric_add(&w->metrics, s->subtract ? M_DECR_HITS : M_INCR_HITS, 1);
        store_count(w->ctx, class_id, s->subtract ? SC_DECR_HITS : SC_INCR_HITS);
        return;
    }
    metric_add(&w->metrics, s->subtract ? M_DECR_MISSES : M_INCR_MISSES, 1);
}

/* Replaces the current item with a new one that holds the digits. */
static enum reply_code
sum_publish(struct worker *w, struct store_txn *t, struct store_spec *spec, struct slice digits)
{
    struct item *item;

    spec->key = t->key;
    spec->value_len = (uint32_t)digits.len;
    if (!node_item_fits(w->node, spec)) {
        return RPL_NOT_STORED;
    }
    item = store_alloc(w->ctx, spec);
    if (!item) {
        metric_add(&w->metrics, M_NO_MEMORY, 1);
        return RPL_NO_MEMORY_INCR;
    }
    item_write(w->ctx, item, 0, digits.ptr, digits.len);
    if (store_publish_derived(t, &item) == 0) {
        metric_add(&w->metrics, M_NO_MEMORY, 1);
        return RPL_NO_MEMORY_INCR;
    }
    return RPL_NUMBER;
}

/* Handles a missing counter. */
static enum reply_code
sum_create(struct exec_ctx *x, const struct command *c, const struct sum *s, struct store_txn *t)
{
    struct worker *w = x->worker;
    char digits[NUM_PRINT_MAX];
    size_t len = num_print_u64(digits, s->initial);
    struct store_spec spec = { .cas = s->new_cas,
                               .key_binary = c->op == OP_META_ARITH && c->key_binary };
    enum reply_code code;

    spec.expires = c->op == OP_META_ARITH ? exec_new_expiry(w, c, UINT8_MAX)
                                          : exec_expiry(w, s->new_time);
    code = sum_publish(w, t, &spec, slice_of(digits, len));
    if (exec_is_observed(w) && code == RPL_NUMBER) {
        x->trace.stored = true;
        x->trace.status = RPL_STORED;
        x->trace.command = "add";
        x->trace.new_class = t->hit.class_id;
        x->trace.new_len = (uint32_t)len;
        x->trace.ttl = spec.expires > store_seconds(w->ctx) ? spec.expires - store_seconds(w->ctx)
                                                            : 0;
    }
    return code == RPL_NO_MEMORY_INCR ? RPL_NO_MEMORY_ITEM : code;
}

/* Updates an existing counter. Pads the number if it became shorter. */
static enum reply_code
sum_apply(struct worker *w, const struct command *c, const struct sum *s, struct store_txn *t,
          uint64_t *ret)
{
    char room[NUMBER_ROOM], digits[NUM_PRINT_MAX];
    uint32_t len = t->hit.value_len;
    uint64_t n;
    size_t digits_len;

    if (len == 0) {
        return RPL_NON_NUMERIC;
    }
    if (s->compare && c->cas != t->hit.cas) {
        return RPL_EXISTS;
    }
    if (len > sizeof room || !store_copy_value(t, room)) {
        return RPL_NON_NUMERIC;
    }
    if (!number_read(room, len, &n)) {
        return RPL_NON_NUMERIC;
    }
    n = !s->subtract ? n + s->delta : n > s->delta ? n - s->delta : 0;
    *ret = n;
    digits_len = num_print_u64(digits, n);
    if (digits_len <= len) {
        memcpy(room, digits, digits_len);
        memset(room + digits_len, ' ', len - digits_len);
        if (store_rewrite(t, slice_of(room, len), s->new_cas)) {
            return RPL_NUMBER;
        }
    }
    struct store_spec spec = { .client_flags = t->hit.client_flags,
                               .expires = t->hit.expires,
                               .cas = s->new_cas,
                               .key_binary = t->hit.key_binary };
    return sum_publish(w, t, &spec, slice_of(digits, digits_len));
}

static enum reply_code
sum_retime(struct worker *w, const struct command *c, struct store_txn *t, struct reply *r)
{
    r->ttl = exec_ttl(w, t->hit.expires);
    if (exec_has(c, 'T')) {
        if (!store_set_expiry(t, exec_expiry(w, c->meta.ttl))) {
            return RPL_NO_MEMORY_INCR;
        }
        if (c->meta.at_t > c->meta.at_T) {
            r->ttl = exec_ttl(w, t->hit.expires);
        }
    }
    return RPL_NUMBER;
}

static enum reply_code
sum_run(struct exec_ctx *x, const struct command *c, const struct sum *s, struct store_txn *t,
        struct reply *r)
{
    struct worker *w = x->worker;
    enum reply_code code;

    exec_count_gone(w, t->found);
    if (!t->old && !s->create) {
        sum_count(w, s, STORE_MISS, 0);
        return RPL_NOT_FOUND;
    }
    if (!t->old) {
        r->number = s->initial;
        code = sum_create(x, c, s, t);
        if (c->op == OP_META_ARITH) {
            r->ttl = exec_ttl(w, exec_new_expiry(w, c, c->meta.at_t));
        }
    } else {
        uint8_t class_id = t->hit.class_id;

        code = sum_apply(w, c, s, t, &r->number);
        if (code == RPL_NUMBER) {
            sum_count(w, s, STORE_HIT, class_id);
            if (c->op == OP_META_ARITH) {
                code = sum_retime(w, c, t, r);
            }
        }
    }
    if (code == RPL_NUMBER) {
        r->has_item = true;
        r->cas = t->hit.cas;
        r->client_flags = t->hit.client_flags;
        r->value_len = t->hit.value_len;
    }
    return code;
}

/* Counts an access, also if the command was refused. */
static inline void
counter_unlock(struct exec_ctx *x, const struct command *c, struct store_txn *t, bool was_there)
{
    if (was_there && t->old) {
        store_use(t);
    }
    replicate_unlock(x, t);
    replica_heat_read(x->worker, c, t->old ? t->hit.size : 0);
}

void
exec_arith_run(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct store_txn t;
    struct sum s;

    if (!sum_read(c, &s)) {
        r->code = RPL_META_ARITH_MODE;
        return;
    }
    r->key_binary = c->op == OP_META_ARITH && c->key_binary;
    store_lock(x->worker->ctx, c->key, c->hash, &t);
    exec_saw(x, t.found, &t.hit);
    bool was_there = t.old != NULL;
    r->code = sum_run(x, c, &s, &t, r);
    counter_unlock(x, c, &t, was_there);
    /* "ma" returns the number only with the v flag. */
    if (r->code == RPL_NUMBER && c->op == OP_META_ARITH && !exec_has(c, 'v')) {
        r->code = RPL_DONE;
    }
}

/* -- signed ------------------------------------------------------------------------------------ */

/* Adds to the counter; a missing one starts at 0. */
static enum reply_code
signed_run(struct worker *w, const struct command *c, struct store_txn *t, int64_t *number)
{
    char room[NUMBER_ROOM], digits[NUM_PRINT_MAX];
    struct store_spec spec = { .expires = exec_expiry(w, 0) };
    struct slice text = slice_of(room, t->old ? t->hit.value_len : 0);
    enum reply_code code;

    *number = 0;
    if (t->old && (text.len > sizeof room || !store_copy_value(t, room))) {
        return RPL_NON_NUMERIC;
    }
    code = exec_count_add(t->old ? &text : NULL, c->delta, number);
    if (code != RPL_NUMBER) {
        return code;
    }
    text = slice_of(digits, num_print_i64(digits, *number));
    if (t->old && text.len == t->hit.value_len && store_rewrite(t, text, 0)) {
        return RPL_NUMBER;
    }
    if (t->old) {
        spec = (struct store_spec){ .client_flags = t->hit.client_flags,
                                    .expires = t->hit.expires,
                                    .key_binary = t->hit.key_binary };
    }
    return sum_publish(w, t, &spec, text);
}

void
exec_arith_count(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    struct sum s = { .subtract = (int64_t)c->delta < 0 };
    struct store_txn t;
    int64_t number;

    store_lock(w->ctx, c->key, c->hash, &t);
    exec_saw(x, t.found, &t.hit);
    exec_count_gone(w, t.found);
    sum_count(w, &s, t.old ? STORE_HIT : STORE_MISS, t.old ? t.hit.class_id : 0);
    bool was_there = t.old != NULL;
    r->code = signed_run(w, c, &t, &number);
    r->number = (uint64_t)number;
    counter_unlock(x, c, &t, was_there);
}
