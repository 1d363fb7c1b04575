#include "node/forward/near_track.h"
#include "node/command/key_walk.h"
#include "node/core/claim_wait.h"
#include "node/core/near_table.h"
#include "node/core/tenant.h"
#include "node/forward/near_copy.h"
#include "node/peer/frame_iter.h"
#include "proto/resp_transaction.h"

static struct near_table *
table_of(const struct peers *p)
{
    return p->worker->node->near;
}

static bool
transaction_has_add(const struct command *c)
{
    struct resp_steps s = { .rest = c->value };
    struct resp_env env = { .word_max = c->value.len };
    struct command step;

    while (c->value.ptr != NULL && resp_steps_next(&s, &env, &step) == RESP_CMD) {
        if (step.op == OP_ADD) {
            return true;
        }
    }
    return false;
}

/* True if the command can take a lock. */
bool
near_track_is_lock(const struct command *c)
{
    if (c->op == OP_META_SET) {
        return c->meta.mode == 'E' || command_has_flag(c, 'C');
    }
    return c->op == OP_ADD || c->op == OP_CAS || (c->op == OP_SET && c->cas != 0) ||
           (c->op == OP_TRANSACT && transaction_has_add(c));
}

/* A lock in any pool counts, so that its reply is seen. */
static bool
is_near_write(const struct peers *p, const struct command *c)
{
    uint64_t changing = META_BIT('N') | META_BIT('T') | META_BIT('R');
    bool writes = c->op == OP_META_GET ? (c->meta.has & changing) != 0 : op_has(c->op, CMD_WRITE);

    return writes && op_has(c->op, CMD_KEY) &&
           (near_track_is_lock(c) || near_track_pool(p, c->key)->near > 0);
}

static void
claim_release(struct worker *w, uint64_t hash)
{
    if (near_table_release(w->node->near, near_table_stripe(hash))) {
        claim_wait_wake(w);
    }
}

static void
lock_note(struct client *d, const struct command *c, struct slice reply)
{
    const struct worker *w = d->worker;

    if (!near_track_is_lock(c)) {
        return;
    }
    d->is_locking = false;
    if (c->op == OP_TRANSACT || reply_peek(c, reply) == PEEK_YES) {
        d->has_locked = true;
        d->locked_at = node_exact_time(w->node, w->now);
        near_table_note_lock(w->node->near, d->locked_at);
    }
}

void
near_track_all(struct request *r)
{
    if (r->peers->has_near && !r->changes_all) {
        r->changes_all = true;
        near_table_begin_write(table_of(r->peers), NEAR_TABLE_ALL);
    }
}

static bool
is_near_and_writable(const struct pools *pools, const struct tenant *tenant, unsigned id)
{
    return pools->pool[id].near > 0 && tenant_right(tenant, id) == POOL_RIGHT_WRITE;
}

void
near_track_deletion(struct request *r, struct client *d)
{
    const struct pools *pools = r->peers->pools;
    const struct tenant *tenant = tenant_follow(d->tenant);
    struct slice deleted = slice_of(d->walk->text, d->walk->text_len);

    if (!r->peers->has_near) {
        return;
    }
    /* It may have been admitted under other rights. */
    tenant = tenant && tenant->pools == pools && d->walk->rights == tenant->table ? tenant : NULL;
    const struct pool_prefix *around = pools_prefix_of(pools, deleted);
    bool reaches = is_near_and_writable(pools, tenant, around ? around->pool : POOLS_DEFAULT);

    for (unsigned i = 0; i < pools->prefix_count && !reaches; i++) {
        const struct pool_prefix *p = &pools->prefix[i];

        reaches = p->bytes.len > deleted.len &&
                  slice_eq(slice_of(p->bytes.ptr, deleted.len), deleted) &&
                  is_near_and_writable(pools, tenant, p->pool);
    }
    if (reaches) {
        near_track_all(r);
    }
}

/* The earlier pools may have left any write untracked, both those that have ended and the rest. */
void
near_track_adopt(struct peers *p, const struct pools *pools)
{
    p->pools = pools;
    p->has_near = pools && pools->has_near && table_of(p);
    if (!p->has_near) {
        return;
    }
    peers_finish(p);
    for (struct link *l = p->first; l; l = l->next) {
        for (struct request *r = l->first; r; r = r->next) {
            near_track_all(r);
        }
    }
    for (struct request *r = p->retrying; r; r = r->next) {
        near_track_all(r);
    }
    near_table_invalidate(table_of(p), NEAR_TABLE_ALL);
}

void
near_track_sent(struct request *r, const struct command *c)
{
    if (is_near_write(r->peers, c)) {
        near_table_begin_write(table_of(r->peers), near_table_stripe(c->hash));
        r->deferred.client->is_locking |= near_track_is_lock(c);
    } else if (!peer_has_ticket(c)) {
        return;
    }
    r->near |= UINT64_C(1) << (r->count - 1);
}

void
near_track_unsent(struct peers *p, const struct command *c)
{
    if (is_near_write(p, c)) {
        near_table_invalidate(table_of(p), near_table_stripe(c->hash));
    } else if (peer_has_ticket(c)) {
        claim_release(p->worker, c->hash);
    }
}

void
near_track_move(struct request *from, unsigned i, struct request *to)
{
    to->near |= (from->near >> i & 1) << (to->count - 1);
    from->near &= ~(UINT64_C(1) << i);
    if (from->changes_all) {
        near_track_all(to);
    }
}

void
near_track_reply(struct outcomes_cursor k, struct request *r, unsigned i,
                 const struct peer_entry *e, struct slice reply)
{
    struct near_table *t = table_of(r->peers);
    struct frame_iter_walk walk;

    outcomes_decode(&k, i, &walk);
    walk.c.hash = store_hash(walk.c.key);
    r->near &= ~(UINT64_C(1) << i);
    unsigned stripe = near_table_stripe(walk.c.hash);

    if (!peer_has_ticket(&walk.c)) {
        near_table_end_write(t, stripe);
        if (r->deferred.client) {
            lock_note(r->deferred.client, &walk.c, reply);
        }
        (void)conditional_read_keep(r, i, e, reply, false);
        return;
    }
    bool is_current = e->has_item && walk.c.ticket == near_table_ticket(t, stripe);
    bool awaits_chunks = conditional_read_keep(r, i, e, reply, is_current);

    if (is_current) {
        near_copy_keep(r, &walk.c, e, reply);
    }
    if (!is_current || !awaits_chunks) {
        claim_release(r->peers->worker, walk.c.hash);
    }
}

void
near_track_give_up(struct request *r)
{
    struct worker *w = r->peers->worker;
    struct near_table *t = table_of(r->peers);
    struct outcomes_cursor k = outcomes_begin(r);
    usec_t timeout = SETTINGS_LIVE(w->node->settings->cluster.peer_timeout);

    for (; r->near != 0; r->near &= r->near - 1) {
        struct frame_iter_walk walk;

        outcomes_decode(&k, (unsigned)__builtin_ctzll(r->near), &walk);
        uint64_t hash = store_hash(walk.c.key);

        if (peer_has_ticket(&walk.c)) {
            claim_release(w, hash);
        } else { /* it may still be executed, after a read on another link */
            if (near_table_bar(t, near_table_stripe(hash), w->now + timeout)) {
                claim_wait_wake(w);
            }
            near_table_end_write(t, near_table_stripe(hash));
        }
    }
    if (r->changes_all) {
        r->changes_all = false;
        near_table_end_write(t, NEAR_TABLE_ALL);
    }
}
