/*
 * exec_meta.c - executes mg, md and me; ms is in exec_store.c, ma in exec_arith.c.
 *
 * Tested in t/unit/node/session/conversations.c.
 */
#include "encoding/base64.h"
#include "node/command/exec_impl.h"
#include "node/replication/copies/replica_heat.h"
#include "proto/meta.h"
#include "types/limits.h"

/* Fills the metadata that mg flags can return, as it was before the command. */
static void
get_describe(const struct worker *w, const struct store_hit *h, struct reply *r)
{
    uint32_t now = store_seconds(w->ctx);

    r->has_item = true;
    r->fetched = h->fetched;
    r->idle = now > h->accessed ? now - h->accessed : 0;
    r->client_flags = h->client_flags;
    r->value_len = h->value_len;
    r->ttl = exec_ttl(w, h->expires);
    r->cas = h->cas;
    r->key_binary = h->key_binary;
    r->stale = h->stale;
    r->sent = h->win_sent;
}

/* True if this client wins the right to recache the item (flag W). */
static inline __attribute__((always_inline)) bool
get_wins(const struct worker *w, const struct command *c, const struct store_hit *h)
{
    if (h->win_sent) {
        return false;
    }
    if (h->stale) {
        return c->meta.mode != META_MODE_READER;
    }
    /* R uses the TTL set by an earlier T. */
    uint32_t expires = h->expires;
    if (exec_has(c, 'T') && c->meta.at_T < c->meta.at_R) {
        expires = exec_expiry(w, c->meta.ttl);
    }
    return exec_has(c, 'R') && expires != 0 && expires < store_expiry(w->ctx, c->meta.recache_ttl);
}

/* True if the value is requested and the client does not have it already. */
static bool
get_shows_value(const struct command *c, const struct store_hit *h)
{
    return exec_has(c, 'v') && !(exec_has(c, 'C') && c->cas == h->cas && h->cas != 0);
}

/* Puts the fetched value into the reply, or releases it. */
static void
get_value(struct worker *w, const struct command *c, const struct store_hit *h, struct reply *r)
{
    if (get_shows_value(c, h)) {
        r->code = RPL_HIT;
        r->version = h->version;
        r->value = h->value;
        r->pinned = h->pinned;
        return;
    }
    r->code = RPL_DONE;
    if (h->pinned) {
        store_unpin(w->ctx, h->pinned);
    }
}

/* mg N on a miss: creates an empty item for this client to fill. Returns false if out of memory. */
static bool
get_vivify(struct worker *w, const struct command *c, struct store_txn *t)
{
    struct store_spec spec = {
        .key = c->key,
        .expires = exec_new_expiry(w, c, UINT8_MAX),
        .cas = exec_has(c, 'E') ? c->meta.new_cas : 0,
        .key_binary = c->key_binary,
    };
    struct item *item = store_alloc(w->ctx, &spec);

    if (!item || store_publish(t, &item) == 0) {
        metric_add(&w->metrics, M_NO_MEMORY, 1);
        return false;
    }
    store_mark(t, false, true);
    return true;
}

/* The key is locked and the item exists. before: the result of an earlier lookup, or NULL. */
static void
get_change(struct worker *w, const struct command *c, struct store_txn *t,
           const struct store_hit *before, struct reply *r)
{
    get_describe(w, &t->hit, r);
    if (before) {
        uint32_t now = store_seconds(w->ctx);

        r->fetched = before->fetched;
        r->idle = now > before->accessed ? now - before->accessed : 0;
    }
    r->won = get_wins(w, c, &t->hit) && store_txn_place(t) == 0; /* a stub takes no mark */
    if (exec_has(c, 'T')) {
        if (!store_set_expiry(t, exec_expiry(w, c->meta.ttl))) {
            r->code = RPL_NO_MEMORY;
            return;
        }
        if (c->meta.at_t > c->meta.at_T) {
            r->ttl = exec_ttl(w, t->hit.expires);
        }
    }
    if (r->won) {
        store_mark(t, t->hit.stale, true);
    }
    if (!before && !exec_has(c, 'u')) {
        store_bump(t);
    }
    uint64_t place = get_shows_value(c, &t->hit) ? store_txn_place(t) : 0;

    if (get_shows_value(c, &t->hit) && place == 0) {
        store_fetch(t);
    }
    get_value(w, c, &t->hit, r);
    exec_reply_place(r, place);
}

/* Fills the reply for a newly created item, which this client has won. */
static void
get_created(struct worker *w, const struct command *c, struct store_txn *t, struct reply *r)
{
    get_describe(w, &t->hit, r);
    r->ttl = exec_ttl(w, exec_new_expiry(w, c, c->meta.at_t));
    r->sent = false;
    r->won = true;
    r->code = exec_has(c, 'v') ? RPL_HIT : RPL_DONE;
    if (!exec_has(c, 'u')) {
        store_bump(t);
    }
}

