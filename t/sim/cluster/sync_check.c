/*
 * sync_check.c - checks that "in sync" is true whenever a node says it.
 *
 * Each replica in the primary's view then has every write that was acknowledged more than a second
 * ago, unless it has evicted that key. A write that the primary has lost is left to other checks.
 */
#include "cluster/view.h"
#include "exemptions.h"
#include "flush_floor.h"
#include "history_check.h"
#include "node/peer/peers.h"
#include "node/stats/sync_verdict.h"
#include "run_impl.h"
#include <stdlib.h>

#define WRITE_AGE   USEC_PER_SEC
#define CHECK_EVERY (200 * USEC_PER_MSEC)

/* A node's record of a key; version 0: none. An unverified one counts: a new primary revives it. */
struct copy {
    uint64_t version;
    bool has_value;
};

static void
copy_take(void *arg, const struct store_record *record)
{
    *(struct copy *)arg = (struct copy){ record->version, !record->tombstone };
}

static struct copy
copy_of(struct host *h, uint64_t hash)
{
    struct copy c = { 0 };

    store_show(h->upkeep_ctx, hash, STORE_ANY | STORE_NO_VALUES, copy_take, &c);
    return c;
}

/* True if the host's process has only just replaced the one in the view. A crash cannot be noticed
 * at once. */
static bool
host_is_new_to(const struct run *r, const struct host *h, const struct view *v)
{
    uint16_t at = view_find(v, h->id);

    return r->world.now - h->started_at < WRITE_AGE && at != VIEW_NO_NODE &&
           v->node[at].info.nonce != host_nonce(h);
}

/* Returns NULL unless the node at this index of v runs, as the process that `says` knows. */
static struct host *
host_at(struct run *r, const struct host *says, const struct view *v, uint16_t place)
{
    for (unsigned i = 0; place != VIEW_NO_NODE && i < r->host_count; i++) {
        struct host *h = &r->host[i];

        if (h->id == v->node[place].info.id && h->running) {
            return exempts(EXEMPT_SYNC_NEW_PROCESS,
                           host_is_new_to(r, h, atomic_load(&says->node->view)))
                       ? NULL
                       : h;
        }
    }
    return NULL;
}

/* True if a write with a TTL has replaced w. A new replica gets neither once that has expired. A
 * write without an acknowledgement counts only after its TTL. */
static bool
write_may_have_expired(const struct history *h, const struct operation *w)
{
    for (const struct operation *o = h->op + 1; o < h->op + h->count; o++) {
        if (o->key == w->key && o->ttl > 0 && o->version > w->version &&
            (o->done == DONE_OK || h->world->now > o->began + o->ttl * USEC_PER_SEC)) {
            return true;
        }
    }
    return false;
}

/* True if the replica may have no value although the primary has one from w, or a later one. */
static bool
value_may_lack(struct run *r, struct host *replica, const struct operation *w)
{
    uint64_t floor = flush_floor_of_store(replica->node->store, w->key);

    return w->kind == REQ_DELETE || w->ttl > 0 || w->version <= floor ||
           *key_probe_applied(r, replica->index, w->key) > w->version || /* that has expired */
           exempts(EXEMPT_SYNC_REPLACED_AND_EXPIRED, write_may_have_expired(&r->history, w)) ||
           exempts(EXEMPT_SYNC_EVICTED,
                   key_log_was_evicted(&r->history.key[w->key].log, w->version, 0, r->world.now));
}

/* True if the primary has had the write or a later one for long enough to reach the replicas. */
static bool
primary_has_had(const struct run *r, const struct host *primary, const struct operation *w)
{
    uint64_t applied = *key_probe_applied(r, primary->index, w->key);
    usec_t got_at = r->applied_at[primary->index * r->plan.keys + w->key];

    return (applied == w->version && got_at < r->world.now - WRITE_AGE) ||
           (applied > w->version &&
            (((w->held_by >> primary->index & 1) != 0 &&
              w->held_run[primary->index] == (uint8_t)primary->runs) ||
             applied < store_version_at(primary->node->store, host_now(primary) - WRITE_AGE)));
}

