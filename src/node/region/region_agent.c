#include "node/region/region_agent.h"
#include "base/num.h"
#include "cluster/isolation.h"
#include "node/region/region_compare.h"
#include "node/region/region_rows.h"
#include "store/store_replication.h"

#include <stdlib.h>

#define DRAIN_EVERY    (5 * USEC_PER_MSEC) /* so that changes travel in batches */
#define DRAIN_IDLE     (25 * USEC_PER_MSEC)
#define MARKS_EVERY    (50 * USEC_PER_MSEC)
#define REPEATS_FACTOR 4u

struct region_agent {
    struct store_ctx *ctx;
    struct metrics metrics;                                 /* of ctx */
    char own[SETTINGS_TEXT_MAX], others[SETTINGS_TEXT_MAX]; /* the settings that it follows */
    struct region_link_context context;
    struct region_marks_input in;
    struct region_marks marks;
    struct region_link link[REGIONS_MAX];
    struct region_compare compare[REGIONS_MAX];
    struct region_queue drained;            /* takes the place of an inbox's queue */
    struct region_queue repeats[POOLS_IDS]; /* each pool has one lag, so each is in order */
    size_t repeat_bytes;
    usec_t drain_at, marks_at, changed_at;
    usec_t flush_due; /* of a delayed flush */
    uint64_t view_number;
    bool has_served;
    bool was_alone; /* the node has served without other regions */
};

struct region_agent *
region_agent_new(struct node *n)
{
    struct region_agent *a = aligned_alloc(_Alignof(struct region_agent), sizeof *a);

    if (a == NULL) {
        return NULL;
    }
    memset(a, 0, sizeof *a);
    a->context = (struct region_link_context){ .node = n, .name = a->link[0].region.name };
    a->in = (struct region_marks_input){ .node = n, .link = a->link };
    a->marks.own.mark = store_region_marks(n->store).mark;
    a->flush_due = INT64_MAX;
    a->was_alone = n->view != NULL && view_is_serving(n->view);
    a->ctx = store_ctx_new(n->store, &a->metrics);
    if (a->ctx == NULL) {
        free(a);
        return NULL;
    }
    return a;
}

static void
links_free(struct region_agent *a)
{
    while (a->in.count > 0) {
        region_link_fini(&a->link[--a->in.count]);
    }
    for (unsigned id = 0; id < POOLS_IDS; id++) {
        region_queue_fini(&a->repeats[id]);
    }
    a->repeat_bytes = 0;
    memset(a->compare, 0, sizeof a->compare);
}

void
region_agent_free(struct region_agent *a)
{
    if (a != NULL) {
        links_free(a);
        region_queue_fini(&a->drained);
        store_ctx_free(a->ctx);
        free(a);
    }
}

struct region_conn *
region_agent_conn(struct region_agent *a, unsigned index)
{
    return &a->link[index / REGION_SIDES].side[index % REGION_SIDES].conn;
}

bool
region_agent_is_sending(const struct region_agent *a)
{
    for (unsigned i = 0; i < a->in.count; i++) {
        if (!region_link_is_away(&a->link[i]) && region_link_queued(&a->link[i]) > 0) {
            return true;
        }
    }
    return false;
}

/* -- settings ---------------------------------------------------------------------------------- */

static void
comparisons_cancel(struct region_agent *a)
{
    for (unsigned i = 0; i < a->in.count; i++) {
        a->compare[i].pass = REGION_PASS_NONE;
        a->compare[i].cursor = 0;
    }
}

/* Changes that this node has made before may not have travelled. */
static void
setup_changed(struct region_agent *a)
{
    region_marks_owe(&a->marks, a->has_served ? REGION_OWES_LOSS : REGION_OWES_NOTHING);
    comparisons_cancel(a);
}

/* Another address keeps the queue. Other names begin anew, and a comparison replaces the queues. */
static void
list_adopt(struct region_agent *a, const struct region_list *list)
{
    struct region_marks *m = &a->marks;

    if (list->digest == a->in.names && strcmp(list->entry[0].name, a->context.name) == 0) {
        for (unsigned i = 1; i < list->count; i++) {
            region_link_redirect(&a->link[i], list->entry[i].address);
        }
        return;
    }
    /* Without other regions, it has flushed only itself. */
    if (a->was_alone) {
        atomic_store(&a->in.node->regions->unlisted_until, a->context.clock);
    }
    a->was_alone = list->count == 0;
    links_free(a);
    for (; a->in.count < list->count; a->in.count++) {
        region_link_init(&a->link[a->in.count], &list->entry[a->in.count], &a->context);
    }
    a->in.names = list->digest;
    memset(m->checked, 0, sizeof m->checked);
    memset(m->synced_until, 0, sizeof m->synced_until);
    m->all = (struct region_report){ 0 };
    m->unheard = 0;
    setup_changed(a);
    if (list->count == 0) {
        *m = (struct region_marks){ 0 };
        store_set_region_mark(a->in.node->store, 0);
        store_hold_removals(a->in.node->store, UINT64_MAX);
    }
}

