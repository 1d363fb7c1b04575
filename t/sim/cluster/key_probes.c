/*
 * key_probes.c - writes the log of each key (key_log.h), and tracks the versions that nodes apply.
 */
#include "cluster/isolation.h"
#include "cluster/view.h"
#include "node/command/execute.h"
#include "node/core/route.h"
#include "node/peer/peers.h"
#include "node/replication/invalidation.h"
#include "node/replication/replicate.h"
#include "proto/block.h"
#include "run_impl.h"
#include "store/item_lock.h"

/* A command is being executed that may remove its key on purpose. */
static bool is_deleting;
static bool is_evicting;

uint64_t *
key_probe_applied(const struct run *r, unsigned host, unsigned key)
{
    return &r->applied[host * r->plan.keys + key];
}

void
key_probe_apply(struct run *r, unsigned host, struct slice key, uint64_t version)
{
    unsigned number = key_number(key);

    if (number < r->plan.keys && version > *key_probe_applied(r, host, number)) {
        *key_probe_applied(r, host, number) = version;
        r->applied_at[host * r->plan.keys + number] = r->world.now;
    }
}

/* Returns the host of a store, or NULL if the history does not record that key. */
static struct host *
host_of_store(struct store_ctx *c, struct slice key)
{
    struct run *r = run_current;

    for (unsigned i = 0; r && key_number(key) < r->plan.keys && i < r->host_count; i++) {
        if (r->host[i].running && r->host[i].node && r->host[i].node->store == store_of(c)) {
            return &r->host[i];
        }
    }
    return NULL;
}

/* Returns the mask of a key's current and future owners. */
static uint32_t
owners_of(const struct run *r, const struct view *v, struct slice key)
{
    uint16_t place[VIEW_REPLICAS_MAX];
    uint32_t hosts = 0;

    for (unsigned n = v ? view_replicas(v, key, store_hash(key), place) : 0; n-- > 0;) {
        for (unsigned i = 0; i < r->host_count; i++) {
            hosts |= v->node[place[n]].info.id == r->host[i].id ? 1u << i : 0;
        }
    }
    return hosts;
}

/* -- commands ---------------------------------------------------------------------------------- */

bool
key_probe_has_changed(enum reply_code code)
{
    return code == RPL_STORED || code == RPL_DELETED || code == RPL_NUMBER || code == RPL_TOUCHED ||
           code == RPL_DONE || code == RPL_OK;
}

static enum key_event_kind
event_kind(const struct command *c, bool has_changed, const struct reply *reply)
{
    if (op_has(c->op, CMD_READ) || c->op == OP_TOUCH) {
        return reply->code == RPL_MISS || reply->code == RPL_NOT_FOUND ? KEY_MISSED : KEY_SEEN;
    }
    if (c->op == OP_DELETE || c->op == OP_META_DELETE) {
        return reply->code == RPL_NOT_FOUND ? KEY_SEEN : KEY_DELETED;
    }
    if (!has_changed) {
        return KEY_SEEN;
    }
    return c->op == OP_INCR || c->op == OP_META_ARITH ? KEY_COUNTED : KEY_STORED;
}

static void
version_lower(void *arg, const struct store_record *record)
{
    uint64_t *version = arg;

    *version = record->version < *version ? record->version : *version;
}

typeof(execute) __real_execute;

void
key_probe_execute(struct exec_ctx *x, const struct command *c, struct item *item,
                  struct reply *reply, uint32_t number)
{
    struct run *r = run_current;
    unsigned key = route_has_key(c) ? key_number(c->key) : KEY_ALL;
    struct key_event e = { .at = r->world.now, .number = number };
    uint64_t applied;

    if (key >= r->plan.keys) {
        __real_execute(x, c, item, reply);
        return;
    }
    e.host = host_of(r->hosts, r->host_count, x->worker)->index;
    e.owners = owners_of(r, x->worker->view, c->key);
    e.is_isolated = x->worker->view && isolation_searches(x->worker->view);
    e.before = applied = *key_probe_applied(r, e.host, key);
    store_show(r->host[e.host].upkeep_ctx, store_hash(c->key), STORE_VERIFIED | STORE_NO_VALUES,
               version_lower, &e.before);
    is_deleting = c->op == OP_DELETE || c->op == OP_META_DELETE;
    __real_execute(x, c, item, reply);
    is_deleting = false;
    if (!x->worker->view && c->op != OP_TOUCH && !op_has(c->op, CMD_READ) &&
        key_probe_has_changed(reply->code)) { /* a standalone node replicates nothing */
        key_probe_apply(r, e.host, c->key, applied + 1);
    }
    e.version = *key_probe_applied(r, e.host, key);
    e.kind = event_kind(c, e.version != applied, reply);
    if (e.kind == KEY_MISSED && flash_probe_may_evict(&r->host[e.host]) &&
        flash_probe_has_stub(r->host[e.host].upkeep_ctx, c->key)) {
        e.kind = KEY_SEEN; /* the device was late, as for a get: the key must still be there */
    }
    key_log_add(&r->history.key[key].log, &e);
}

