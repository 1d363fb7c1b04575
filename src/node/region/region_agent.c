#include "node/region/region_agent.h"
#include "base/hash.h"
#include "base/num.h"
#include "cluster/isolation.h"
#include "node/region/region_compare.h"
#include "node/region/region_repeats.h"
#include "node/region/region_rows.h"
#include "store/store_replication.h"

#include <stdlib.h>

#define DRAIN_EVERY (5 * USEC_PER_MSEC) /* so that changes travel in batches */
#define DRAIN_IDLE  (25 * USEC_PER_MSEC)
#define MARKS_EVERY (50 * USEC_PER_MSEC)
#define RIVAL_GONE  (3 * USEC_PER_SEC) /* since it has last asked */

struct region_agent {
    struct store_ctx *ctx;
    struct metrics metrics;                                 /* of ctx */
    char own[SETTINGS_TEXT_MAX], others[SETTINGS_TEXT_MAX]; /* the settings that it follows */
    struct region_link_context context;
    struct region_input in;
    struct region_marks marks;
    struct region_link link[REGIONS_MAX];
    struct region_compare compare[REGIONS_MAX];
    struct region_backlog backlog;
    struct region_queue drained; /* takes the place of an inbox's queue */
    struct region_repeats repeats;
    usec_t drain_at, marks_at, changed_at;
    usec_t flush_due;          /* of a delayed flush */
    uint64_t flush_covers;     /* a version from before it was due; versions may jump until then */
    uint64_t unrepeated_until; /* the repeats end with the list of regions */
    uint64_t view_number;
    bool has_served;
    bool was_alone; /* the node has served without other regions */
};

struct region_agent *
region_agent_new(struct node *n)
{
    struct region_agent *a = aligned_alloc(alignof(struct region_agent), sizeof *a);

    if (a == NULL) {
        return NULL;
    }
    memset(a, 0, sizeof *a);
    a->context = (struct region_link_context){ .node = n, .name = a->link[0].region.name };
    a->in = (struct region_input){ .node = n, .link = a->link, .backlog = &a->backlog, .lag = -1 };
    region_backlog_init(&a->backlog, n);
    a->marks.own.mark = store_region_marks(n->store).mark;
    a->flush_due = INT64_MAX;
    /* A single node serves before its agent starts, also if its files say that it has regions. */
    a->was_alone = n->view != NULL && view_is_serving(n->view) && !region_facts_list_any(n->store);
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
    region_repeats_fini(&a->repeats);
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
        if (region_link_is_sending(&a->link[i])) {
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

/* The regions that stay keep their links, with the queues. A new one has missed the deletes so far,
 * unless this node has only just started. */
static void
links_replace(struct region_agent *a, const struct region_list *list)
{
    uint64_t deleted = store_region_fact(a->in.node->store, STORE_REGION_DELETED);
    struct region_link old[REGIONS_MAX];
    unsigned taken = 0;

    if (a->in.count > 0) {
        a->unrepeated_until = num_max_u64(a->link[0].dropped, a->link[0].deletes_until);
    }
    for (unsigned k = 0; k < a->in.count; k++) {
        region_link_close(&a->link[k]);
        old[k] = a->link[k];
    }
    for (unsigned i = 0; i < list->count; i++) {
        unsigned k = i != 0;

        while (i != 0 && k < a->in.count && strcmp(old[k].region.name, list->entry[i].name) != 0) {
            k++;
        }
        if (k < a->in.count) {
            a->link[i] = old[k];
            a->link[i].region = list->entry[i];
            taken |= 1u << k;
        } else {
            region_link_init(&a->link[i], &list->entry[i], &a->context);
            a->link[i].dropped = i == 0                            ? a->unrepeated_until
                                 : a->in.count > 0 || a->was_alone ? deleted
                                                                   : 0;
        }
    }
    for (unsigned k = 0; k < a->in.count; k++) {
        if ((taken >> k & 1) == 0) {
            region_link_fini(&old[k]);
        }
    }
    a->in.count = list->count;
    memset(a->compare, 0, sizeof a->compare);
}

/* Other names begin with a comparison. */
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
    links_replace(a, list);
    a->was_alone = list->count == 0;
    a->in.names = list->digest;
    memset(m->checked, 0, sizeof m->checked);
    memset(m->synced_until, 0, sizeof m->synced_until);
    m->all = (struct region_report){ 0 };
    m->unheard = 0;
    setup_changed(a);
    if (list->count == 0) {
        region_repeats_fini(&a->repeats);
        *m = (struct region_marks){ 0 };
        store_set_region_mark(a->in.node->store, 0);
        store_hold_removals(a->in.node->store, UINT64_MAX);
    }
}

/* A copy of the data directories has the same cluster, but may have another installation. */
static uint32_t
cluster_identity(const struct view *v, const struct settings *s)
{
    uint64_t cluster = v->quorum.ring.cluster;
    uint64_t parts[] = { cluster,
                         hash_bytes(s->cluster.installation, strlen(s->cluster.installation)) };

    return cluster != 0 ? (uint32_t)hash_bytes(parts, sizeof parts) | 1 : 0;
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
    a->context.cluster = cluster_identity(a->in.view, s);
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
        a->in.lag = region_marks_lag(p, POOL_REGIONS_DELETES);
        setup_changed(a);
    }
}

