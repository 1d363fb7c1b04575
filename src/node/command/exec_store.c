/*
 * exec_store.c - executes set and the other storage commands of all protocols.
 *
 * Tested in t/unit/node/session/conversations.c.
 */
#include "node/command/exec_impl.h"
#include "node/stats/stampedes.h"
#include "proto/meta.h"
#include "proto/resp.h"
#include "store/store_admin.h"
#include "store/store_replication.h"

#include <assert.h>

#define OVERWRITE_MAX 1024u /* bytes of a value that may be copied while its key is locked */

/* A storage command, independent of the protocol. */
struct put {
    enum put_mode { PUT_SET, PUT_ADD, PUT_REPLACE, PUT_MERGE, PUT_APPEND, PUT_PREPEND } mode;
    bool compare;  /* only if the item's cas is c->cas */
    bool stale_ok; /* ... or higher: the new value is then stored as stale (ms I) */
    bool create;   /* append and prepend create a missing item (ms N, Redis) */
    bool clears;   /* a refused value removes the old one */
};

static bool
put_joins(const struct put *p)
{
    return p->mode >= PUT_APPEND;
}

static inline void
put_read_classic(const struct command *c, struct put *p)
{
    static const uint8_t mode[OPS] = {
        [OP_SET] = PUT_SET,       [OP_ADD] = PUT_ADD,         [OP_REPLACE] = PUT_REPLACE,
        [OP_APPEND] = PUT_APPEND, [OP_PREPEND] = PUT_PREPEND, [OP_CAS] = PUT_SET,
    };

    p->mode = (enum put_mode)mode[c->op];
    p->clears = c->op == OP_SET;
    p->compare = c->op == OP_CAS || c->cas != 0;
    /* In the binary protocol, add and replace with a cas behave as cas. */
    if (p->compare && !put_joins(p)) {
        p->mode = PUT_SET;
    }
    if (__builtin_expect(c->protocol == PROTO_RESP, 0)) {
        p->clears = false;
        p->create = put_joins(p);
    }
}

/* Returns false for an unknown mode. */
static bool
put_read_meta(const struct command *c, struct put *p)
{
    if (c->op == OP_REGION_STORE) {
        p->mode = PUT_MERGE;
        return true;
    }
    switch (c->meta.mode) {
    case 0:
    case 'S':
        p->mode = PUT_SET;
        break;
    case 'E':
        p->mode = PUT_ADD;
        break;
    case 'R':
        p->mode = PUT_REPLACE;
        break;
    case 'A':
        p->mode = PUT_APPEND;
        break;
    case 'P':
        p->mode = PUT_PREPEND;
        break;
    case 'V':
        p->mode = PUT_MERGE;
        return exec_has(c, 'E');
    default:
        return false;
    }
    /* A refused restore, or HTTP's If-None-Match, must leave the value that is there. */
    p->clears = p->mode != PUT_ADD || !(c->meta.has & META_KEEP);
    p->create = put_joins(p) && exec_has(c, 'N');
    /* As in memcached, C0 compares nothing for append and prepend. */
    p->compare = exec_has(c, 'C') && p->mode != PUT_ADD && (c->cas != 0 || !put_joins(p));
    if (p->compare && !put_joins(p)) {
        p->mode = PUT_SET;
        p->stale_ok = exec_has(c, 'I');
    }
    return true;
}

static inline bool
put_read(const struct command *c, struct put *p)
{
    *p = (struct put){ .mode = PUT_SET };
    if (c->protocol == PROTO_META) {
        return put_read_meta(c, p);
    }
    put_read_classic(c, p);
    return true;
}

static inline uint32_t
put_expiry(const struct worker *w, const struct command *c, const struct put *p)
{
    int64_t exptime = c->exptime;

    if (__builtin_expect(meta_is_restore(c) || p->mode == PUT_MERGE, 0)) {
        return store_expiry(w->ctx, exptime);
    }
    if (c->op == OP_META_SET) {
        exptime = p->create ? c->meta.vivify_ttl : exec_has(c, 'T') ? c->meta.ttl : 0;
    }
    return exec_expiry(w, exptime);
}

