/*
 * exec_impl.h - declares the command handlers and their shared helpers.
 *
 * Private to this folder. All calls: the worker's thread.
 * Tested in t/unit/node/session/conversations.c.
 */
#pragma once
#include "node/command/execute.h"
#include "node/replication/copies/replica_heat.h"
#include "node/replication/replicate.h"
#include "node/stats/miss_causes.h"
#include "node/stats/watch.h"
#include "store/store_admin.h"
#include <stdbool.h>

/* A handler executes a command and fills *r. With CMD_VALUE it takes ownership of x->item. */
typedef void exec_fn(struct exec_ctx *x, const struct command *c, struct reply *r);

/* NOLINTNEXTLINE(readability-redundant-declaration): commands share handlers */
#define COMMAND(id, word, kind, handler, ...) exec_fn handler;
#include "types/commands.def"
#include "store/store_sizing.h"

/* exec_store.c */
struct item *exec_store_reserve(struct exec_ctx *x, const struct command *c, struct reply *r);
struct item *exec_store_hold(struct worker *w, const struct command *c);
void exec_store_starved(struct exec_ctx *x, const struct command *c, struct reply *r);

/* exec_region.c: executes "mw". It takes *item, or leaves it to the caller. */
void exec_region_store(struct exec_ctx *x, const struct command *c, struct item **item,
                       struct reply *r);

/* exec_redis.c */
/* Returns the remaining TTL in milliseconds; -1: no expiry. */
int64_t exec_ms_left(const struct worker *w, uint32_t expires);
/* True if the options allow changing the expiry from old (0: never) to fresh. */
bool exec_expire_may(uint32_t options, uint32_t old, uint32_t fresh);
/* Adds a signed delta to a counter, which is 0 if value is NULL. Returns RPL_NUMBER or an error. */
enum reply_code exec_count_add(const struct slice *value, uint64_t delta, int64_t *ret);

/* exec_transaction.c: returns the most bytes of a transaction, and of its reply. */
size_t exec_transaction_max(const struct worker *w);

/* exec_cluster.c */
/* True if cluster_commands lets the client change the cluster or the settings. */
bool exec_is_operator(const struct exec_ctx *x);
/* Fills *r with the reply to "config get cluster". Requires a view. */
void exec_cluster_config(const struct client *d, struct reply *r);
/* Fills *r with the value of that key: a hit, a miss if it exceeds PEER_INLINE_MAX, or an
 * out-of-memory error. Requires a view. */
void exec_cluster_value(const struct client *d, struct reply *r);

/* exec_locate.c: "cluster where" and "cluster ring", open to all clients. Returns false for
 * other subcommands. Requires a view. */
struct words;
bool exec_where(struct worker *w, const struct words *words, struct reply *r);
/* exec_cluster_keys.c: "cluster keys". The caller checks the permission. */
void exec_keys_run(struct worker *w, struct slice args, struct reply *r);

/* exec_watch.c: reports an executed command to "stats detail" and to watchers. */
void exec_watch_command(struct exec_ctx *x, const struct command *c, const struct reply *r);
/* Reports store events to watchers. */
void exec_watch_store(struct worker *w);

/* True if "stats detail" (WORKER_DETAIL) or a watcher is active, or during recovery. */
static inline bool
exec_is_observed(const struct worker *w)
{
    return __builtin_expect(w->observed != 0, 0);
}

/* Notes what a command found under its key, before it changes it. */
static inline void
exec_saw(struct exec_ctx *x, enum store_found found, const struct store_hit *h)
{
    if (exec_is_observed(x->worker)) {
        bool hit = found == STORE_HIT;

        x->trace.looked = true;
        x->trace.found = found;
        x->trace.class_id = hit ? h->class_id : 0;
        x->trace.value_len = hit ? h->value_len : 0;
    }
}

/* Converts exptime to store seconds. An exptime of 0 gets default_ttl. */
static inline uint32_t
exec_expiry(const struct worker *w, int64_t exptime)
{
    if (__builtin_expect(exptime == 0, 1)) {
        usec_t ttl = SETTINGS_LIVE(w->node->settings->store.default_ttl);

        return ttl == 0 ? 0 : store_seconds(w->ctx) + (uint32_t)(ttl / USEC_PER_SEC);
    }
    return store_expiry(w->ctx, exptime);
}