/* -- changes ----------------------------------------------------------------------------------- */

static bool
node_stops(const struct view *v)
{
    return v->node[v->self].info.phase == PHASE_DRAINING && !view_is_serving(v);
}

static void
handed_route(struct region_agent *a, struct region_entry e, const char *key)
{
    uint16_t waiting = e.origin;

    e.origin = e.options & REGION_OPTION_RELAYED ? 0 : region_list_tag(a->context.name);
    e.stamp = a->in.clock - 1;
    for (unsigned i = 1; i < a->in.count; i++) {
        if (region_list_tag(a->link[i].region.name) == waiting) {
            region_link_queue(&a->link[i], &e, key, region_marks_queue_limit(&a->in, i));
        }
    }
}

static void
entry_route(struct region_agent *a, struct region_entry e, const char *key)
{
    bool stays = e.step == REGION_STEP_AGAIN || e.step == REGION_STEP_WALK;

    if (region_entry_is_handed(&e)) {
        handed_route(a, e, key);
        return;
    }
    /* A node that stops would get back each repeat that it hands over. */
    if ((e.options & REGION_ENTRY_COPY) == 0 || !node_stops(a->in.view)) {
        region_repeats_add(&a->repeats, &a->in, e, key);
    }
    /* Work from another region holds the mark at its sender's. With the as_of itself, marks would
     * lower each other forever. */
    e.stamp = e.stamp != 0
                  ? region_version_after(num_min_u64(e.stamp, a->in.clock), REGION_MARK_MARGIN)
                  : UINT64_MAX;
    e.stamp = num_min_u64(e.stamp, a->in.clock - 1);
    if (!stays && region_entry_is_delete(&e)) {
        e.origin = region_list_tag(a->context.name);
    }
    for (unsigned i = 1; !stays && i < a->in.count; i++) {
        region_link_queue(&a->link[i], &e, key, region_marks_queue_limit(&a->in, i));
    }
    if (e.step == REGION_STEP_WALK && (e.options & REGION_ENTRY_COPY) == 0) {
        region_link_queue(&a->link[0], &e, key, region_marks_queue_limit(&a->in, 0));
    }
}

/* No command runs when a delayed flush applies. The version of a tenant's flush is not known here,
 * so a comparison completes it in the pools with regions=writes. Returns that, as inbox.lost. */
static unsigned
delayed_flush_route(struct region_agent *a)
{
    const struct pools *p = settings_pools(a->in.node->settings);
    unsigned lost = a->in.node->regions->hidden_scopes;

    for (unsigned i = 0; p != NULL && a->in.count > 0 && i <= p->prefix_count; i++) {
        struct slice prefix = i < p->prefix_count ? p->prefix[i].bytes : SLICE("");
        const struct pool *pool = regions_deleted_pool(a->in.node, prefix, a->flush_covers);
        struct region_entry e = { .step = REGION_STEP_PREFIX,
                                  .options = REGION_OPTION_FLUSH,
                                  .key_len = (uint8_t)prefix.len };

        if (pool != NULL && pool->regions == POOL_REGIONS_WRITES) {
            e.version = num_max_u64(a->flush_covers, store_flush_floor(a->in.node->store));
            lost |= 1u << POOL_REGIONS_WRITES;
        }
        if (pool != NULL) {
            entry_route(a, e, prefix.ptr);
        }
    }
    return lost;
}