static inline void
put_spec(const struct worker *w, const struct command *c, const struct put *p,
         struct store_spec *spec)
{
    *spec = (struct store_spec){
        .key = c->key,
        .value_len = c->value_len,
        .client_flags = c->client_flags,
        .expires = put_expiry(w, c, p),
        .cas = c->op == OP_META_SET && exec_has(c, 'E') && p->mode != PUT_MERGE ? c->meta.new_cas
                                                                                : 0,
        .key_binary = c->protocol == PROTO_META && c->key_binary,
    };
    if (__builtin_expect(p->mode == PUT_MERGE, 0) && c->op == OP_REGION_STORE) {
        spec->cas = c->cas;
        /* Only an item with an expiry has room for the rank of a touch. The merge sets both. */
        spec->expires = spec->expires == 0 && c->meta.vivify_ttl != 0 ? UINT32_MAX : spec->expires;
    }
}

/* Records the result for watchers. */
static __attribute__((cold, noinline)) void
put_saw(struct exec_ctx *x, const struct command *c, const struct put *p, const struct reply *r,
        uint8_t class_id)
{
    static const char *const word[] = { "set",   "add",    "replace",
                                        "merge", "append", "prepend" };
    uint32_t now = store_seconds(x->worker->ctx), expires = put_expiry(x->worker, c, p);

    x->trace.stored = true;
    x->trace.status = r->code;
    x->trace.command = p->compare && !put_joins(p) ? "cas" : word[p->mode];
    x->trace.new_class = class_id;
    x->trace.new_len = r->value_len;
    x->trace.ttl = expires > now ? expires - now : 0;
}

/* Fails a command that got no item. Removes the old value if required. */
static void
put_refuse(struct exec_ctx *x, const struct command *c, const struct put *p, enum reply_code code,
           struct reply *r)
{
    r->code = code;
    metric_add(&x->worker->metrics, code == RPL_TOO_LARGE ? M_TOO_LARGE : M_NO_MEMORY, 1);
    if (exec_is_observed(x->worker)) {
        r->value_len = c->value_len;
        put_saw(x, c, p, r, 0);
    }
    if (p->clears) {
        exec_forget(x, c);
    }
}

/* A transaction travels in an item, which is never stored. */
static inline bool
put_fits(const struct worker *w, const struct command *c, const struct store_spec *spec)
{
    return node_item_fits(w->node, spec) ||
           (op_has(c->op, CMD_TRANSACTION) && c->value_len <= exec_transaction_max(w));
}

/* Allocates a private item for the value, or calls put_refuse() and returns NULL. streamed: the
 * value arrives later. */
static inline __attribute__((always_inline)) struct item *
put_reserve(struct exec_ctx *x, const struct command *c, const struct put *p, bool streamed,
            struct reply *r)
{
    struct worker *w = x->worker;
    struct store_spec spec;
    struct item *item;

    put_spec(w, c, p, &spec);
    if (!put_fits(w, c, &spec)) {
        put_refuse(x, c, p, RPL_TOO_LARGE, r);
        return NULL;
    }
    item = streamed ? store_begin(w->ctx, &spec) : store_alloc(w->ctx, &spec);
    if (!item) {
        put_refuse(x, c, p, RPL_NO_MEMORY, r);
    }
    return item;
}

struct item *
exec_store_reserve(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct put p;

    if (!put_read(c, &p)) {
        r->code = RPL_META_SET_MODE;
        return NULL;
    }
    return put_reserve(x, c, &p, true, r);
}

struct item *
exec_store_hold(struct worker *w, const struct command *c)
{
    struct store_spec spec;
    struct put p;

    if (!put_read(c, &p)) {
        return NULL;
    }
    put_spec(w, c, &p, &spec);
    return put_fits(w, c, &spec) ? store_begin(w->ctx, &spec) : NULL;
}

void
exec_store_starved(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    struct put p;
    struct store_spec spec;
    bool known = put_read(c, &p);

    assert(known); /* exec_store_reserve() made an item for it */
    put_spec(w, c, &p, &spec);
    /* memcached allocates an unchunked item before it reads the value. */
    put_refuse(x, c, &p,
               store_is_chunked(w->node->store, &spec) ? RPL_NO_MEMORY_READ : RPL_NO_MEMORY, r);
}