/* The same for a command that changes only the expiry. PERSIST has no time. */
static inline uint32_t
exec_touch_expiry(const struct worker *w, const struct command *c)
{
    return c->protocol != PROTO_RESP || c->has_exptime ? exec_expiry(w, c->exptime) : 0;
}

/* True if the command's expiry time has passed: it is negative, or a Unix time in the past. */
static inline bool
exec_ends_key(const struct worker *w, const struct command *c)
{
    return c->exptime != 0 && store_expiry(w->ctx, c->exptime) <= store_seconds(w->ctx);
}

static inline bool
exec_has(const struct command *c, char letter)
{
    return (c->meta.has & META_BIT(letter)) != 0;
}

/* Counts a lookup that found an expired or flushed item. */
static inline void
exec_count_gone(struct worker *w, enum store_found found)
{
    if (found == STORE_EXPIRED) {
        metric_add(&w->metrics, M_GET_EXPIRED, 1);
    } else if (found == STORE_FLUSHED) {
        metric_add(&w->metrics, M_GET_FLUSHED, 1);
    }
}

/* Counts any retrieval for the pool of its key. */
static inline __attribute__((always_inline)) void
exec_count_pool(struct worker *w, const struct command *c, enum store_found found)
{
    const struct pools *p = settings_pools(w->node->settings);

    if (p != NULL) {
        pool_counts_add(w->pool_counts, pools_id_of(p, c->key),
                        found == STORE_HIT ? POOL_HITS : POOL_MISSES);
    }
}

/* A retrieval without touch. */
static inline __attribute__((always_inline)) void
exec_count_get(struct worker *w, const struct command *c, enum store_found found, uint8_t class_id)
{
    exec_count_pool(w, c, found);
    metric_add(&w->metrics, M_CMD_GET, 1);
    if (found == STORE_HIT) {
        metric_add(&w->metrics, M_GET_HITS, 1);
        store_count(w->ctx, class_id, SC_GET_HITS);
        return;
    }
    metric_add(&w->metrics, M_GET_MISSES, 1);
    exec_count_gone(w, found);
}

/* exec_basic.c: the slow path of exec_miss(), for a pool with refill. */
void exec_miss_refill(struct exec_ctx *x, const struct command *c, enum store_found found,
                      struct reply *r, const struct pool *pool);

/* Counts a miss, except for its pool. */
static inline __attribute__((always_inline)) void
exec_count_miss(struct worker *w, const struct command *c, enum store_found found)
{
    metric_add(&w->metrics, M_CMD_GET, 1);
    metric_add(&w->metrics, M_GET_MISSES, 1);
    exec_count_gone(w, found);
    miss_causes_count(w, c);
    replica_heat_read(w, c, 0);
}

/* A read without touch that has found nothing. It looks up the key's pool only once. */
static inline __attribute__((always_inline)) void
exec_miss(struct exec_ctx *x, const struct command *c, enum store_found found, struct reply *r)
{
    struct worker *w = x->worker;
    const struct pools *p = settings_pools(w->node->settings);

    r->code = RPL_MISS;
    if (p != NULL) {
        unsigned id = pools_id_of(p, c->key);

        if (__builtin_expect(p->has_refill && p->pool[id].refill > 0, 0)) {
            exec_miss_refill(x, c, found, r, &p->pool[id]);
            return;
        }
        pool_counts_add(w->pool_counts, id, POOL_MISSES);
    }
    exec_count_miss(w, c, found);
}

/* A retrieval that has found a stub, with its metadata in *r. flash_reply.h counts it. */
static inline void
exec_on_flash(struct exec_ctx *x, const struct command *c, const struct store_hit *h,
              struct reply *r)
{
    exec_saw(x, STORE_HIT, h);
    r->code = RPL_ON_FLASH;
    r->version = h->version;
    r->place = h->place;
    r->is_hot = h->is_hot;
    store_count(x->worker->ctx, h->class_id, SC_GET_HITS);
    replica_heat_read(x->worker, c, h->size);
}

