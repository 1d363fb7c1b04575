#include "node/region/region_marks.h"
#include "base/hash.h"
#include "base/num.h"
#include "cluster/isolation.h"
#include "node/stats/sync_verdict.h"
#include "store/store_raise.h"
#include "store/store_replication.h"

#include <assert.h>
#include <stdio.h>

#define REPEATS_FACTOR 4u

/* 0 stands for an unknown version. */
static uint64_t
lowest_known(uint64_t a, uint64_t b)
{
    return a == 0 || (b != 0 && b < a) ? b : a;
}

void
region_marks_owe(struct region_marks *m, enum region_debt debt)
{
    m->debt = debt > m->debt ? debt : m->debt;
}

/* The own region's queue takes the repeats, which pile up for a whole lag in any case. */
size_t
region_marks_queue_limit(const struct region_input *in, unsigned link)
{
    size_t limit = regions_queue_limit(in->node);

    return link == 0 ? REPEATS_FACTOR * limit : limit / (in->count - 1);
}

/* -- the members ------------------------------------------------------------------------------- */

/* True for a run that may have served keys. Some members are known only from the ring. */
static bool
node_counts(const struct view_node *n)
{
    return n->info.nonce != 0 && !cluster_member_is_witness(&n->info) &&
           (n->info.weight > 0 || n->serving);
}

static bool
member_has_closed(const struct region_marks *m, const struct regions_member *member)
{
    return member->report.is_closed && member->report.digest == m->own.digest;
}

static bool
view_has_old_member(const struct view *v)
{
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        bool is_old = member_level(&n->info) != 0 && !member_can(&n->info, CAN_QUEUE_DELETES);

        if (is_old && node_counts(n) && n->state < MEMBER_DEAD) {
            return true;
        }
    }
    return false;
}

static void
member_follow_locked(struct region_marks *m, const struct region_input *in,
                     const struct view_node *n)
{
    struct buf *table = &in->node->regions->members;
    struct regions_member *at = (struct regions_member *)(void *)table->ptr;
    struct regions_member now = { n->info.id, n->info.nonce, n->state >= MEMBER_DEAD, true, { 0 } };
    size_t left = table->len / sizeof *at;

    for (; left > 0 && at->id != now.id; left--) {
        at++;
    }
    if (left == 0) {
        /* Other members have seen the end of one that is out already. */
        now.report.is_closed = now.is_out;
        now.report.digest = now.is_out ? m->own.digest : 0;
        m->lacking = buf_add(table, &now, sizeof now) ? m->lacking : now.id;
        return;
    }
    if ((at->run != now.run || at->is_out != now.is_out) && !member_has_closed(m, at)) {
        /* The same run has been behind a partition, and may have had other gaps there. */
        region_marks_owe(m,
                         at->is_out && at->run != now.run ? REGION_OWES_RETURN : REGION_OWES_LOSS);
    }
    if (!at->is_out && (at->run != now.run || now.is_out)) {
        region_backlog_member_ended(in, &at->report);
    }
    if (at->run == now.run && (now.is_out || !at->is_out)) {
        now.report = at->report;
    }
    *at = now;
}

static void
report_add(struct region_report *sum, const struct region_report *r, unsigned count)
{
    sum->gap = num_max_u64(sum->gap, r->gap);
    sum->lost_until = num_max_u64(sum->lost_until, r->lost_until);
    sum->mark = lowest_known(sum->mark, r->mark);
    sum->met = num_max_u64(sum->met, r->met);
    sum->is_quiet &= r->is_quiet && r->layout == sum->layout;
    for (unsigned i = 0; r->digest == sum->digest && i < count; i++) {
        sum->sent[i] = num_min_u64(sum->sent[i], r->sent[i]);
        sum->checked[i] = num_min_u64(sum->checked[i], r->checked[i]);
    }
}