/* -- preconditions ----------------------------------------------------------------------------- */

/* Returns RPL_STORED if the current item allows the store. *stale: only as a stale value. */
static inline enum reply_code
put_decide(const struct put *p, const struct command *c, const struct store_txn *t, bool *stale)
{
    if (!t->old) {
        if (put_joins(p)) {
            return p->create ? RPL_STORED : RPL_NOT_STORED;
        }
        if (p->compare) {
            return RPL_NOT_FOUND;
        }
        return p->mode == PUT_REPLACE ? RPL_NOT_STORED : RPL_STORED;
    }
    if (p->mode == PUT_ADD) {
        return RPL_NOT_STORED;
    }
    if (p->compare && (c->cas != t->hit.cas || c->cas == 0)) { /* 0 never matches */
        *stale = p->stale_ok && c->cas != 0 && c->cas < t->hit.cas;
        return *stale ? RPL_STORED : RPL_EXISTS;
    }
    return RPL_STORED;
}

/* The binary protocol has specific statuses for NOT_STORED. */
static enum reply_code
put_binary_code(const struct put *p, enum reply_code code)
{
    if (code != RPL_NOT_STORED || put_joins(p)) {
        return code;
    }
    return p->mode == PUT_ADD ? RPL_EXISTS : RPL_NOT_FOUND;
}

static inline void
put_count(struct worker *w, const struct put *p, enum reply_code code, uint8_t class_id)
{
    metric_add(&w->metrics, M_CMD_SET, 1);
    store_count(w->ctx, class_id, SC_CMD_SET);
    if (!p->compare || put_joins(p)) {
        return;
    }
    if (code == RPL_STORED) {
        metric_add(&w->metrics, M_CAS_HITS, 1);
        store_count(w->ctx, class_id, SC_CAS_HITS);
    } else if (code == RPL_EXISTS) {
        metric_add(&w->metrics, M_CAS_BADVAL, 1);
        store_count(w->ctx, class_id, SC_CAS_BADVAL);
    } else if (code == RPL_NOT_FOUND) {
        metric_add(&w->metrics, M_CAS_MISSES, 1);
    }
}

/* -- storing ----------------------------------------------------------------------------------- */

/* Appends or prepends the value. */
static inline enum reply_code
put_join(struct worker *w, const struct command *c, const struct put *p, struct store_txn *t,
         struct item *item)
{
    uint64_t sum = (uint64_t)t->hit.value_len + c->value_len;
    struct store_spec whole = {
        .key = c->key,
        .value_len = sum > VALUE_MAX ? VALUE_MAX : (uint32_t)sum,
        .client_flags = t->hit.client_flags,
    };

    /* memcached replies as for a missing key, and clients expect that. */
    if (!node_item_fits(w->node, &whole)) {
        return RPL_NOT_STORED;
    }
    time_slice_copy(&w->time_slice, c->op, whole.value_len);
    if (!store_concat(t, p->mode == PUT_PREPEND, c->value, item)) {
        metric_add(&w->metrics, M_NO_MEMORY, 1);
        return RPL_NO_MEMORY;
    }
    if (c->op == OP_META_SET && exec_has(c, 'E') && !store_new_version(t, c->meta.new_cas)) {
        metric_add(&w->metrics, M_NO_MEMORY, 1);
        return RPL_NO_MEMORY;
    }
    return RPL_STORED;
}

/* Replaces the old item. keeps: preserves its expiry. uses: the write depends on it. */
static inline enum reply_code
put_publish(struct worker *w, struct store_txn *t, struct item **item, bool stale, bool keeps,
            bool uses)
{
    uint32_t expires = t->old ? t->hit.expires : 0;
    bool win_sent = t->old && t->hit.win_sent;

    if ((uses ? store_publish_derived(t, item) : store_publish(t, item)) == 0) {
        metric_add(&w->metrics, M_NO_MEMORY, 1);
        return RPL_NO_MEMORY;
    }
    if (stale || keeps) {
        /* A stale write inherits the TTL and win token of the newer value. */
        if (!store_set_expiry(t, expires)) {
            store_remove_as(t, KEY_FATE_WRITE_FAILED);
            return RPL_NO_MEMORY;
        }
    }
    if (stale) {
        store_mark(t, true, win_sent);
    }
    return RPL_STORED;
}

