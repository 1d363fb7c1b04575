/*
 * exec_region.c - executes the commands of other regions, and of this node's agent for them.
 *
 * proto/region_codec.h describes them. They touch only the pools that travel; for other keys they
 * succeed without effect, because the regions notice different pools by their status. A change is
 * acknowledged once all replicas have it, and does not travel on. Tested in t/sim/regions.c and
 * t/cluster/regions.py.
 */
#include "base/num.h"
#include "node/command/exec_impl.h"
#include "node/core/region_notices.h"
#include "node/core/regions.h"
#include "proto/region_codec.h"
#include "settings/region_list.h"
#include "store/store_pools.h"

struct lookup {
    struct slice key;
    struct store_record found; /* without key and value; version 0: there is none */
};

static void
lookup_take(void *arg, const struct store_record *r)
{
    struct lookup *l = arg;

    if (slice_eq(r->key, l->key)) {
        l->found = *r;
    }
}

static struct store_record
record_find(struct worker *w, const struct command *c)
{
    struct lookup l = { .key = c->key };

    store_show(w->ctx, c->hash, STORE_VERIFIED | STORE_NO_VALUES, lookup_take, &l);
    return l.found;
}

/* Returns the pool of the key if it travels in that way, or else NULL. */
static const struct pool *
pool_of(const struct worker *w, struct slice key, enum pool_regions way)
{
    const struct pool *pool = regions_pool_of(settings_pools(w->node->settings), key);

    return pool != NULL && pool->regions == way ? pool : NULL;
}

static bool
has_option(const struct command *c, enum region_option option)
{
    return (c->client_flags & option) != 0;
}

/* Removals from before this region had others cast no doubt. */
static uint64_t
as_of(const struct worker *w, const struct command *c)
{
    return num_max_u64(c->initial, store_region_marks(w->node->store).since);
}

static void
change_begin(struct exec_ctx *x)
{
    x->acks.level = WRITE_LEVEL_ALL;
    x->acks.origin = EXEC_OF_REGION;
    x->request = 0;
}

/* A miss makes the sender ask again. */
static void
record_reply(struct worker *w, const struct command *c, const struct store_record *held,
             struct reply *r)
{
    struct store_hit h;
    enum store_found found = store_get(w->ctx, c->key, c->hash, STORE_PEEK, &h);

    r->code = RPL_MISS;
    if (found == STORE_HIT && h.version != held->version && h.pinned != NULL) {
        store_unpin(w->ctx, h.pinned);
    }
    if ((found != STORE_HIT && found != STORE_ON_FLASH) || h.version != held->version) {
        return;
    }
    *r = (struct reply){
        .code = RPL_HIT,
        .version = held->version,
        .idle = held->touches,
        .client_flags = held->client_flags,
        .ttl = held->expires != 0 ? store_epoch(w->node->store) + held->expires : 0,
        .cas = held->cas,
        .stale = held->stale,
        .sent = held->win_sent,
        .key_binary = held->key_binary,
        .value_len = h.value_len,
    };
    if (found == STORE_ON_FLASH) {
        exec_reply_place(r, h.place);
    } else {
        r->value = h.value;
        r->pinned = h.pinned;
    }
}

/* A flush from before the other regions listed this one must not cost them a key. */
static enum store_merged
absence_judge(const struct worker *w, const struct store_record *r)
{
    return store_judge_absent(w->node->store, r, atomic_load(&w->node->regions->unlisted_until));
}

static void
notice_raise(const struct worker *w, enum region_notice notice)
{
    regions_raise_notice(w->node, notice, store_version_at(w->node->store, w->now));
}

/* The other region is about to drop that record. */
static void
purge_review(const struct worker *w, const struct store_record *r)
{
    if (store_removals_are_crowded(w->node->store, r)) {
        notice_raise(w, REGION_NOTICE_CROWDED);
    }
}

/* A region asks this if it has missed deletes, or has release 0.5.0. A refill can hide a delete, so
 * any later record or removal counts. */
static enum reply_code
judge_deletes(struct worker *w, const struct command *c)
{
    struct store_record probe = { .key = c->key, .version = as_of(w, c), .as_of = as_of(w, c) };
    bool is_unchanged =
        record_find(w, c).version < probe.version && absence_judge(w, &probe) != STORE_PURGED;

    return is_unchanged ? RPL_DONE : RPL_EXISTS;
}