static void
get_locked(struct exec_ctx *x, const struct command *c, const struct store_hit *before,
           struct reply *r)
{
    struct worker *w = x->worker;
    struct store_txn t;
    enum store_found found;
    uint8_t class_id;
    bool created = false;

    store_lock_to_expire(w->ctx, c->key, c->hash, &t);
    found = t.found;
    exec_saw(x, found, &t.hit);
    if (t.old) {
        get_change(w, c, &t, before, r);
    } else if (!exec_has(c, 'N')) {
        store_note_absent(&t, true);
        miss_causes_count(w, c);
        r->code = RPL_MISS;
    } else if (get_vivify(w, c, &t)) {
        created = true;
        miss_causes_count(w, c);
        get_created(w, c, &t, r);
    } else {
        r->code = RPL_NO_MEMORY_ITEM;
    }
    class_id = t.old ? t.hit.class_id : 0;
    replicate_unlock_touched(x, &t, !t.old && exec_ends_key(w, c));
    replica_heat_read(w, c, found == STORE_HIT && t.old ? t.hit.size : 0);
    if (created) {
        exec_count_gone(w, found);
        found = STORE_HIT;
    }
    if (found == STORE_HIT && exec_has(c, 'T')) {
        exec_count_touch(w, found, class_id);
        exec_count_pool(w, c, found);
    } else {
        exec_count_get(w, c, found, class_id);
    }
}

/* See meta_is_backup_read(). */
static __attribute__((noinline)) void
get_for_backup(struct worker *w, const struct command *c, struct reply *r)
{
    struct store_hit h;
    int options = STORE_PEEK | (exec_has(c, 'v') ? 0 : STORE_NO_VALUE);
    enum store_found found = store_get(w->ctx, c->key, c->hash, options, &h);

    if (found != STORE_HIT && found != STORE_ON_FLASH) {
        r->code = RPL_MISS;
        return;
    }
    get_describe(w, &h, r);
    if (found == STORE_ON_FLASH && get_shows_value(c, &h)) {
        r->code = RPL_ON_FLASH;
        r->version = h.version;
        r->place = h.place;
        r->is_hot = false;
    } else {
        get_value(w, c, &h, r);
    }
}

void
exec_meta_get(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    struct store_hit h;
    int options = (exec_has(c, 'v') ? 0 : STORE_NO_VALUE) | (exec_has(c, 'u') ? STORE_PEEK : 0);
    enum store_found found;

    r->key_binary = c->key_binary;
    if (c->meta.has & (META_BIT('T') | META_BIT('M'))) { /* one test for most reads */
        if (meta_is_backup_read(c)) {
            get_for_backup(w, c, r);
            return;
        }
        if (exec_has(c, 'T')) {
            get_locked(x, c, NULL, r);
            return;
        }
    }
    /* Most reads change only the access time and need no lock. */
    found = store_get(w->ctx, c->key, c->hash, options, &h);
    exec_saw(x, found, &h);
    if (found == STORE_ON_FLASH && !get_wins(w, c, &h) && get_shows_value(c, &h)) {
        get_describe(w, &h, r);
        exec_on_flash(x, c, &h, r);
        return;
    }
    if (found == STORE_ON_FLASH) {
        found = STORE_HIT; /* without its value */
        exec_saw(x, found, &h);
    }
    if (found != STORE_HIT && exec_has(c, 'N')) {
        exec_count_gone(w, found); /* the second lookup will not find the expired item */
        get_locked(x, c, NULL, r);
    } else if (found == STORE_HIT && get_wins(w, c, &h)) {
        if (h.pinned) {
            store_unpin(w->ctx, h.pinned);
        }
        get_locked(x, c, &h, r);
    } else if (found == STORE_HIT) {
        get_describe(w, &h, r);
        get_value(w, c, &h, r);
        exec_count_get(w, c, found, h.class_id);
        replica_heat_read(w, c, h.size);
    } else {
        exec_miss(x, c, found, r);
    }
}

/* -- md ---------------------------------------------------------------------------------------- */

/* Stores an empty value with the client flags of F, or 0. Returns false if out of memory. */
static bool
delete_empty(struct worker *w, const struct command *c, struct store_txn *t)
{
    struct store_spec spec = {
        .key = c->key,
        .client_flags = c->client_flags,
        .expires = exec_has(c, 'T') ? exec_expiry(w, c->meta.ttl) : 0,
        .cas = exec_has(c, 'E') ? c->meta.new_cas : exec_has(c, 'I') ? 0 : t->hit.cas,
        .key_binary = t->hit.key_binary,
    };
    struct item *item = store_alloc(w->ctx, &spec);

    if (!item || store_publish_derived(t, &item) == 0) {
        return false;
    }
    if (exec_has(c, 'I')) {
        store_mark(t, true, false);
    }
    return true;
}