static void
settings_follow(struct region_agent *a)
{
    const struct settings *s = a->in.node->settings;
    const struct pools *p = settings_pools(s);
    uint64_t pools = p != NULL ? p->regions_digest : 0;
    char own[SETTINGS_TEXT_MAX], others[SETTINGS_TEXT_MAX];
    struct region_list list;
    struct err_detail why;

    a->has_served |= view_is_serving(a->in.view);
    (void)settings_text(s, SETTING_region, own);
    (void)settings_text(s, SETTING_regions, others);
    /* The two may be read between their changes, and not fit together. */
    if ((strcmp(own, a->own) != 0 || strcmp(others, a->others) != 0) &&
        region_list_parse(own, others, &list, &why) == ERR_OK) {
        memcpy(a->own, own, sizeof own);
        memcpy(a->others, others, sizeof others);
        list_adopt(a, &list);
    }
    if (pools != a->in.pools) {
        a->in.pools = pools;
        setup_changed(a);
    }
}

/* -- changes ----------------------------------------------------------------------------------- */

/* The own region's queue takes the repeats, which pile up for a whole lag in any case. */
static size_t
link_limit(const struct region_agent *a, unsigned link)
{
    size_t limit = regions_queue_limit(a->in.node);

    return link == 0 ? REPEATS_FACTOR * limit : limit / (a->in.count - 1);
}

/* Each region repeats its own deletes, and those that it has got. So no cut delays that. */
static void
repeat_add(struct region_agent *a, struct region_entry e, const char *key)
{
    const struct pools *p = settings_pools(a->in.node->settings);
    const struct pool *pool = regions_pool_of(p, slice_of(key, e.key_len));

    if (pool == NULL || pool->regions != POOL_REGIONS_DELETES) {
        return;
    }
    e.step = e.step == REGION_STEP_DELETE || e.step == REGION_STEP_AGAIN ? REGION_STEP_AGAIN
                                                                         : REGION_STEP_WALK;
    e.stamp = store_version_of_time(store_time_of(a->context.clock) + pool->lag);
    if (a->repeat_bytes > link_limit(a, 0) ||
        !region_queue_put(&a->repeats[pool - p->pool], &e, key)) {
        a->link[0].has_lost = true;
        a->in.repeats_lost_at = a->in.now;
    } else {
        a->repeat_bytes += sizeof e + e.key_len;
    }
}

/* hands_over: the node stops, so the new primaries are to repeat all of them. */
static void
repeats_release(struct region_agent *a, bool hands_over)
{
    struct region_entry e;

    for (unsigned id = 0; a->repeat_bytes > 0 && id < POOLS_IDS; id++) {
        for (const char *key; (key = region_queue_first(&a->repeats[id], &e)) != NULL &&
                              (hands_over || e.stamp < a->context.clock);) {
            if (e.stamp >= a->context.clock) {
                e.step = e.step == REGION_STEP_AGAIN ? REGION_STEP_DELETE : REGION_STEP_PREFIX;
            }
            e.stamp = a->in.clock - 1;
            region_link_queue(&a->link[0], &e, key, link_limit(a, 0));
            a->repeat_bytes -= sizeof e + e.key_len;
            region_queue_pop(&a->repeats[id]);
        }
    }
}

static void
entry_route(struct region_agent *a, struct region_entry e, const char *key)
{
    bool stays = e.step == REGION_STEP_AGAIN || e.step == REGION_STEP_WALK;

    /* Work from another region holds the mark at its sender's. With the as_of itself, marks would
     * lower each other forever. */
    e.stamp = e.stamp != 0
                  ? store_version_of_time(store_time_of(num_min_u64(e.stamp, a->in.clock)) +
                                          REGION_MARK_MARGIN)
                  : UINT64_MAX;
    e.stamp = num_min_u64(e.stamp, a->in.clock - 1);
    for (unsigned i = 1; !stays && i < a->in.count; i++) {
        region_link_queue(&a->link[i], &e, key, link_limit(a, i));
    }
    if (e.step == REGION_STEP_WALK) {
        region_link_queue(&a->link[0], &e, key, link_limit(a, 0));
    }
    if (stays || e.step == REGION_STEP_DELETE || e.step == REGION_STEP_PREFIX) {
        repeat_add(a, e, key);
    }
}