/* Saves the value that will be replaced in *r. Returns false if out of memory. */
static bool
put_look(struct worker *w, struct store_txn *t, struct reply *r)
{
    *r = (struct reply){ .code = RPL_MISS };
    if (!t->old) {
        return true;
    }
    store_fetch(t);
    *r = (struct reply){ .code = RPL_HIT, .value_len = t->hit.value_len, .pinned = t->hit.pinned };
    if (r->pinned) {
        return true;
    }
    w->blob.len = 0; /* copy it: the new value will reuse its buffer */
    if (!buf_add(&w->blob, t->hit.value.ptr, t->hit.value.len)) {
        return false;
    }
    r->value = slice_of(w->blob.ptr, w->blob.len);
    return true;
}

/* Replies with the old value, unless the command failed. */
static void
put_return(struct worker *w, const struct reply *old, struct reply *r)
{
    if (!reply_is_error(r->code)) {
        *r = *old;
    } else if (old->pinned) {
        store_unpin(w->ctx, old->pinned);
    }
}

static inline void
put_describe(const struct store_txn *t, struct reply *r)
{
    r->code = RPL_STORED;
    r->has_item = true;
    r->cas = t->hit.cas;
    r->value_len = t->hit.value_len;
    r->client_flags = t->hit.client_flags;
}

/* The value is in *item, or in c->value for append and prepend. is_redis is a compile-time
 * constant, so that other protocols do not pay for the Redis options. */
static inline __attribute__((always_inline)) void
put_run(struct exec_ctx *x, const struct command *c, const struct put *p, struct item **item,
        struct reply *r, const bool is_redis)
{
    struct worker *w = x->worker;
    const bool returns = is_redis && (c->opaque & RESP_RETURN) != 0;
    const bool keeps = is_redis && (c->opaque & RESP_KEEP_TTL) != 0;
    enum reply_code code;
    struct store_txn t;
    struct reply old;
    bool stale = false;
    uint8_t class_id = *item ? item_class(w->node->store, *item) : 0;

    if (returns || put_joins(p)) {
        store_lock(w->ctx, c->key, c->hash, &t);
    } else {
        store_lock_fields(w->ctx, c->key, c->hash, &t);
    }
    exec_saw(x, t.found, &t.hit);
    exec_count_gone(w, t.found);
    w->overwrites = t.old && t.hit.value_len == c->value_len;
    if (p->mode <= PUT_ADD && !p->compare) {
        stampedes_count_store(w, c, t.old != NULL);
    }
    /* A plain set renews the item, but has no use for the old one. */
    const bool uses = t.old && (p->mode != PUT_SET || p->compare || returns);
    code = put_decide(p, c, &t, &stale);
    if (returns && !put_look(w, &t, &old)) {
        code = RPL_NO_MEMORY;
    }
    if (code == RPL_STORED) {
        code = put_joins(p) && t.old ? put_join(w, c, p, &t, *item)
                                     : put_publish(w, &t, item, stale, keeps, uses);
    }
    if (code == RPL_STORED) {
        put_describe(&t, r);
    } else if (code == RPL_NO_MEMORY && (p->clears || !t.old)) {
        x->request = 0; /* as in exec_forget() */
        if (p->clears) {
            store_remove_as(&t, KEY_FATE_WRITE_FAILED);
        }
    }
    class_id = t.old ? t.hit.class_id : class_id;
    if (uses) {
        exec_unlock_used(x, c, &t);
    } else {
        replicate_unlock(x, &t);
    }
    put_count(w, p, code, class_id);
    r->code = code;
    if (exec_is_observed(w)) {
        put_saw(x, c, p, r, class_id);
    }
    if (returns) {
        put_return(w, &old, r);
    }
}

