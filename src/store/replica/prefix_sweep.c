/*
 * prefix_sweep.c - removes the items that deletions by prefix have killed (prefix_rules.h).
 *
 * Threads claim runs of buckets. A split moves items only to a new bucket at the end of the table,
 * so a pass is complete when the cursor is there and no thread has a claim.
 *
 * Tested in t/unit/store/replica/prefix_rules.c.
 */
#include "store/store_impl.h"

#define PAUSE      USEC_PER_MSEC /* between two steps, unless the sweep is urgent */
#define BACKLOG    2048u         /* rules that make it so */
#define HURRY_PART 16u           /* an urgent step is so many times longer */

static void
record_ignore(void *arg, const struct store_record *record)
{
    (void)arg;
    (void)record;
}

static uint64_t
unswept_count(const struct prefix_rules *rules)
{
    uint64_t swept = atomic_load(&rules->swept);

    return atomic_load(&rules->changes) - swept;
}

static void
pass_end_locked(struct store *s)
{
    struct prefix_rules *rules = &s->prefixes;

    spin_lock(&s->flush_lock);
    atomic_store(&rules->swept, rules->sweep.covers);
    atomic_fetch_sub(&rules->backlog, rules->sweep.backlog);
    rules->unswept_until = unswept_count(rules) == 0 ? 0 : rules->unswept_until;
    for (unsigned i = 0; i < 4; i++) {
        atomic_store(&rules->unswept_lengths[i], rules->late_lengths[i]);
    }
    prefix_rules_publish_locked(s);
    spin_unlock(&s->flush_lock);
    rules->sweep.covers = rules->sweep.cursor = 0;
    atomic_store(&rules->sweep.is_awaited, false);
}

/* Claims up to so many buckets from *ret_cursor on, and returns their number. */
static unsigned
buckets_claim_locked(struct store *s, unsigned budget, uint64_t *ret_cursor)
{
    struct prefix_sweep *sweep = &s->prefixes.sweep;
    unsigned count = 0;

    if (unswept_count(&s->prefixes) == 0) {
        return 0;
    }
    if (sweep->covers == 0) {
        spin_lock(&s->flush_lock);
        sweep->covers = atomic_load(&s->prefixes.changes);
        sweep->backlog = atomic_load(&s->prefixes.backlog);
        memset(s->prefixes.late_lengths, 0, sizeof s->prefixes.late_lengths);
        spin_unlock(&s->flush_lock);
    }
    enum hashtable_scan next = hashtable_scan_at(&s->table, &sweep->cursor);
    uint64_t at = sweep->cursor % HASHTABLE_BUCKETS_MAX, end = atomic_load(&s->table.count);

    if (next == HASHTABLE_SCAN_END && sweep->threads == 0) {
        pass_end_locked(s);
    } else if (next == HASHTABLE_SCAN_BUCKET && at < end) {
        count = end - at < budget ? (unsigned)(end - at) : budget;
        *ret_cursor = sweep->cursor;
        sweep->cursor += count;
        sweep->threads += count > 0;
    }
    return count;
}

bool
store_sweep_prefixes(struct store_ctx *c, unsigned budget)
{
    struct prefix_sweep *sweep = &c->store->prefixes.sweep;
    uint64_t cursor = 0;

    spin_lock(&sweep->lock);
    unsigned count = buckets_claim_locked(c->store, budget, &cursor);

    spin_unlock(&sweep->lock);
    if (count > 0) {
        (void)store_scan_kinds(c, &cursor, count, STORE_REMOVES_DEAD, record_ignore, NULL);
        spin_lock(&sweep->lock);
        sweep->threads--;
        spin_unlock(&sweep->lock);
    }
    return unswept_count(&c->store->prefixes) > 0;
}

static void
sweep_job(struct store_ctx *c, void *arg)
{
    (void)store_sweep_prefixes(c, *(const unsigned *)arg * HURRY_PART);
}

usec_t
prefix_sweep_tick(struct store_ctx *c, unsigned budget)
{
    const struct prefix_rules *rules = &c->store->prefixes;
    unsigned buckets = budget / HASHTABLE_LOAD + 1;

    if (unswept_count(rules) == 0) {
        return INT64_MAX;
    }
    if (atomic_load(&rules->backlog) < BACKLOG && !atomic_load(&rules->sweep.is_awaited)) {
        return store_sweep_prefixes(c, buckets) ? PAUSE : INT64_MAX;
    }
    store_run_job(c, STORE_HELPERS_MAX, sweep_job, &buckets);
    return 0;
}