/* Follows the view, and returns the sum of the other members' reports. */
static struct region_report
members_sum(struct region_marks *m, const struct region_input *in)
{
    struct region_report sum = { .digest = m->own.digest,
                                 .layout = m->own.layout,
                                 .is_quiet = true };
    struct regions *shared = in->node->regions;
    const struct view *v = in->view;
    size_t kept = 0;

    memset(sum.sent, 0xff, sizeof sum.sent);
    memset(sum.checked, 0xff, sizeof sum.checked);
    m->live = 0;
    m->lacking = 0;
    region_backlog_begin(in, view_has_old_member(v));
    spin_lock(&shared->lock);
    for (uint16_t i = 0; i < v->count; i++) {
        if (i != v->self && node_counts(&v->node[i])) {
            member_follow_locked(m, in, &v->node[i]);
        }
    }
    struct regions_member *table = (struct regions_member *)(void *)shared->members.ptr;

    for (size_t i = 0; i < shared->members.len / sizeof *table; i++) {
        struct regions_member *member = &table[i];

        /* The gap waits until that region is back, so that restarts cost the others nothing. */
        for (unsigned r = 1; member_has_closed(m, member) && r < in->count; r++) {
            in->link[r].is_full |= (member->report.unsent >> r & 1) != 0;
        }
        member->report.unsent = 0;
        if (member->is_known && !member->is_out) {
            m->live++;
            m->lacking = member->report.digest != sum.digest ? member->id : m->lacking;
            report_add(&sum, &member->report, in->count);
            region_backlog_member_runs(in, &member->report);
        } else if (!member->is_out) {
            region_marks_owe(m,
                             member_has_closed(m, member) ? REGION_OWES_NOTHING : REGION_OWES_LOSS);
            region_backlog_member_ended(in, &member->report);
        }
        if (member->is_known) {
            member->is_known = false;
            table[kept++] = *member;
        }
    }
    shared->members.len = kept * sizeof *table;
    spin_unlock(&shared->lock);
    return sum;
}

static uint64_t
layout_of(const struct view *v)
{
    uint64_t parts[2] = { v->ring_digest, 0 };

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        parts[1] += node_counts(n) && n->state < MEMBER_DEAD ? n->info.nonce : 0;
    }
    return hash_bytes(parts, sizeof parts) | 1;
}

static bool
node_is_quiet(const struct region_input *in)
{
    const struct view *v = in->view;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        if (n->serving && n->state != MEMBER_ALIVE && !cluster_member_is_witness(&n->info)) {
            return false;
        }
    }
    return (view_is_serving(v) || v->node[v->self].is_demoted) && !v->waits && !view_has_past(v) &&
           !isolation_holds(v) && atomic_load(&in->node->gap) == 0 &&
           store_unverified(in->node->store) == 0 &&
           !sync_verdict_of(in->node, v, in->now, NULL).copies;
}

/* -- gaps -------------------------------------------------------------------------------------- */

/* Without a running member that knows of a gap, no process has seen how the last runs ended. A node
 * with files from before the last gap may have changes in them that the gap has lost. */
static void
marks_begin(struct region_marks *m, const struct region_input *in,
            const struct region_report *others)
{
    uint64_t restored = m->own.mark != 0 ? atomic_load(&in->node->restored_until) : 0;

    if (others->gap == 0 || (m->own.mark != 0 && m->own.mark < others->gap)) {
        region_marks_owe(m, others->gap == 0 ? REGION_OWES_LOSS : REGION_OWES_RETURN);
    }
    m->own.lost_until = restored != 0 ? num_min_u64(restored, in->clock) : in->clock;
    m->own.mark = lowest_known(m->own.mark, others->mark);
    for (unsigned i = 0; i < in->count; i++) {
        m->checked[i] = num_min_u64(m->own.mark, others->gap);
    }
    m->has_begun = true;
}