/* -- evictions --------------------------------------------------------------------------------- */

void
key_probe_evicted(struct store_ctx *c, struct slice key, uint64_t version)
{
    struct run *r = run_current;
    const struct host *h = host_of_store(c, key);

    if (r && r->calm && key_number(key) >= r->plan.keys) {
        r->probed_key = key_number(key) == r->probed_key ? 0 : r->probed_key;
    }
    if (h && (r->plan.small_memory || flash_probe_may_evict(h))) {
        key_log_add(
            &r->history.key[key_number(key)].log,
            &(struct key_event){
                .kind = KEY_EVICTED, .at = r->world.now, .host = h->index, .version = version });
    }
}

static bool
key_has_value(struct store_ctx *c, struct slice key)
{
    struct store_hit hit;

    return store_get(c, key, store_hash(key), STORE_PEEK | STORE_NO_VALUE, &hit) == STORE_HIT;
}

/* A write that finds no memory removes the old value. */
void
key_probe_changed(struct store_ctx *c, struct slice key)
{
    const struct host *h = host_of_store(c, key);

    if (!is_deleting && h && (run_current->plan.small_memory || flash_probe_may_evict(h)) &&
        !key_has_value(c, key)) {
        key_probe_evicted(c, key, UINT64_MAX);
    }
}

static void
value_find(void *arg, const struct store_record *record)
{
    *(bool *)arg |= !record->tombstone;
}

static bool
key_is_stored(struct slice key)
{
    const struct run *r = run_current;
    bool is_stored = false;

    for (unsigned i = 0; i < r->host_count; i++) {
        if (r->host[i].running) {
            store_show(r->host[i].upkeep_ctx, store_hash(key), STORE_ANY | STORE_NO_VALUES,
                       value_find, &is_stored);
        } else { /* its disk may have a value */
            is_stored |= r->saved[i * r->plan.keys + key_number(key)] != 0;
        }
    }
    return is_stored;
}

typeof(replicate_miss) __real_replicate_miss, __wrap_replicate_miss;

/* A write that misses on a full node may delete the key. If no node has a value of a
 * quorum key, that can only outrank a later write by a slower clock. */
void
__wrap_replicate_miss(struct exec_ctx *x, struct store_txn *t, bool ends_key)
{
    struct worker *w = x->worker;
    struct slice key = t->key;
    const struct host *h = host_of_store(w->ctx, key);
    uint64_t before = w->ctx->clock;
    enum key_event_kind kind = KEY_VOIDED;

    __real_replicate_miss(x, t, ends_key);
    if (!h || w->ctx->clock == before || !(ends_key || store_has_been_full(w->node->store))) {
        return;
    }
    if (write_level_of_key(w->node->settings, key) != WRITE_LEVEL_QUORUM || key_is_stored(key)) {
        kind = KEY_CLEARED;
    }
    key_log_add(&run_current->history.key[key_number(key)].log,
                &(struct key_event){ .kind = kind,
                                     .at = run_current->world.now,
                                     .host = h->index,
                                     .version = w->ctx->clock });
}

static void
eviction_begin(struct store_ctx *c, const struct item_lock *g)
{
    uint64_t room[KEY_NAME_MAX];
    uint32_t len = meta_key_len(g->meta);

    if (len < KEY_NAME_MAX && !item_is_dead(c, g->it)) {
        key_probe_evicted(c, slice_of(item_get_bytes(g->it, meta_key_at(g->meta), len, room), len),
                          item_load_version(g->it));
    }
    is_evicting = true;
}

bool
key_probe_is_evicting(void)
{
    return is_evicting;
}

typeof(item_lock_remove) __real_item_lock_remove, __wrap_item_lock_remove;

struct item *
__wrap_item_lock_remove(struct store_ctx *c, struct slab_class *k, struct item_lock *g,
                        enum removal why)
{
    eviction_begin(c, g);
    struct item *it = __real_item_lock_remove(c, k, g, why);

    is_evicting = false;
    return it;
}

typeof(item_lock_evict) __real_item_lock_evict, __wrap_item_lock_evict;

void
__wrap_item_lock_evict(struct store_ctx *c, struct slab_class *k, struct item_lock *g,
                       enum removal why)
{
    eviction_begin(c, g);
    __real_item_lock_evict(c, k, g, why);
    is_evicting = false;
}

typeof(store_drop_record) __real_store_drop_record, __wrap_store_drop_record;

/* A node need not remember a record that it has handed off. */
bool
__wrap_store_drop_record(struct store_ctx *c, const struct store_record *r,
                         enum store_drop_cause cause)
{
    const struct host *h = host_of_store(c, r->key);
    bool is_dropped = __real_store_drop_record(c, r, cause);

    if (is_dropped && cause != STORE_DROP_HANDED_OFF) {
        key_probe_evicted(c, r->key, r->version);
    } else if (is_dropped && h) {
        *key_probe_applied(run_current, h->index, key_number(r->key)) = 0;
    }
    return is_dropped;
}