/* True if a merge or a return has only just put the replica into the primary's ring, and `says`
 * has not heard of that. */
static bool
replica_is_news(const struct run *r, const struct host *says, const struct host *primary,
                const struct host *replica)
{
    const struct view *v = atomic_load(&says->node->view);
    uint16_t at = view_find(v, replica->id);

    return (at == VIEW_NO_NODE || (!v->node[at].in_ring && v->node[at].state >= MEMBER_DEAD)) &&
           r->world.now - r->place[primary->index].in_ring_at[replica->index] < WRITE_AGE;
}

/* Checks the key's owners in that view. Returns false if `says` cannot know one of them. */
static bool
owners_check(struct run *r, const struct host *says, struct host *primary, const struct view *v,
             const struct operation *w)
{
    char text[KEY_NAME_MAX];
    struct slice name = key_name(w->key, text);
    uint64_t hash = store_hash(name);
    uint16_t owner[CLUSTER_OWNERS_MAX];
    bool knows_all = true;

    for (unsigned n = ring_owners(v->ring, name, hash, owner); n-- > 0;) {
        struct host *replica = host_at(r, says, v, owner[n]);

        if (!replica ||
            exempts(EXEMPT_SYNC_NEW_REPLICA, replica_is_news(r, says, primary, replica))) {
            knows_all &= !replica;
            continue;
        }
        struct copy has = copy_of(replica, hash);
        if (has.version < w->version && (has.has_value || (copy_of(primary, hash).has_value &&
                                                           !value_may_lack(r, replica, w)))) {
            history_check_print(&r->history, w->key);
            sim_fail(&r->world, "key %u: node %u says \"in sync\", but node %u lacks operation %u",
                     w->key, says->index, replica->index, (unsigned)(w - r->history.op));
        }
    }
    return knows_all;
}

/* A ring change may not have reached `says`. If the primary's ring has a new node, the former
 * owners must still have the write. */
static void
write_check(struct run *r, const struct host *says, const struct operation *w)
{
    const struct view *v = atomic_load(&says->node->view);
    char text[KEY_NAME_MAX];
    struct slice name = key_name(w->key, text);
    struct host *primary = host_at(r, says, v, view_primary(v, name, store_hash(name)));

    if (primary && copy_of(primary, store_hash(name)).version < w->version &&
        exempts(EXEMPT_SYNC_LONE, history_check_was_lone(&r->history, w))) {
        return;
    }
    if (primary && primary_has_had(r, primary, w) &&
        !owners_check(r, says, primary, atomic_load(&primary->node->view), w)) {
        (void)owners_check(r, says, primary, v, w);
    }
}

static void
writes_check(struct run *r, const struct host *says)
{
    const struct history *h = &r->history;
    uint32_t *newest = sim_alloc(h->keys * sizeof *newest);

    for (uint32_t i = 1; i < h->count; i++) {
        const struct operation *o = &h->op[i];

        if (o->done == DONE_OK && o->kind >= REQ_SET && o->key < h->keys &&
            o->ended < r->world.now - WRITE_AGE && o->version > h->op[newest[o->key]].version) {
            newest[o->key] = i;
        }
    }
    for (unsigned key = 0; key < h->keys; key++) {
        if (newest[key] != 0) {
            write_check(r, says, &h->op[newest[key]]);
        }
    }
    free(newest);
}

void
run_check_sync(struct run *r)
{
    for (unsigned n = 0; r->world.now >= r->sync_check_at && n < r->host_count; n++) {
        struct host *h = &r->host[n];
        const struct view *v = host_is_able(h) ? atomic_load(&h->node->view) : NULL;

        if (v && sync_verdict_of(h->node, v, host_now(h), NULL).is_settled) {
            r->sync_check_at = r->world.now + CHECK_EVERY;
            writes_check(r, h);
            return;
        }
    }
}