static void
link_take_news(struct region_marks *m, const struct region_input *in, unsigned i)
{
    struct region_link *l = &in->link[i];

    region_marks_owe(m, l->has_lost ? REGION_OWES_LOSS : REGION_OWES_NOTHING);
    l->has_lost = false;
    if (!l->has_news) {
        return;
    }
    l->has_news = false;
    if ((m->unheard >> i & 1) && l->asked_at >= m->declared_at) {
        uint64_t finished = num_max_u64(l->status.gap, l->status.mark);

        m->unheard &= ~(1u << i);
        m->own.gap = num_max_u64(m->own.gap, finished + (finished != m->declared));
    }
    m->own.gap = num_max_u64(m->own.gap, l->status.gap);
    m->own.lost_until = num_max_u64(m->own.lost_until, l->status.lost_until);
    if (l->was_away && m->own.gap > m->checked[i]) {
        /* The database's replicas may have been cut off too, so the lag counts from now. */
        m->own.lost_until = num_max_u64(m->own.lost_until, in->clock);
    }
    if (m->own.mark == 0) {
        bool is_first = l->status.mark == 0; /* the first two regions meet */

        m->own.mark = is_first ? in->clock : l->status.mark;
        m->own.met = num_max_u64(m->own.met, m->own.mark);
        region_marks_owe(m, is_first ? REGION_OWES_LOSS : REGION_OWES_NOTHING);
    }
}

static void
gap_declare(struct region_marks *m, const struct region_input *in)
{
    m->own.gap = m->declared = num_max_u64(m->own.gap, num_max_u64(in->clock, m->own.mark)) + 1;
    m->declared_at = in->now;
    m->unheard = (1u << in->count) - 2;
    if (m->debt == REGION_OWES_LOSS) {
        m->own.lost_until = num_max_u64(m->own.lost_until, in->clock);
    }
    m->debt = REGION_OWES_NOTHING;
}

/* Sets sent and checked in the own report, and in the sum of all. */
static void
progress_sum(struct region_marks *m, const struct region_input *in, struct region_report sum)
{
    for (unsigned i = 0; i < in->count; i++) {
        bool holds = m->debt != REGION_OWES_NOTHING || in->link[i].is_full ||
                     ((m->unheard | in->backlog->is_torn) >> i & 1) || !in->backlog->is_judged;

        m->own.sent[i] = num_min_u64(in->clock - 1, region_link_oldest(&in->link[i]));
        m->own.sent[i] = holds ? num_min_u64(m->own.sent[i], m->all.sent[i]) : m->own.sent[i];
        if (m->is_moved) {
            m->checked[i] = num_min_u64(m->checked[i], lowest_known(m->own.mark, sum.mark));
        }
        assert(m->checked[i] <= m->own.gap);
        m->own.checked[i] = m->has_begun ? m->checked[i] : UINT64_MAX;
    }
    report_add(&sum, &m->own, in->count);
    if (m->lacking != 0 || !m->has_begun) {
        memcpy(sum.sent, m->all.sent, sizeof sum.sent);
        memcpy(sum.checked, m->all.checked, sizeof sum.checked);
    }
    m->all = sum;
}

/* -- the mark ---------------------------------------------------------------------------------- */

usec_t
region_marks_lag(const struct pools *p, enum pool_regions way)
{
    usec_t lag = -1;

    for (unsigned id = 0; p != NULL && id < p->id_count; id++) {
        lag = p->pool[id].regions == way && p->pool[id].lag > lag ? p->pool[id].lag : lag;
    }
    return lag;
}

bool
region_marks_agree(const struct region_input *in, unsigned link)
{
    const struct region_status *s = &in->link[link].status;

    return link == 0 || (s->names == in->names && s->pools == in->pools);
}

bool
region_marks_are_level(const struct region_marks *m, const struct region_input *in, unsigned link)
{
    uint64_t checked = num_min_u64(m->checked[0], m->checked[link]);

    bool owes = m->debt != REGION_OWES_NOTHING || (in->backlog->is_torn >> link & 1);

    return m->own.gap != 0 && !owes && region_marks_agree(in, link) &&
           m->own.gap <= num_min_u64(checked, in->link[link].status.checked);
}