/* A touch, with or without retrieval. */
static inline void
exec_count_touch(struct worker *w, enum store_found found, uint8_t class_id)
{
    metric_add(&w->metrics, M_CMD_TOUCH, 1);
    if (found == STORE_HIT) {
        metric_add(&w->metrics, M_TOUCH_HITS, 1);
        store_count(w->ctx, class_id, SC_TOUCH_HITS);
        return;
    }
    metric_add(&w->metrics, M_TOUCH_MISSES, 1);
    exec_count_gone(w, found);
}

static inline void
exec_count_delete(struct worker *w, enum store_found found, uint8_t class_id)
{
    if (found == STORE_HIT) {
        metric_add(&w->metrics, M_DELETE_HITS, 1);
        store_count(w->ctx, class_id, SC_DELETE_HITS);
        return;
    }
    metric_add(&w->metrics, M_DELETE_MISSES, 1);
    exec_count_gone(w, found);
}

/* Returns the remaining TTL in seconds; -1: no expiry. */
static inline int64_t
exec_ttl(const struct worker *w, uint32_t expires)
{
    uint32_t now = store_seconds(w->ctx);

    if (expires == 0) {
        return -1;
    }
    return expires > now ? (int64_t)(expires - now) : 0;
}

/* Returns the expiry, in store seconds, of an item created by meta flag N. Flags apply in order,
 * so only a T or N ahead of position `before` counts. */
static inline uint32_t
exec_new_expiry(const struct worker *w, const struct command *c, uint8_t before)
{
    const struct meta_args *m = &c->meta;
    bool by_T = m->at_T != 0 && m->at_T < before, by_N = m->at_N != 0 && m->at_N < before;

    if (by_T && by_N) {
        by_N = m->at_N > m->at_T;
    }
    return by_N ? exec_expiry(w, m->vivify_ttl) : by_T ? exec_expiry(w, m->ttl) : 0;
}

/* Unlocks a key. If its item is still there, the command counts as an access, here and at the
 * replicas. So a lock that clients try to take stays as long as an item that they read. */
static inline void
exec_unlock_used(struct exec_ctx *x, const struct command *c, struct store_txn *t)
{
    if (t->old) {
        store_use(t);
    }
    replicate_unlock(x, t);
    if (t->old) {
        replica_heat_read(x->worker, c, t->hit.size);
    }
}

/* Unlocks after the delete of a missing key. Still replicates it: a replica may have the key. */
static inline void
exec_unlock_absent(struct exec_ctx *x, struct store_txn *t)
{
    store_note_absent(t, false);
    if (__builtin_expect(x->worker->replicates, 0)) {
        replicate_delete(x, t);
    } else {
        store_unlock(t);
    }
}

/* Removes a key after a failed store, so that its old value is not served. */
static inline void
exec_forget(struct exec_ctx *x, const struct command *c)
{
    struct store_txn t;

    x->request = 0; /* a retry must not be answered with STORED */
    store_lock_fields(x->worker->ctx, c->key, c->hash, &t);
    exec_count_gone(x->worker, t.found);
    if (!t.old) {
        exec_unlock_absent(x, &t);
        return;
    }
    store_remove_as(&t, KEY_FATE_WRITE_FAILED);
    replicate_unlock(x, &t);
}

/* Has the daemon send "cluster ARGS" to a live member, because a gateway cannot carry it out.
 * Returns RPL_OK, or why it cannot be sent. */
enum reply_code exec_relay_to_member(struct worker *w, struct slice args);
/* Has the daemon send "cluster drain" to a member. Replies with a ticket for "config outcome". */
void exec_relay_drain(struct worker *w, const struct view_node *to, struct reply *r);

/* Lets the value of a hit come from flash, unless place is 0.  It does not return to memory. */
static inline void
exec_reply_place(struct reply *r, uint64_t place)
{
    if (place != 0) {
        r->code = RPL_ON_FLASH;
        r->place = place;
        r->is_hot = false;
    }
}
