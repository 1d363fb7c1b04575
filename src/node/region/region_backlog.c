#include "node/region/region_backlog.h"
#include "base/num.h"
#include "node/core/region_notices.h"
#include "node/core/regions.h"
#include "store/store_replication.h"

#define SAVE_EVERY (250 * USEC_PER_MSEC)
#define APART_MIN  (4 * USEC_PER_SEC) /* a first contact may be slow without a cut */

void
region_backlog_init(struct region_backlog *b, const struct node *n)
{
    *b = (struct region_backlog){ .restored_deleted =
                                      store_region_fact(n->store, STORE_REGION_DELETED) };
    struct store_region_marks marks = store_region_marks(n->store);

    b->restored = region_facts_waiting(n->store, &b->restored_at);
    b->restored_at = num_max_u64(b->restored_at, num_max_u64(marks.mark, marks.since));
}

static void
dropped_raise(struct region_link *l, uint64_t version)
{
    l->dropped = num_max_u64(l->dropped, version);
}

void
region_backlog_drop(const struct region_input *in, unsigned links)
{
    for (unsigned i = 0; i < in->count; i++) {
        if (links >> i & 1) {
            dropped_raise(&in->link[i], in->link[i].context->clock);
            in->link[i].has_lost = true;
        }
    }
}

/* -- the members ------------------------------------------------------------------------------- */

void
region_backlog_begin(const struct region_input *in, bool has_old_member)
{
    in->backlog->has_old_member = has_old_member;
    in->backlog->is_torn = 0;
    for (unsigned i = 0; has_old_member && i < in->count; i++) {
        dropped_raise(&in->link[i], in->clock);
        store_note_unsorted(in->node->store, in->clock);
    }
}

/* Returns the index of the link's region in a member's report, or REGIONS_MAX. */
static unsigned
index_in(const struct region_report *r, const struct region_link *l)
{
    uint16_t tag = region_list_tag(l->region.name);
    unsigned at = region_link_is_own(l) ? 0 : 1;

    while (at > 0 && at < REGIONS_MAX && r->tail.tag[at] != tag) {
        at++;
    }
    return at;
}

/* The last report of a member that has crashed may lack its last deletes. */
void
region_backlog_member_ended(const struct region_input *in, const struct region_report *r)
{
    if (r->digest == 0 && !in->backlog->is_judged) {
        region_backlog_drop(in, UINT8_MAX); /* it may have run alone until this node started */
    }
    for (unsigned i = 0; i < in->count; i++) {
        struct region_link *l = &in->link[i];
        unsigned at = index_in(r, l);

        in->backlog->ended |= (uint8_t)((r->tail.waiting.any >> at & 1) << i);
        if (!r->is_closed || (r->tail.waiting.any >> at & 1)) {
            l->sole_until = l->deletes_until;
        }
        if ((r->tail.waiting.sole >> at & 1) && r->is_closed && i != 0) {
            dropped_raise(l, in->clock); /* the gap waits until that region is back */
            l->is_full = true;
        } else if (r->tail.waiting.sole >> at & 1) {
            region_backlog_drop(in, 1u << i);
        }
    }
}

void
region_backlog_member_runs(const struct region_input *in, const struct region_report *r)
{
    struct region_backlog *b = in->backlog;

    b->born =
        r->tail.born != 0 && (b->born == 0 || r->tail.born < b->born) ? r->tail.born : b->born;
    for (unsigned i = 0; i < in->count; i++) {
        struct region_link *l = &in->link[i];
        unsigned at = index_in(r, l);

        dropped_raise(l, at < REGIONS_MAX ? r->tail.dropped[at] : r->tail.deleted_until);
        if (at < REGIONS_MAX) {
            l->returns.any = num_max_u64(l->returns.any, r->tail.returns[at].any);
            l->returns.after_cut = num_max_u64(l->returns.after_cut, r->tail.returns[at].after_cut);
        }
        if (at < REGIONS_MAX && r->tail.cluster[at] != 0 && l->cluster != 0 &&
            r->tail.cluster[at] != l->cluster && region_link_is_up(l)) {
            b->is_torn |= (uint8_t)(1u << i);
            region_link_status_redial(l);
        }
    }
}

/* -- this node --------------------------------------------------------------------------------- */

/* The replicas have sent what waited on this node, unless they have ended too. */
static void
restored_judge(const struct region_input *in)
{
    const struct store *s = in->node->store;
    struct region_backlog *b = in->backlog;
    bool has_files = b->restored_at != 0;
    bool is_first = has_files && !region_facts_were_born(s, b->born);
    bool all_ended = is_first || (has_files && b->restored_at <= store_lost_removals(s));
    bool is_of_old_release =
        is_first && store_region_marks(s).mark != 0 && store_region_fact(s, STORE_REGION_BORN) == 0;
    unsigned lost = all_ended ? b->restored.any | in->node->has_cut_files : b->restored.sole;
    /* Its versions may have followed a faster clock than they do now. */
    uint64_t last_run_until =
        region_version_after(b->restored_at, in->node->settings->cluster.max_clock_ahead);

    for (unsigned i = 0; i < in->count; i++) {
        struct region_link *l = &in->link[i];
        unsigned at = i != 0 ? region_facts_index(s, region_list_tag(l->region.name)) : 0;

        if (is_of_old_release || (lost >> at & 1)) {
            region_backlog_drop(in, 1u << i);
            dropped_raise(l, last_run_until);
        } else if (is_first && at == REGIONS_MAX) {
            dropped_raise(l, b->restored_deleted);
        }
    }
    b->is_judged = true;
}