/* -- records ----------------------------------------------------------------------------------- */

typeof(store_end_lone_life) __real_store_end_lone_life, __wrap_store_end_lone_life;

void
__wrap_store_end_lone_life(struct store *s, bool was_member, usec_t now)
{
    struct run *r = run_current;

    __real_store_end_lone_life(s, was_member, now);
    for (unsigned i = 0; r && !was_member && i < r->host_count; i++) {
        if (r->host[i].node && r->host[i].node->store == s) {
            r->history.yielded_at[i] = r->world.now;
        }
    }
}

void
key_probe_merged(struct store_ctx *c, const struct store_record *record, enum store_merged end)
{
    const struct host *h = host_of_store(c, record->key);

    if (h && (end == STORE_MERGED || end == STORE_REFUSED)) {
        key_probe_apply(run_current, h->index, record->key, record->version);
    }
    if (end == STORE_REFUSED) {
        key_probe_evicted(c, record->key, record->version);
    }
}

typeof(store_merge_lock) __real_store_merge_lock, __wrap_store_merge_lock;

enum store_merged
__wrap_store_merge_lock(struct store_ctx *c, struct store_record *record, struct store_txn *t)
{
    enum store_merged end = __real_store_merge_lock(c, record, t);

    key_probe_merged(c, record, end);
    return end;
}

/* -- doubts ------------------------------------------------------------------------------------ */

/* Returns KEY_ALL if the history records no key with that hash. */
static unsigned
key_of_hash(const struct run *r, uint64_t hash)
{
    for (unsigned key = 0; key < r->plan.keys; key++) {
        if (r->history.key[key].hash == hash) {
            return key;
        }
    }
    return KEY_ALL;
}

typeof(tombstone_gc_judge) __real_tombstone_gc_judge, __wrap_tombstone_gc_judge;

enum tombstone_gc_verdict
__wrap_tombstone_gc_judge(struct store *s, uint64_t hash, const struct store_record *record)
{
    enum tombstone_gc_verdict verdict = __real_tombstone_gc_judge(s, hash, record);
    struct run *r = run_current;
    unsigned key = r && verdict == RECORD_IN_DOUBT ? key_of_hash(r, hash) : KEY_ALL;

    for (unsigned i = 0; key != KEY_ALL && i < r->host_count; i++) {
        if (r->host[i].node && r->host[i].node->store == s) {
            uint64_t floor = removals_find(&s->removals, record->key, hash).floor;
            bool is_below = floor >= record->version && floor >= record->as_of;

            key_log_add(&r->history.key[key].log,
                        &(struct key_event){ .kind = is_below ? KEY_TOO_OLD : KEY_DOUBTED,
                                             .at = r->world.now,
                                             .host = i,
                                             .version = record->version });
        }
    }
    return verdict;
}

typeof(invalidation_send) __real_invalidation_send, __wrap_invalidation_send;

/* Sees the calls of the node in between. The replica notes these versions like removals. */
bool
__wrap_invalidation_send(struct link *l, const struct peer_frame *f, const char *body)
{
    struct run *r = run_current;
    struct slice rest = slice_of(body, f->body_len);
    bool is_sent = __real_invalidation_send(l, f, body);
    struct entry e;

    while (is_sent && r && rest.len > 0 && entry_read(&rest, &e) == BLOCK_OK) {
        unsigned key = key_of_hash(r, e.removal.hash);
        struct key_event told = { .kind = KEY_INVALIDATED,
                                  .at = r->world.now,
                                  .host = host_of(r->hosts, r->host_count, l->peers->worker)->index,
                                  .version = e.removal.version };

        if (key != KEY_ALL) {
            key_log_add(&r->history.key[key].log, &told);
        }
    }
    return is_sent;
}

/* -- owners ------------------------------------------------------------------------------------ */

static bool
key_has_serving_owner(const struct view *v, struct slice key)
{
    uint16_t owner[CLUSTER_OWNERS_MAX];
    unsigned n = ring_owners(v->ring, key, store_hash(key), owner);

    while (n > 0 && !v->node[owner[n - 1]].serving) {
        n--;
    }
    return n > 0;
}

void
key_probe_orphans(struct run *r, unsigned host, const struct view *v, bool lose_writes)
{
    struct run_ring_state *p = &r->place[host];

    if (p->orphans_view == v->number && p->orphans_lose == lose_writes) {
        return;
    }
    p->orphans_view = v->number;
    p->orphans_lose = lose_writes;
    for (unsigned key = 0; key < r->plan.keys; key++) {
        struct history_key *k = &r->history.key[key];
        char text[KEY_NAME_MAX];

        if (key_has_serving_owner(v, key_name(key, text))) {
            continue;
        }
        if (lose_writes && r->world.now < k->exact_until) {
            k->exact_until = r->world.now;
        }
        if (view_is_serving(v) && !v->minority) {
            key_log_add(&k->log, &(struct key_event){
                                     .kind = KEY_ORPHANED, .at = r->world.now, .host = host });
        }
    }
}
