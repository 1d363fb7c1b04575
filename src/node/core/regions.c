#include "node/core/regions.h"
#include "node/core/worker.h"
#include "proto/region_codec.h"
#include "settings/region_list.h"
#include "store/store_replication.h"
#include "types/key_scope.h"

#include <stdlib.h>

#define QUEUE_SHARE 100u /* of memory_limit */
#define QUEUE_MIN   (1u << 20)
#define LOG_EVERY   (10 * USEC_PER_SEC)

struct regions *
regions_new(void)
{
    struct regions *r = aligned_alloc(_Alignof(struct regions), sizeof *r);

    return r != NULL ? memset(r, 0, sizeof *r) : NULL;
}

void
regions_free(struct regions *r)
{
    if (r == NULL) {
        return;
    }
    for (unsigned i = 0; i < NODE_WORKERS_MAX; i++) {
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

/* Without an entry, it reports a change that only a comparison can carry. */
static void
inbox_put(struct worker *w, const struct region_entry *e, const char *key)
{
    struct regions_inbox *in = &w->node->regions->inbox[w->index];
    size_t limit = regions_queue_limit(w->node) / w->node->worker_count;

    if (region_list_is_set(w->node->settings)) {
        spin_lock(&in->lock);
        in->has_lost |= e == NULL || region_queue_bytes(&in->queue) > limit ||
                        !region_queue_put(&in->queue, e, key);
        spin_unlock(&in->lock);
    }
}

void
regions_queue(struct worker *w, struct region_entry e, struct slice key)
{
    e.key_len = (uint8_t)key.len;
    inbox_put(w, &e, key.ptr);
}

void
regions_queue_change(struct worker *w, const struct store_record *r, bool is_miss)
{
    const struct pool *pool = regions_pool_of(settings_pools(w->node->settings), r->key);
    bool is_gone = r->tombstone || (r->expires != 0 && r->expires <= store_seconds(w->ctx));

    if (pool != NULL && pool->regions == POOL_REGIONS_WRITES) {
        /* A touched value outranks a tombstone of its version. */
        regions_queue(w,
                      (struct region_entry){ .step = is_gone ? REGION_STEP_ERASE : REGION_STEP_READ,
                                             .version = r->version + (r->touches != 0),
                                             .bytes = (uint32_t)r->value.len },
                      r->key);
    } else if (pool != NULL && !is_miss && (is_gone || (r->stale && !r->win_sent))) {
        regions_queue(w, (struct region_entry){ .step = REGION_STEP_DELETE }, r->key);
    }
}

void
regions_queue_emptied(struct worker *w, struct slice key)
{
    if (regions_travel(w->node) && !regions_carry_writes(w->node, key)) {
        regions_queue_change(w, &(struct store_record){ .key = key, .tombstone = true }, false);
    }
}

/* Returns the prefix's pool if that travels, and is deleted up to the version. A NUL stands for the
 * keys of the pool default. */
static const struct pool *
prefix_deleted(const struct node *n, const struct pools *p, struct slice prefix, uint64_t version)
{
    return store_has_flushed(n->store, prefix.len > 0 ? prefix : SLICE("\0"), version)
               ? regions_pool_of(p, prefix)
               : NULL;
}

static void
prefix_queue(struct worker *w, const struct pools *p, struct slice prefix, uint64_t version)
{
    const struct pool *pool = prefix_deleted(w->node, p, prefix, version);

    if (pool != NULL) {
        version = pool->regions == POOL_REGIONS_WRITES ? version : 0;
        regions_queue(w, (struct region_entry){ .step = REGION_STEP_PREFIX, .version = version },
                      prefix);
    }
}

void
regions_queue_deletion(struct worker *w, struct slice prefix, uint64_t version)
{
    const struct pools *p = settings_pools(w->node->settings);

    if (p == NULL || !p->has_regions) {
        return;
    }
    prefix_queue(w, p, prefix, version);
    for (const struct pool_prefix *at = p->prefix; at < p->prefix + p->prefix_count; at++) {
        if (at->bytes.len > prefix.len && slice_starts(at->bytes, prefix)) {
            prefix_queue(w, p, at->bytes, version);
        }
    }
}

void
regions_check_scope(struct worker *w, uint64_t entry, const struct pool_tenant *writer)
{
    const struct pools *p = settings_pools(w->node->settings);
    bool is_known = key_scope_length(entry) == 0, may_travel = writer == NULL;

    if (p == NULL || !p->has_regions) {
        return;
    }
    for (unsigned i = 0; !is_known && i < p->prefix_count; i++) {
        is_known = (entry | KEY_SCOPE_INCLUDES) == key_scope_entry(p->prefix[i].bytes, true);
    }
    for (unsigned id = 0; !may_travel && id < p->id_count; id++) {
        may_travel = writer->right[id] == POOL_RIGHT_WRITE && p->region.right[id] != 0;
    }
    if (!is_known && may_travel) {
        atomic_store(&w->node->regions->has_hidden_scope, true);
        inbox_put(w, NULL, NULL);
    }
}

bool
regions_flush_may_travel(const struct node *n, usec_t due)
{
    const struct pools *p = settings_pools(n->settings);
    uint64_t version = store_version_at(n->store, due - USEC_PER_SEC);
    bool may =
        atomic_load(&n->regions->has_hidden_scope) || prefix_deleted(n, p, SLICE(""), version);

    for (unsigned i = 0; !may && p != NULL && i < p->prefix_count; i++) {
        may = prefix_deleted(n, p, p->prefix[i].bytes, version) != NULL;
    }
    return may;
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
    region_codec_write_report(&r->report, out);
    r->closed_reports = r->report.is_closed ? r->closed_reports + 1 : 0;
    spin_unlock(&r->lock);
    return REGION_CODEC_REPORT;
}

void
regions_take_report(struct node *n, node_id from, struct slice bytes)
{
    struct regions *r = n->regions;
    struct region_report report;
    bool has_report = region_codec_read_report(bytes, &report);

    store_lower_region_since(n->store, has_report ? report.since : 0);
    has_report = has_report && report.digest != 0;
    spin_lock(&r->lock);
    struct regions_member *m = (struct regions_member *)(void *)r->members.ptr;

    for (size_t left = r->members.len / sizeof *m; left > 0; left--, m++) {
        if (m->id == from && has_report && report.run == m->run) {
            m->report = report;
        } else if (m->id == from && !has_report) {
            m->report = (struct region_report){ 0 };
        }
    }
    spin_unlock(&r->lock);
}

struct region_status
regions_status(struct node *n, struct slice sender, usec_t now)
{
    struct regions *r = n->regions;

    spin_lock(&r->lock);
    struct region_status status = r->status;

    for (unsigned i = 1; i < r->count; i++) {
        if (slice_is(sender, r->row[i].name)) {
            status.knows_sender = true;
            status.sent = r->row[i].sent;
            status.checked = r->row[i].checked;
        }
    }
    spin_unlock(&r->lock);
    status.clock = store_version_at(n->store, now);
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
    if (now < n->regions->log_at || store_region_marks(n->store).since == 0) {
        return false;
    }
    n->regions->log_at = now + LOG_EVERY;
    return true;
}