/* True if the region has been in sync with an earlier cluster of this name, but not with this. */
static bool
region_knew_predecessor(const struct region_input *in, const struct region_status *s)
{
    return s->mark != 0 && s->mark < in->backlog->born && (s->checked != 0 || in->count == 2);
}

/* True if that cluster was out of sync for a while before this one began. It may have been down, or
 * cut off while it took changes. */
static bool
predecessor_was_away(const struct region_input *in, const struct region_status *s)
{
    return s->checked != 0 && s->mark != 0 &&
           region_version_after(s->mark, APART_MIN) < in->backlog->born;
}

static void
predecessor_judge(const struct region_input *in, unsigned i)
{
    struct region_link *l = &in->link[i];

    if (l->status_at != 0) {
        if (l->apart_until - l->apart_from > APART_MIN && region_knew_predecessor(in, &l->status)) {
            region_backlog_drop(in, 1u << i);
            regions_raise_notice(in->node, REGION_NOTICE_CUT, in->clock);
        } else if (in->backlog->restored_at == 0 && predecessor_was_away(in, &l->status)) {
            regions_raise_notice(in->node, REGION_NOTICE_EMPTY, in->backlog->born);
        }
        l->apart_from = l->apart_until = 0;
    } else if (l->cluster == 0 && in->backlog->restored_at == 0 && in->backlog->born != 0) {
        l->apart_from = l->apart_from != 0 ? l->apart_from : in->now;
        l->apart_until = in->now;
    }
}

static void
link_follow(const struct region_input *in, unsigned i, struct region_report_tail *tail)
{
    struct region_link *l = &in->link[i];
    uint64_t oldest = num_min_u64(in->clock, region_link_oldest_delete(l));

    if (l->has_other_cluster) {
        uint64_t deleted = store_region_fact(in->node->store, STORE_REGION_DELETED);

        /* It also lacks the repeats that were due. */
        dropped_raise(l, deleted != 0 ? region_version_after(deleted, in->lag) : 0);
        l->has_lost = true;
        l->has_other_cluster = false;
    }
    tail->tag[i] = region_list_tag(l->region.name);
    tail->dropped[i] = l->dropped;
    tail->returns[i] = l->returns;
    tail->cluster[i] = region_link_is_up(l) ? l->cluster : 0;
    tail->waiting.any |= (uint8_t)((l->deletes_until >= oldest) << i);
    tail->waiting.sole |= (uint8_t)((l->sole_until >= oldest) << i);
}

/* Only the members know `dropped`, and all of them may end before that region has compared. */
static void
facts_save(const struct region_input *in, struct region_report_tail tail)
{
    for (unsigned i = 0; i < in->count; i++) {
        tail.waiting.any |= (uint8_t)((in->link[i].dropped > in->link[i].reached) << i);
    }
    region_facts_set(&in->node->regions->facts, in->node->store, &tail, in->now);
}

struct region_report_tail
region_backlog_end(const struct region_input *in, struct region_backlog_marks m)
{
    struct region_backlog *b = in->backlog;

    b->born = b->born == 0 && m.has_begun ? in->clock : b->born;
    b->reached = num_max_u64(b->reached, m.as_of);
    /* All replicas of some keys have ended before any knew that it was the last. */
    if (b->ended != 0 && store_lost_removals(in->node->store) > b->quiet_at) {
        region_backlog_drop(in, b->ended);
        b->ended = 0;
    }
    b->ended = m.is_quiet ? 0 : b->ended;
    b->quiet_at = m.is_quiet ? in->clock : b->quiet_at;
    if (m.is_quiet && !b->is_judged) {
        restored_judge(in);
    }
    if (atomic_exchange(&in->node->regions->has_ignored, false)) {
        dropped_raise(&in->link[0], in->clock); /* the gap follows when the pools agree again */
    }
    struct region_report_tail tail = { .born = b->born };

    for (unsigned i = 0; i < in->count; i++) {
        struct region_link *l = &in->link[i];

        l->reached = num_max_u64(l->reached, num_max_u64(b->reached, m.synced_until[i]));
        predecessor_judge(in, i);
        link_follow(in, i, &tail);
    }
    if (b->is_judged && in->now >= b->save_at) {
        facts_save(in, tail);
        b->save_at = in->now + SAVE_EVERY;
    }
    return tail;
}

bool
region_backlog_has_missed(const struct region_input *in, unsigned link)
{
    const struct region_link *l = &in->link[link];

    if (in->link[0].dropped > in->link[0].reached) {
        return true;
    }
    /* Release 0.5.0 tells of no lost deletes, and any region may be the only one that has them. */
    return link != 0 && (l->status.dropped > l->reached || l->context->has_old_region);
}