/* What a node does before it has met its cluster must cost no region a key. */
static void
inboxes_drain(struct region_agent *a)
{
    bool sends = a->in.count > 0 && !isolation_holds(a->in.view), has_lost = false;
    struct region_entry e;

    for (unsigned i = 0; i < a->in.node->worker_count; i++) {
        struct regions_inbox *inbox = &a->in.node->regions->inbox[i];
        struct region_queue empty = a->drained;

        spin_lock(&inbox->lock);
        a->drained = inbox->queue;
        inbox->queue = empty;
        has_lost |= inbox->has_lost || (!sends && a->drained.count > 0);
        inbox->has_lost = false;
        spin_unlock(&inbox->lock);
        a->changed_at = a->drained.count > 0 ? a->context.now : a->changed_at;
        for (const char *key; (key = region_queue_first(&a->drained, &e)) != NULL;
             region_queue_pop(&a->drained)) {
            if (sends) {
                entry_route(a, e, key);
            }
        }
    }
    /* No command runs when a delayed flush applies, so only a comparison can carry it. */
    has_lost |=
        a->context.now >= a->flush_due && regions_flush_may_travel(a->in.node, a->flush_due);
    a->flush_due = store_flush_due(a->ctx);
    region_marks_owe(&a->marks, has_lost ? REGION_OWES_LOSS : REGION_OWES_NOTHING);
}

/* -- steps ------------------------------------------------------------------------------------- */

static bool
node_stops(const struct view *v)
{
    return v->node[v->self].info.phase == PHASE_DRAINING && !view_is_serving(v);
}

/* A stop waits until the other members have heard that it loses nothing, or that is hopeless. */
static void
marks_publish(struct region_agent *a)
{
    struct regions *shared = a->in.node->regions;
    struct region_marks *m = &a->marks;
    struct regions_row row[REGIONS_MAX];
    struct region_status status = { .name = "" };
    bool is_idle = a->repeat_bytes == 0 && m->debt == REGION_OWES_NOTHING;

    m->own.unsent = 0;
    for (unsigned i = 0; i < a->in.count; i++) {
        bool has_rest =
            region_link_queued(&a->link[i]) > 0 || a->link[i].is_full || (m->unheard >> i & 1);
        bool is_down = i != 0 && region_link_is_away(&a->link[i]);

        is_idle &= (!has_rest || is_down) && !a->link[i].has_lost;
        m->own.unsent |= (uint8_t)((has_rest && is_down) << i);
        row[i] = region_rows_make(m, &a->in, i, &a->compare[i]);
        status = i == 0 ? region_marks_status(m, &a->in) : status;
    }
    m->own.is_closed = is_idle && node_stops(a->in.view);
    spin_lock(&shared->lock);
    shared->report = m->own;
    shared->status = status;
    shared->count = a->in.count;
    memcpy(shared->row, row, a->in.count * sizeof row[0]);
    shared->closed_reports = m->own.is_closed ? shared->closed_reports : 0;
    bool is_heard = shared->closed_reports >= 2 * m->live;
    spin_unlock(&shared->lock);
    atomic_store(&a->in.node->holds_stop,
                 a->in.count > 0 && (!node_stops(a->in.view) || region_agent_is_sending(a) ||
                                     (m->own.is_closed && !is_heard)));
}

usec_t
region_agent_step(struct region_agent *a, const struct view *v, usec_t now)
{
    if (v == NULL || v->self == VIEW_NO_NODE) {
        return MARKS_EVERY;
    }
    bool marks_are_due = now >= a->marks_at || v->number != a->view_number, has_more = false;

    store_turn(a->ctx, now);
    a->in.view = v;
    a->view_number = v->number;
    a->in.now = a->context.now = now;
    a->context.clock = store_version_at(a->in.node->store, now);
    a->in.clock = a->in.clock != 0 ? a->in.clock : a->context.clock;
    if (marks_are_due) {
        settings_follow(a);
    }
    if (marks_are_due || now >= a->drain_at) {
        inboxes_drain(a);
        repeats_release(a, node_stops(v));
        a->in.clock = a->context.clock;
        a->drain_at = now + (now - a->changed_at < USEC_PER_SEC ? DRAIN_EVERY : DRAIN_IDLE);
    }
    /* No region's news may count before this node knows whether it owes a gap. */
    for (unsigned i = 0; a->marks.has_begun && i < a->in.count; i++) {
        region_link_receive(&a->link[i]);
    }
    if (marks_are_due && a->in.count > 0 && region_marks_step(&a->marks, &a->in)) {
        comparisons_cancel(a);
    }
    a->context.mark = region_marks_as_of(&a->marks);
    for (unsigned i = 0; a->marks.has_begun && i < a->in.count; i++) {
        has_more |= region_compare_step(&a->compare[i], &a->marks, &a->in, i, a->ctx);
        region_link_send(&a->link[i]);
    }
    if (marks_are_due) {
        marks_publish(a);
        a->marks_at = now + MARKS_EVERY;
    }
    return a->in.count == 0 ? 4 * MARKS_EVERY : has_more ? 0 : a->drain_at - now;
}