static void
judge_writes(struct worker *w, const struct command *c, struct reply *r)
{
    struct store *s = w->node->store;
    struct store_record held = record_find(w, c);
    struct store_record theirs = { .key = c->key,
                                   .version = c->meta.new_cas,
                                   .touches = (uint16_t)c->meta.vivify_ttl,
                                   .as_of = as_of(w, c),
                                   .outlives_flushes = has_option(c, REGION_OPTION_NO_FLUSHES),
                                   .import = STORE_IMPORT_REGION };
    int order = held.version != theirs.version ? num_order(held.version, theirs.version)
                : held.tombstone               ? 0
                                               : num_order(held.touches, theirs.touches);

    if (order > 0 && !held.tombstone) {
        record_reply(w, c, &held, r);
    } else if (order >= 0) {
        r->code = order > 0 ? RPL_EXISTS : RPL_DONE;
    } else if (held.version != 0 && !held.tombstone) {
        r->code = RPL_NOT_FOUND;
    } else {
        enum store_merged verdict = absence_judge(w, &theirs);
        /* It would evict a key that this region uses. */
        bool lacks_room = store_is_full(s) && !store_pool_is_reserved(s, c->key) &&
                          worker_level_of(w, c->key) == WRITE_LEVEL_ONE;

        if (verdict == STORE_REFUSED) {
            notice_raise(w, REGION_NOTICE_FLUSHED);
        } else if (verdict == STORE_PURGED) {
            purge_review(w, &theirs);
        }
        r->code = verdict == STORE_PURGED                   ? RPL_EXISTS
                  : verdict == STORE_MISSING && !lacks_room ? RPL_NOT_FOUND
                                                            : RPL_DONE;
    }
}

/* Over an absent key it leaves a note instead of a tombstone, which could hide a later note. */
static enum reply_code
values_erase(struct exec_ctx *x, struct slice key, uint64_t version)
{
    struct store_record tombstone = store_tombstone_over(x->worker->ctx, key, version);
    struct store_txn t;

    tombstone.version = version;
    tombstone.only_over = true;
    enum store_merged end =
        version != 0 ? store_merge_lock(x->worker->ctx, &tombstone, &t) : STORE_FUTURE;

    if (end == STORE_FUTURE) {
        return RPL_META_VERSION;
    }
    if (end == STORE_MERGED) {
        replicate_unlock(x, &t);
    } else if (t.raw == NULL) {
        replicate_record(x, &t, &tombstone); /* a replica may have outlived an eviction */
    } else {
        store_unlock(&t);
    }
    return RPL_DONE;
}

/* True if the command's version says nothing about the order of writes here. */
static bool
version_is_skewed(const struct worker *w, const struct command *c)
{
    return has_option(c, REGION_OPTION_SKEWED) || c->meta.new_cas > store_version_limit(w->ctx);
}

static struct region_entry
arrival_of(const struct command *c, enum region_step step)
{
    return (struct region_entry){ .step = (uint8_t)step,
                                  .stamp = num_min_u64(c->initial, RECORD_VERSION_MAX),
                                  .options = c->client_flags & REGION_OPTION_FLUSH,
                                  .origin = (uint16_t)c->meta.vivify_ttl };
}

static void
key_delete(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    if (c->meta.mode == REGION_VERB_DELETE) {
        replicate_delete_for_regions(x->worker, arrival_of(c, REGION_STEP_AGAIN), c->key, c->key);
    }
    exec_delete(x, &(struct command){ .op = OP_DELETE, .key = c->key, .hash = c->hash }, r);
    r->code = RPL_DONE;
}

static struct slice
prefix_of(const struct command *c)
{
    return exec_has(c, 'I') ? c->key : slice_from(c->key, 1);
}

/* The key may have been filled again here, and stays. */
static enum reply_code
delete_take_over(struct worker *w, const struct command *c)
{
    bool is_of_key = c->meta.mode == REGION_VERB_DELETE;
    struct slice key = is_of_key ? c->key : prefix_of(c);
    struct region_entry e = arrival_of(c, is_of_key ? REGION_STEP_DELETE : REGION_STEP_PREFIX);

    if (w->view == NULL || w->view->node[w->view->self].info.phase == PHASE_DRAINING ||
        !pool_of(w, key, POOL_REGIONS_DELETES)) {
        return RPL_EXISTS;
    }
    e.options |= c->client_flags & (REGION_OPTION_HANDED | REGION_OPTION_RELAYED);
    replicate_delete_for_regions(w, e, key, c->key);
    return RPL_DONE;
}

/* This node's agent carries it out, and holds the region's mark until it has. */
static enum reply_code
prefix_delete(struct worker *w, const struct command *c)
{
    struct slice prefix = prefix_of(c);
    struct region_entry e = arrival_of(c, REGION_STEP_WALK);
    bool has_version = c->meta.new_cas != 0;
    const struct pool *pool =
        pool_of(w, prefix, has_version ? POOL_REGIONS_WRITES : POOL_REGIONS_DELETES);

    if (pool == NULL) {
        if (!has_version) {
            w->node->regions->has_ignored = true;
        }
    } else if (has_option(c, REGION_OPTION_FLUSH) && !regions_take_flushes(w->node, pool)) {
        return has_version ? RPL_NOT_FOUND : RPL_DONE;
    } else if (has_version) {
        e.version = version_is_skewed(w, c) ? store_flush_stamp(w->ctx, 0) : c->meta.new_cas;
        regions_queue(w, e, prefix);
    } else {
        replicate_delete_for_regions(w, e, prefix, c->key);
    }
    return RPL_DONE;
}