/* What a node does before it has met its cluster must cost no region a key that no client has
 * deleted. So only deletes of single keys travel then, and a comparison carries the rest. */
static void
inboxes_drain(struct region_agent *a)
{
    bool is_isolated = isolation_holds(a->in.view);
    unsigned lost = 0;
    struct region_entry e;

    for (unsigned i = 0; i <= a->in.node->worker_count; i++) {
        struct regions_inbox *inbox = &a->in.node->regions->inbox[i];
        struct region_queue empty = a->drained;

        spin_lock(&inbox->lock);
        a->drained = inbox->queue;
        inbox->queue = empty;
        lost |= inbox->lost;
        inbox->lost = 0;
        spin_unlock(&inbox->lock);
        a->changed_at = a->drained.count > 0 ? a->context.now : a->changed_at;
        for (const char *key; (key = region_queue_first(&a->drained, &e)) != NULL;
             region_queue_pop(&a->drained)) {
            if (a->in.count > 0 && (!is_isolated || e.step == REGION_STEP_DELETE)) {
                entry_route(a, e, key);
            } else {
                lost |= regions_lost_with(&e);
            }
        }
    }
    lost |= a->context.now >= a->flush_due ? delayed_flush_route(a) : 0;
    usec_t flush_due = store_flush_due(a->ctx);

    a->flush_covers = flush_due != a->flush_due ? a->in.clock : a->flush_covers;
    a->flush_due = flush_due;
    region_marks_owe(&a->marks, lost != 0 ? REGION_OWES_LOSS : REGION_OWES_NOTHING);
    region_backlog_drop(&a->in, (lost >> POOL_REGIONS_DELETES & 1 ? REGION_WAITING_OTHERS : 0) |
                                    (lost & REGIONS_LOST_REPEATS));
}

/* -- steps ------------------------------------------------------------------------------------- */

/* Notes what holds for all links together. */
static void
links_sum(struct region_agent *a)
{
    bool is_skewed = a->in.count > 1;

    a->context.has_old_region = false;
    for (unsigned i = 1; i < a->in.count; i++) {
        a->context.has_old_region |= a->link[i].status_at != 0 && a->link[i].status.wall == 0;
        is_skewed &= a->link[i].is_skewed;
    }
    atomic_store_explicit(&a->in.node->regions->is_skewed, is_skewed, memory_order_relaxed);
}

/* A stop waits until the other members have heard that it loses nothing, or that is hopeless. */
static void
marks_publish(struct region_agent *a)
{
    struct regions *shared = a->in.node->regions;
    struct region_marks *m = &a->marks;
    struct regions_row row[REGIONS_MAX];
    struct region_status status = { .name = "" };
    bool is_idle = a->repeats.bytes == 0 && m->debt == REGION_OWES_NOTHING;

    m->own.unsent = 0;
    for (unsigned i = 0; i < a->in.count; i++) {
        bool has_rest =
            region_link_queued(&a->link[i]) > 0 || a->link[i].is_full || (m->unheard >> i & 1);
        bool is_down = i != 0 && region_link_is_away(&a->link[i]);

        is_idle &=
            (!has_rest || is_down) && !a->link[i].has_lost && !region_link_is_sending(&a->link[i]);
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
    for (unsigned i = 1; i < a->in.count; i++) {
        usec_t *since = &a->link[i].rival_since, at = shared->rival_at[i];

        *since = at == 0 || a->in.now - at > RIVAL_GONE ? 0 : *since != 0 ? *since : at;
    }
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
        region_repeats_release(&a->repeats, &a->in, node_stops(v));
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
    a->context.hands_over = node_stops(v) && !a->backlog.has_old_member;
    links_sum(a);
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
