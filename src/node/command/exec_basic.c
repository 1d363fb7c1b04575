/*
 * exec_basic.c - executes get, touch and delete. Tested in t/unit/node/session/conversations.c.
 */
#include "node/command/exec_impl.h"

static inline void
hit_reply(const struct store_hit *h, struct reply *r)
{
    r->code = RPL_HIT;
    r->has_item = true;
    r->client_flags = h->client_flags;
    r->value_len = h->value_len;
    r->cas = h->cas;
    r->version = h->version;
    r->value = h->value;
    r->pinned = h->pinned;
}

__attribute__((noinline)) void
exec_miss_refill(struct exec_ctx *x, const struct command *c, enum store_found found,
                 struct reply *r, const struct pool *pool)
{
    if (refill_miss(x, c, pool, r)) {
        exec_count_pool(x->worker, c, found);
        exec_count_miss(x->worker, c, found);
    } else {
        x->trace.looked = false;
    }
}

void
exec_get(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    struct store_hit h;
    enum store_found found = store_get(w->ctx, c->key, c->hash, 0, &h);

    exec_saw(x, found, &h);
    if (__builtin_expect(found == STORE_HIT, 1)) {
        hit_reply(&h, r);
        exec_count_get(w, c, STORE_HIT, h.class_id);
        replica_heat_read(w, c, h.size);
        return;
    }
    if (found == STORE_ON_FLASH) {
        hit_reply(&h, r);
        exec_on_flash(x, c, &h, r);
        return;
    }
    if (w->view && slice_is(c->key, COMMAND_CLUSTER_KEY)) {
        exec_cluster_value(x->client, r);
        return;
    }
    exec_miss(x, c, found, r);
}

/* gat, gats and touch differ only in their reply. */
void
exec_touch(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    uint32_t expires = exec_touch_expiry(w, c);
    struct store_txn t;
    uint8_t class_id = 0;

    store_lock_to_expire(w->ctx, c->key, c->hash, &t);
    exec_saw(x, t.found, &t.hit);
    if (t.old) {
        class_id = t.hit.class_id;
        if (!store_set_expiry(&t, expires)) {
            r->code = RPL_NO_MEMORY;
        } else {
            uint64_t place = c->op != OP_TOUCH && w->flash ? store_txn_place(&t) : 0;

            if (c->op != OP_TOUCH && place == 0) {
                store_fetch(&t);
            }
            hit_reply(&t.hit, r);
            exec_reply_place(r, place);
        }
        store_bump(&t);
    } else {
        store_note_absent(&t, true);
        if (c->op != OP_TOUCH) {
            miss_causes_count(w, c);
        }
        r->code = RPL_MISS;
    }
    exec_count_touch(w, t.found, class_id); /* first, because a tombstone changes t.found */
    replicate_unlock_touched(x, &t, !t.old && exec_ends_key(w, c));
    replica_heat_read(w, c, t.old ? t.hit.size : 0);
    if (c->op == OP_TOUCH) {
        r->code = r->code == RPL_HIT ? RPL_TOUCHED : r->code == RPL_MISS ? RPL_NOT_FOUND : r->code;
    } else {
        exec_count_pool(w, c, t.found);
    }
}

void
exec_delete(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    struct store_txn t;

    store_lock_fields(w->ctx, c->key, c->hash, &t);
    exec_saw(x, t.found, &t.hit);
    if (!t.old) {
        exec_count_delete(w, t.found, 0);
        r->code = RPL_NOT_FOUND;
        exec_unlock_absent(x, &t);
        refill_deleted(w, c);
        return;
    }
    if (c->cas != 0 && c->cas != t.hit.cas) {
        r->code = RPL_EXISTS;
        exec_unlock_used(x, c, &t);
        return;
    }
    exec_count_delete(w, STORE_HIT, t.hit.class_id);
    store_remove(&t);
    r->code = RPL_DELETED;
    replicate_unlock(x, &t);
}
