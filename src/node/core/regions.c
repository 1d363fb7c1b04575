#include "node/core/regions.h"
#include "node/core/region_notices.h"
#include "node/core/worker.h"
#include "proto/region_codec.h"
#include "settings/region_list.h"
#include "store/store.h"
#include "store/store_replication.h"
#include "types/key_scope.h"

#include <stdlib.h>

#define QUEUE_SHARE 100u /* of memory_limit */
#define QUEUE_MIN   (1u << 20)
#define LOG_EVERY   (10 * USEC_PER_SEC)

struct regions *
regions_new(void)
{
    struct regions *r = aligned_alloc(alignof(struct regions), sizeof *r);

    return r != NULL ? memset(r, 0, sizeof *r) : NULL;
}

void
regions_free(struct regions *r)
{
    if (r == NULL) {
        return;
    }
    for (unsigned i = 0; i <= NODE_WORKERS_MAX; i++) {
        region_queue_fini(&r->inbox[i].queue);
    }
    buf_free(&r->members);
    free(r);
}

size_t
regions_queue_limit(const struct node *n)
{
    size_t share = SETTINGS_LIVE(n->settings->store.memory_limit) / QUEUE_SHARE;

    return share > QUEUE_MIN ? share : QUEUE_MIN;
}

/* -- changes ----------------------------------------------------------------------------------- */

static void
inbox_lose(struct worker *w, unsigned pools)
{
    struct regions_inbox *in = &w->node->regions->inbox[w->index];

    spin_lock(&in->lock);
    in->lost |= pools;
    spin_unlock(&in->lock);
}

void
regions_queue(struct worker *w, struct region_entry e, struct slice key)
{
    bool is_handed = region_entry_is_handed(&e);
    unsigned workers = w->node->worker_count;
    struct regions_inbox *in = &w->node->regions->inbox[is_handed ? workers : w->index];
    size_t limit = regions_queue_limit(w->node) / (is_handed ? 1 : workers);

    e.key_len = (uint8_t)key.len;
    if (!region_list_is_set(w->node->settings)) {
        return;
    }
    spin_lock(&in->lock);
    if (region_queue_bytes(&in->queue) > limit || !region_queue_put(&in->queue, &e, key.ptr)) {
        in->lost |= regions_lost_with(&e);
    }
    spin_unlock(&in->lock);
}

bool
regions_queue_change(struct worker *w, const struct store_record *r, bool is_miss)
{
    const struct pool *pool = regions_pool_of(settings_pools(w->node->settings), r->key);
    bool is_gone = r->tombstone || (r->expires != 0 && r->expires <= store_seconds(w->ctx));

    if (pool == NULL || pool->regions == POOL_REGIONS_DELETES) {
        return pool != NULL && !is_miss && (is_gone || (r->stale && !r->win_sent));
    }
    if (r->tombstone && !is_miss) {
        store_note_for_regions(w->ctx, r); /* a flush would take the tombstone without a note */
    }
    /* A touched value outranks a tombstone of its version. */
    regions_queue(w,
                  (struct region_entry){ .step = is_gone ? REGION_STEP_ERASE : REGION_STEP_READ,
                                         .version = r->version + (r->touches != 0),
                                         .bytes = is_gone ? 0 : (uint32_t)r->value.len },
                  r->key);
    return false;
}

/* A NUL stands for the keys of the pool default. */
const struct pool *
regions_deleted_pool(const struct node *n, struct slice prefix, uint64_t version)
{
    return store_has_flushed(n->store, prefix.len > 0 ? prefix : SLICE("\0"), version)
               ? regions_pool_of(settings_pools(n->settings), prefix)
               : NULL;
}

static void
prefix_queue(struct worker *w, struct slice prefix, struct region_entry e)
{
    const struct pool *pool = regions_deleted_pool(w->node, prefix, e.version);

    if (pool != NULL) {
        bool has_writes = pool->regions == POOL_REGIONS_WRITES;
        struct region_waiting waiting = { .any = has_writes ? 0 : REGION_WAITING_OTHERS };

        e.version = has_writes ? e.version : 0;
        regions_queue(w, e, prefix);
        (void)region_facts_add(&w->node->regions->facts, w, waiting);
    }
}

void
regions_queue_deletion(struct worker *w, struct slice prefix, uint64_t version, bool is_flush)
{
    const struct pools *p = settings_pools(w->node->settings);
    struct region_entry e = { .step = REGION_STEP_PREFIX,
                              .version = version,
                              .options = is_flush ? REGION_OPTION_FLUSH : 0 };

    if (p == NULL || !p->has_regions) {
        return;
    }
    prefix_queue(w, prefix, e);
    for (const struct pool_prefix *at = p->prefix; at < p->prefix + p->prefix_count; at++) {
        if (at->bytes.len > prefix.len && slice_starts(at->bytes, prefix)) {
            prefix_queue(w, at->bytes, e);
        }
    }
}

/* Returns the pool's bits for inbox.lost. NULL is allowed. */
static unsigned
pool_bit(const struct pool *pool)
{
    if (pool == NULL || pool->regions == POOL_REGIONS_NONE) {
        return 0;
    }
    return 1u << pool->regions | (pool->repeats_at_home ? REGIONS_LOST_REPEATS : 0);
}