static void
mark_move(struct region_marks *m, const struct region_input *in)
{
    uint64_t synced = UINT64_MAX, lowest = m->all.mark, hold = UINT64_MAX, unlisted = UINT64_MAX;
    bool advances = m->lacking == 0 && !m->is_moved;

    for (unsigned i = 1; i < in->count; i++) {
        const struct region_link *l = &in->link[i];
        uint64_t until =
            num_min_u64(l->received_until, num_min_u64(m->all.sent[0], m->own.sent[i]));

        if (until != 0 && m->lacking == 0 && region_marks_are_level(m, in, i)) {
            m->synced_until[i] = until;
        } else {
            advances = false;
        }
        synced = num_min_u64(synced, m->synced_until[i]);
        lowest = lowest_known(lowest, l->status.mark);
        hold = num_min_u64(hold, l->status.hold);
        unlisted = num_min_u64(unlisted, num_max_u64(l->unlisted_until, l->refused_until));
    }
    store_raise(&in->node->regions->unlisted_until, unlisted);
    m->own.mark = advances ? num_max_u64(synced, lowest) : lowest;
    store_set_region_mark(in->node->store, region_marks_as_of(m));
    /* A question about a pool with deletes reaches back by its lag. */
    store_hold_removals(in->node->store, region_version_after(num_min_u64(hold, m->own.mark),
                                                              in->lag > 0 ? -in->lag : 0));
}

bool
region_marks_step(struct region_marks *m, const struct region_input *in)
{
    uint64_t layout = layout_of(in->view), skew;
    bool has_moved = layout != m->own.layout;

    m->is_moved |= has_moved;
    m->own.run = in->view->node[in->view->self].info.nonce;
    m->own.digest = hash_bytes((uint64_t[]){ in->names, in->pools }, 2 * sizeof(uint64_t)) | 1;
    m->own.layout = layout;
    m->own.is_quiet = node_is_quiet(in);
    struct region_report others = members_sum(m, in);

    if (!m->has_begun && (others.gap != 0 || (m->lacking == 0 && m->own.is_quiet))) {
        marks_begin(m, in, &others);
    }
    store_lower_region_since(in->node->store, in->clock);
    m->own.since = store_region_marks(in->node->store).since;
    m->own.met = num_max_u64(m->own.met, others.met);
    if (m->has_begun) {
        m->own.gap = num_max_u64(m->own.gap, others.gap);
        m->own.lost_until = num_max_u64(m->own.lost_until, others.lost_until);
    }
    bool is_quiet = m->has_begun && m->lacking == 0 && others.is_quiet && m->own.is_quiet;
    struct region_backlog_marks known = { region_marks_as_of(m), m->synced_until, m->has_begun,
                                          is_quiet };

    m->own.tail = region_backlog_end(in, known);
    for (unsigned i = 0; i < in->count; i++) {
        link_take_news(m, in, i);
    }
    if (is_quiet && m->debt != REGION_OWES_NOTHING) {
        gap_declare(m, in);
    }
    progress_sum(m, in, others);
    m->is_moved &= !is_quiet;
    if (m->has_begun) {
        mark_move(m, in);
    }
    skew = store_version_of_time(store_time_of(0) + in->node->settings->cluster.max_clock_ahead);
    atomic_store(&in->node->regions->check_until, in->count > 2 ? m->own.gap + skew : 0);
    return has_moved;
}

struct region_status
region_marks_status(const struct region_marks *m, const struct region_input *in)
{
    struct region_status s = { .names = in->names,
                               .pools = in->pools,
                               .gap = m->own.gap,
                               .lost_until = m->own.lost_until,
                               .mark = m->all.mark };

    if (!in->backlog->has_old_member) {
        s.wall = 1; /* regions_status() reads the clock */
        s.cluster = in->link[0].context->cluster;
        s.since = m->has_begun ? m->own.since : 0;
    }
    /* A member that is away will compare with the mark that it had. */
    s.hold = num_min_u64(m->all.mark != 0 ? m->all.mark : m->own.since,
                         store_none_away_until(in->node->store));
    snprintf(s.name, sizeof s.name, "%s", in->link[0].region.name);
    return s;
}
