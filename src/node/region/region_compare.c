#include "node/region/region_compare.h"
#include "store/store_replication.h"

#define GATHER       USEC_PER_SEC /* all members declare the same loss, one after the other */
#define WINDOW_MIN   64u
#define WINDOW_MAX   16384u
#define LATE         (100 * USEC_PER_MSEC) /* beyond the shortest round trip */
#define SCAN_BUCKETS 8u
#define SCANS_MAX    128u /* in one step */

struct listing {
    const struct region_compare *compare;
    struct region_link *link;
    const struct pools *pools;
    bool lacks_memory;
};

static void
listing_add(void *arg, const struct store_record *r)
{
    struct listing *l = arg;
    const struct pool *pool = r->tombstone ? NULL : regions_pool_of(l->pools, r->key);
    struct region_entry e = { .step = REGION_STEP_JUDGE,
                              .version = r->version,
                              .touches = (uint16_t)r->touches,
                              .bytes = (uint32_t)r->value.len,
                              .key_len = (uint8_t)r->key.len };

    if (pool != NULL &&
        (l->compare->pass == REGION_PASS_WRITES
             ? pool->regions == POOL_REGIONS_WRITES
             : pool->regions == POOL_REGIONS_DELETES &&
                   r->version <= region_version_after(l->compare->lost_until, pool->lag))) {
        l->lacks_memory |= !region_link_list(l->link, &e, r->key.ptr);
    }
}

/* Returns false if the comparison has to pause. */
static bool
pace_allows(struct region_compare *c, const struct region_input *in, const struct region_link *l)
{
    uint64_t rate = settings_resync_rate(in->node->settings) / (in->count - 1);

    if (c->window_at != l->status_at) {
        c->window_at = l->status_at;
        c->window = l->round_trip > l->round_trip_min + LATE ? c->window / 2 : c->window * 3 / 2;
        c->window = c->window < WINDOW_MIN ? WINDOW_MIN : c->window;
        c->window = c->window > WINDOW_MAX ? WINDOW_MAX : c->window;
    }
    c->paced_at = c->paced_at < in->now - LATE ? in->now - LATE : c->paced_at;
    c->paced_at += (usec_t)((l->listed_bytes - c->paced_bytes) * USEC_PER_SEC / rate);
    c->paced_bytes = l->listed_bytes;
    return c->paced_at <= in->now;
}

/* Returns true if there is more to list at once. */
static bool
pass_scan(struct region_compare *c, const struct region_input *in, struct region_link *link,
          struct store_ctx *ctx)
{
    struct listing l = { c, link, settings_pools(in->node->settings), false };

    if (!region_link_is_up(link) || !pace_allows(c, in, link)) {
        return false;
    }
    for (unsigned scans = 0; scans < SCANS_MAX; scans++) {
        uint64_t cursor = c->cursor;

        if (link->jobs[REGION_JOB_LISTED] >= c->window) {
            return false;
        }
        bool has_ended = store_scan_kinds(ctx, &cursor, SCAN_BUCKETS, STORE_ANY | STORE_NO_VALUES,
                                          listing_add, &l);

        if (l.lacks_memory) {
            return false;
        }
        c->cursor = has_ended ? 0 : cursor;
        if (has_ended) {
            c->pass++;
            break;
        }
    }
    return true;
}

/* A status that has the gap also tells of the deletes that were lost with it. */
static bool
lag_has_ended(const struct region_compare *c, const struct region_input *in, unsigned link,
              usec_t lag)
{
    return in->now >= c->due_at && in->clock > region_version_after(c->lost_until, lag) &&
           (link == 0 || in->link[link].status.gap >= c->gap);
}

/* True until new regions have been in sync. They compare, although no change was lost. */
static bool
is_first_meeting(const struct region_marks *m, unsigned link)
{
    return m->synced_until[link] == 0 && m->own.mark >= m->own.since && m->own.mark <= m->own.met;
}

bool
region_compare_step(struct region_compare *c, struct region_marks *m, const struct region_input *in,
                    unsigned link, struct store_ctx *ctx)
{
    const struct pools *p = settings_pools(in->node->settings);
    struct region_link *l = &in->link[link];
    usec_t lag = in->lag;

    if (c->pass == REGION_PASS_NONE && m->own.gap > m->checked[link]) {
        c->pass = REGION_PASS_DUE;
        c->due_at = in->now + GATHER;
    }
    if (c->pass == REGION_PASS_DUE && in->now >= c->due_at && region_marks_may_compare(m) &&
        region_link_is_up(l) && region_marks_agree(in, link)) {
        bool has_writes = link != 0 && region_marks_lag(p, POOL_REGIONS_WRITES) >= 0;

        *c = (struct region_compare){ .pass = has_writes ? REGION_PASS_WRITES : REGION_PASS_LAG,
                                      .due_at = in->now + (in->count > 2 ? lag + LATE : 0),
                                      .gap = m->own.gap,
                                      .lost_until = m->own.lost_until,
                                      .window = WINDOW_MAX / 8,
                                      .paced_bytes = l->listed_bytes };
        l->gaps += !is_first_meeting(m, link);
    }
    if (c->pass == REGION_PASS_LAG && lag < 0) {
        c->pass = REGION_PASS_END;
    } else if (c->pass == REGION_PASS_LAG && lag_has_ended(c, in, link, lag)) {
        c->pass = region_backlog_has_missed(in, link) ? REGION_PASS_DELETES : REGION_PASS_END;
        c->lag_ended = in->clock;
    }
    if (c->pass == REGION_PASS_END && l->jobs[REGION_JOB_LISTED] == 0 &&
        region_link_oldest_delete(l) >= c->lag_ended) {
        m->checked[link] = c->gap;
        c->pass = REGION_PASS_NONE;
    }
    return (c->pass == REGION_PASS_WRITES || c->pass == REGION_PASS_DELETES) &&
           pass_scan(c, in, l, ctx);
}

unsigned
region_compare_percent(const struct region_compare *c, const struct region_input *in)
{
    const struct node *n = in->node;
    bool has_both =
        in->lag >= 0 && region_marks_lag(settings_pools(n->settings), POOL_REGIONS_WRITES) >= 0;
    unsigned percent = c->cursor != 0 ? store_scan_percent(n->store, c->cursor) : 0;

    if (c->pass == REGION_PASS_DUE) {
        return 0;
    }
    if (c->pass == REGION_PASS_NONE || c->pass == REGION_PASS_END) {
        return 99; /* the other side may not have ended */
    }
    percent = has_both ? (c->pass > REGION_PASS_WRITES ? 50 : 0) + percent / 2 : percent;
    return percent < 99 ? percent : 99;
}