void
regions_check_scope(struct worker *w, uint64_t entry, const struct pool_tenant *writer)
{
    const struct pools *p = settings_pools(w->node->settings);
    bool is_known = key_scope_length(entry) == 0;
    unsigned pools = 0;

    if (p == NULL || !p->has_regions) {
        return;
    }
    for (unsigned i = 0; !is_known && i < p->prefix_count; i++) {
        is_known = (entry | KEY_SCOPE_INCLUDES) == key_scope_entry(p->prefix[i].bytes, true);
    }
    for (unsigned id = 0; !is_known && id < p->id_count; id++) {
        pools |=
            writer == NULL || writer->right[id] == POOL_RIGHT_WRITE ? pool_bit(&p->pool[id]) : 0;
    }
    w->node->regions->hidden_scopes |= pools;
    inbox_lose(w, region_list_is_set(w->node->settings) ? pools : 0);
    if (pools >> POOL_REGIONS_DELETES & 1) {
        (void)region_facts_add(&w->node->regions->facts, w,
                               (struct region_waiting){ .any = REGION_WAITING_OTHERS });
    }
}

bool
regions_take_flushes(const struct node *n, const struct pool *pool)
{
    return SETTINGS_LIVE(n->settings->admin.flush_enabled) &&
           (pool->regions != POOL_REGIONS_WRITES ||
            SETTINGS_LIVE(n->settings->cluster.region_flush));
}

/* -- reports ----------------------------------------------------------------------------------- */

size_t
regions_write_report(struct node *n, char *out)
{
    struct regions *r = n->regions;
    uint64_t since = store_region_marks(n->store).since;

    if (since == 0) {
        return 0;
    }
    spin_lock(&r->lock);
    r->report.since = since;
    /* Until the agent has named its regions, the members would take this for lost deletes. */
    r->report.tail.deleted_until = r->report.digest != 0 || !region_list_is_set(n->settings)
                                       ? store_region_fact(n->store, STORE_REGION_DELETED)
                                       : 0;
    for (enum region_notice i = 0; i < REGION_NOTICES; i++) {
        r->report.tail.notice[i] = region_notices_last(n, i);
    }
    region_codec_write_report(&r->report, out);
    region_codec_write_tail(&r->report.tail, out + REGION_CODEC_REPORT);
    r->closed_reports = r->report.is_closed ? r->closed_reports + 1 : 0;
    spin_unlock(&r->lock);
    return REGION_CODEC_REPORT + REGION_CODEC_TAIL;
}

void
regions_take_report(struct node *n, node_id from, struct slice bytes)
{
    struct regions *r = n->regions;
    struct region_report report;
    bool has_report = region_codec_read_report(bytes, &report);
    uint64_t deleted_until = has_report ? report.tail.deleted_until : 0;

    store_lower_region_since(n->store, has_report ? report.since : 0);
    (void)store_raise_region_fact(n->store, STORE_REGION_DELETED, deleted_until);
    for (enum region_notice i = 0; has_report && i < REGION_NOTICES; i++) {
        regions_raise_notice(n, i, report.tail.notice[i]);
    }
    has_report = has_report && report.digest != 0;
    spin_lock(&r->lock);
    struct regions_member *m = (struct regions_member *)(void *)r->members.ptr;

    for (size_t left = r->members.len / sizeof *m; left > 0; left--, m++) {
        if (m->id == from && has_report && report.run == m->run) {
            m->report = report;
        } else if (m->id == from && !has_report) {
            m->report = (struct region_report){ .tail.deleted_until = deleted_until };
        }
    }
    spin_unlock(&r->lock);
}

struct region_status
regions_status(struct node *n, struct slice sender, const uint64_t *cluster, usec_t now)
{
    struct regions *r = n->regions;

    spin_lock(&r->lock);
    struct region_status status = r->status;

    for (unsigned i = 1; i < r->count; i++) {
        const struct regions_row *row = &r->row[i];

        if (!slice_is(sender, row->name)) {
            continue;
        }
        /* A cluster that tells its identity has no node of release 0.5.0. */
        status.is_rival =
            row->cluster != 0 && (cluster == NULL || (*cluster != 0 && *cluster != row->cluster));
        status.knows_sender = true;
        status.sent = row->sent;
        status.checked = row->checked;
        status.dropped = row->dropped;
        r->rival_at[i] = status.is_rival ? now : r->rival_at[i];
    }
    spin_unlock(&r->lock);
    status.clock = store_version_at(n->store, now);
    status.notices = (uint8_t)region_notices_shown(n, status.clock);
    status.wall = status.wall != 0 ? store_version_of_time(store_wall(n->store, now)) : 0;
    return status;
}

unsigned
regions_rows(struct node *n, struct regions_row ret[REGIONS_MAX])
{
    struct regions *r = n->regions;

    spin_lock(&r->lock);
    unsigned count = r->count;

    memcpy(ret, r->row, count * sizeof *ret);
    spin_unlock(&r->lock);
    return count;
}

bool
regions_marks_are_due(struct node *n, usec_t now)
{
    if (now < n->regions->facts.log_at || store_region_marks(n->store).since == 0) {
        return false;
    }
    n->regions->facts.log_at = now + LOG_EVERY;
    return true;
}

void
regions_raise_notice(const struct node *n, enum region_notice notice, uint64_t version)
{
    if (region_notices_raise(n, notice, version)) {
        n->regions->facts.log_at = 0;
    }
}