/* Marks the item as stale and changes its cas, which invalidates earlier reads. */
static bool
delete_mark(struct worker *w, const struct command *c, struct store_txn *t)
{
    if (exec_has(c, 'T') && !store_set_expiry(t, exec_expiry(w, c->meta.ttl))) {
        return false;
    }
    if (!store_new_version(t, exec_has(c, 'E') ? c->meta.new_cas : 0)) {
        return false;
    }
    store_mark(t, true, false);
    return true;
}

static enum reply_code
delete_run(struct worker *w, const struct command *c, struct store_txn *t, struct reply *r)
{
    bool done;

    if (!t->old) {
        exec_count_delete(w, t->found, 0);
        return RPL_NOT_FOUND;
    }
    if (exec_has(c, 'C') && (c->cas == 0 || c->cas != t->hit.cas)) {
        exec_count_delete(w, STORE_MISS, 0);
        return RPL_EXISTS;
    }
    r->has_item = true;
    if (exec_has(c, 'x')) {
        done = delete_empty(w, c, t);
    } else if (exec_has(c, 'I')) {
        done = delete_mark(w, c, t);
    } else {
        exec_count_delete(w, STORE_HIT, t->hit.class_id);
        store_remove(t);
        return RPL_DELETED;
    }
    if (!done) {
        metric_add(&w->metrics, M_NO_MEMORY, 1);
        return RPL_NO_MEMORY;
    }
    if (!exec_has(c, 'I')) {
        exec_count_delete(w, STORE_HIT, t->hit.class_id); /* an invalidation is not counted */
    }
    r->cas = t->hit.cas;
    return RPL_DONE;
}

void
exec_meta_delete(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct store_txn t;

    r->key_binary = c->key_binary;
    (exec_has(c, 'I') ? store_lock : store_lock_fields)(x->worker->ctx, c->key, c->hash, &t);
    exec_saw(x, t.found, &t.hit);
    r->code = delete_run(x->worker, c, &t, r);
    /* A delete that leaves an empty value is a set to the replicas. */
    if (r->code == RPL_DONE && exec_has(c, 'x') && !exec_has(c, 'I') &&
        regions_carry(x->worker->node, c->key, POOL_REGIONS_DELETES)) {
        struct region_entry delete = { .step = REGION_STEP_DELETE };

        replicate_delete_for_regions(x->worker, delete, c->key, c->key);
    }
    if (r->code == RPL_NOT_FOUND) {
        exec_unlock_absent(x, &t);
        refill_deleted(x->worker, c);
    } else {
        exec_unlock_used(x, c, &t);
    }
}

/* -- me ---------------------------------------------------------------------------------------- */

/* Prints a key in a form that a client can send back. */
static size_t
debug_key(const struct command *c, const struct store_hit *h, char *out, size_t size)
{
    size_t len = 0;

    if (h->key_binary || (c->key_binary && !meta_key_plain(c->key))) {
        return base64_encode(c->key, out, size, &len) ? len : 0;
    }
    memcpy(out, c->key.ptr, c->key.len);
    return c->key.len;
}

void
exec_meta_debug(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    char key[BASE64_TEXT_LEN(KEY_MAX)];
    uint32_t now = store_seconds(w->ctx);
    enum store_found found;
    struct store_hit h;
    size_t len;
    bool ok;

    metric_add(&w->metrics, M_CMD_META, 1);
    r->key_binary = c->key_binary;
    found = store_get(w->ctx, c->key, c->hash, STORE_PEEK | STORE_NO_VALUE, &h);
    if (found != STORE_HIT) {
        exec_count_gone(w, found);
        r->code = RPL_MISS;
        return;
    }
    len = debug_key(c, &h, key, sizeof key);
    w->blob.len = 0;
    ok = buf_add(&w->blob, "ME ", 3) && buf_add(&w->blob, key, len) &&
         buf_printf(&w->blob, " exp=%lld la=%u cas=%llu fetch=%s cls=%u size=%u\r\n",
                    (long long)exec_ttl(w, h.expires), now > h.accessed ? now - h.accessed : 0,
                    (unsigned long long)h.cas, h.fetched ? "yes" : "no", h.class_id, h.size);
    if (!ok) {
        r->code = RPL_NO_MEMORY_STATS;
        return;
    }
    r->code = RPL_BLOB;
    r->value = slice_of(w->blob.ptr, w->blob.len);
}