static void
status_reply(struct worker *w, const struct command *c, struct reply *r)
{
    const uint64_t *cluster = has_option(c, REGION_OPTION_IDENTITY) ? &c->meta.new_cas : NULL;
    struct region_status status = regions_status(w->node, c->key, cluster, w->now);

    /* The agent has not begun. An empty name would make the sender keep its flushes. */
    if (status.name[0] == '\0' && region_list_is_set(w->node->settings)) {
        r->code = RPL_JOINING;
        return;
    }
    w->blob.len = 0;
    /* Release 0.5.0 knows no rival. It drops its queued flushes if a status says that it is not
     * listed, but not for an error. */
    bool is_written =
        status.is_rival && cluster == NULL
            ? buf_printf(&w->blob,
                         "SERVER_ERROR the address for your region leads to another cluster\r\n")
            : region_codec_write_status(&w->blob, &status);

    r->code = is_written ? RPL_BLOB : RPL_NO_MEMORY_STATS;
    r->value = slice_of(w->blob.ptr, w->blob.len);
}

void
exec_region(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    const struct pool *pool = regions_pool_of(settings_pools(w->node->settings), c->key);
    bool is_of_deletes = pool != NULL && pool->regions == POOL_REGIONS_DELETES;
    struct store_record held;

    change_begin(x);
    r->code = RPL_DONE;
    if ((c->meta.mode == REGION_VERB_DELETE || c->meta.mode == REGION_VERB_PREFIX) &&
        has_option(c, REGION_OPTION_HANDED)) {
        r->code = delete_take_over(w, c);
        return;
    }
    switch (c->meta.mode) {
    case REGION_VERB_READ:
        held = pool != NULL ? record_find(w, c) : (struct store_record){ 0 };
        r->code = RPL_NOT_FOUND;
        if (held.version != 0 && !held.tombstone) {
            record_reply(w, c, &held, r);
        }
        break;
    case REGION_VERB_JUDGE:
        if (is_of_deletes) {
            r->code = judge_deletes(w, c);
        } else if (pool != NULL) {
            judge_writes(w, c, r);
        }
        break;
    case REGION_VERB_ERASE:
        if (pool != NULL && version_is_skewed(w, c)) {
            key_delete(x, c, r);
        } else if (pool != NULL) {
            r->code = values_erase(x, c->key, c->meta.new_cas);
        }
        break;
    case REGION_VERB_DELETE:
    case REGION_VERB_AGAIN:
        if (is_of_deletes) {
            key_delete(x, c, r);
        } else if (c->meta.mode == REGION_VERB_DELETE) {
            w->node->regions->has_ignored = true;
        }
        break;
    case REGION_VERB_PREFIX:
        r->code = prefix_delete(w, c);
        break;
    case REGION_VERB_STATUS:
        status_reply(w, c, r);
        break;
    default:
        r->code = RPL_BAD_FORMAT;
    }
}

void
exec_region_store(struct exec_ctx *x, const struct command *c, struct item **item, struct reply *r)
{
    struct worker *w = x->worker;
    struct store_record record = { .key = c->key,
                                   .item = *item,
                                   .expires = store_expiry(w->ctx, c->exptime),
                                   .version = c->meta.new_cas,
                                   .touches = (uint16_t)c->meta.vivify_ttl,
                                   .stale = (c->meta.recache_ttl & REGION_MARK_STALE) != 0,
                                   .win_sent = (c->meta.recache_ttl & REGION_MARK_WIN_SENT) != 0,
                                   .as_of = as_of(w, c),
                                   .import = STORE_IMPORT_REGION };
    struct store_txn t;

    r->code = record.version != 0 ? RPL_DONE : RPL_META_VERSION;
    if (record.version == 0 || !pool_of(w, c->key, POOL_REGIONS_WRITES)) {
        return;
    }
    if (atomic_load_explicit(&w->node->regions->is_skewed, memory_order_relaxed)) {
        r->code = RPL_META_VERSION; /* its expiry time means nothing by this clock */
        return;
    }
    /* A note on its removal would outdate the value in a region that has kept the flush out. */
    if (store_has_flushed(w->node->store, c->key, record.version)) {
        return;
    }
    /* The sender may have missed a change that this region has had and lost. */
    bool needs_check = record.version <= atomic_load(&w->node->regions->check_until) &&
                       record_find(w, c).version != record.version;
    enum store_merged end = store_merge_lock(w->ctx, &record, &t);

    *item = NULL;
    change_begin(x);
    if (end == STORE_FUTURE) {
        r->code = RPL_META_VERSION;
        return;
    }
    if (end == STORE_MERGED) {
        replicate_unlock(x, &t);
    } else {
        store_unlock(&t);
    }
    if (end == STORE_MERGED && needs_check) {
        regions_queue(w,
                      (struct region_entry){ .step = REGION_STEP_JUDGE,
                                             .version = record.version,
                                             .touches = (uint16_t)record.touches,
                                             .stamp = c->initial },
                      c->key);
    } else if (end == STORE_PURGED || end == STORE_REFUSED) {
        purge_review(w, &record);
        r->code = values_erase(x, c->key, record.version + (record.touches != 0));
    }
}