/* Tries a plain set in place. A failure wastes a lookup, so the last set must have been alike. */
static inline bool
put_overwrite(struct exec_ctx *x, const struct command *c, const struct put *p, struct reply *r)
{
    struct worker *w = x->worker;
    struct store_spec spec;
    struct store_txn t;

    if (!w->overwrites || p->mode != PUT_SET || p->compare || c->value_len > OVERWRITE_MAX ||
        c->protocol == PROTO_RESP || exec_is_observed(w)) {
        return false;
    }
    put_spec(w, c, p, &spec);
    if (!put_fits(w, c, &spec) || !store_overwrite(w->ctx, &spec, c->hash, c->value.ptr, &t)) {
        return false;
    }
    put_describe(&t, r);
    put_count(w, p, RPL_STORED, t.hit.class_id);
    replicate_unlock(x, &t);
    stampedes_count_store(w, c, true);
    return true;
}

static __attribute__((cold, noinline)) void
put_run_redis(struct exec_ctx *x, const struct command *c, const struct put *p, struct item **item,
              struct reply *r)
{
    put_run(x, c, p, item, r, true);
}

/* Stores a value with the version of flag E, unless the key has changed since, or may have. A
 * restore from files accepts that doubt, because they are old. Flag I marks the value as stale.
 * With META_ABSENT, NOT_FOUND tells that the key is absent, although no change is known. */
static __attribute__((cold, noinline)) void
put_merge(struct exec_ctx *x, const struct command *c, const struct put *p, struct item **item,
          struct reply *r)
{
    struct worker *w = x->worker;
    struct store_record record = {
        .key = c->key,
        .item = *item,
        .client_flags = c->client_flags,
        .expires = put_expiry(w, c, p),
        .version = c->meta.new_cas,
        .stale = exec_has(c, 'I'),
        .key_binary = c->key_binary,
        .import = meta_is_restore(c)             ? STORE_IMPORT_TRUSTED
                  : w->view && w->view->orphans ? STORE_IMPORT_DOUBTFUL
                                                : STORE_IMPORT_CHECKED,
    };
    uint8_t class_id = item_class(w->node->store, *item);
    uint64_t now = store_version_at(w->node->store, w->now), last = store_last_version(w->ctx);
    struct store_txn t;
    bool is_valid = record.version != 0 && record.version <= (now > last ? now : last);
    enum store_merged end = is_valid ? store_merge_lock(w->ctx, &record, &t) : STORE_FUTURE;

    *item = record.item;
    if (end == STORE_FUTURE) {
        r->code = RPL_META_VERSION; /* it would push this node's versions ahead */
        return;
    }
    bool is_outdated = end == STORE_OLDER || !(c->meta.has & META_ABSENT);

    r->has_item = end == STORE_MERGED;
    if (r->has_item) {
        replicate_unlock(x, &t);
    } else {
        store_unlock(&t); /* no client has taken the key for absent */
    }
    r->code = r->has_item ? RPL_STORED : is_outdated ? RPL_NOT_STORED : RPL_NOT_FOUND;
    r->cas = record.version;
    r->client_flags = record.client_flags;
    put_count(w, p, r->code, class_id);
    if (exec_is_observed(w)) {
        put_saw(x, c, p, r, class_id);
    }
}

void
exec_store_run(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    struct item *item = x->item;
    struct put p;

    if (!put_read(c, &p)) {
        r->code = RPL_META_SET_MODE;
        store_drop(w->ctx, item);
        return;
    }
    if (!item && (!put_joins(&p) || p.create)) {
        if (put_overwrite(x, c, &p, r)) {
            return;
        }
        item = put_reserve(x, c, &p, false, r);
        if (!item) {
            return;
        }
        item_write(w->ctx, item, 0, c->value.ptr, c->value.len);
    }
    r->value_len = c->value_len;
    r->key_binary = c->op == OP_META_SET && c->key_binary;
    if (__builtin_expect(p.mode == PUT_MERGE, 0)) {
        if (c->op == OP_REGION_STORE) {
            exec_region_store(x, c, &item, r);
        } else {
            put_merge(x, c, &p, &item, r);
        }
    } else if (__builtin_expect(c->protocol == PROTO_RESP, 0)) {
        put_run_redis(x, c, &p, &item, r);
    } else {
        put_run(x, c, &p, &item, r, false);
        if (c->protocol == PROTO_BINARY) {
            r->code = put_binary_code(&p, r->code);
        }
    }
    store_drop(w->ctx, item);
}
