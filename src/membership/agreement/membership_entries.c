#include "membership/agreement/membership_entries.h"
#include "membership/agreement/membership_change.h"
#include "membership/gossip/membership_barrier.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/repair/membership_anti_entropy.h"
#include "membership/repair/membership_coverage.h"
#include <string.h>

/* Reports a placement or replica count that differs from the settings. */
static void
placement_check(struct membership *c, const struct ring_entry *op)
{
    struct ring_terms terms = ring_entry_terms(op);

    if (terms.next_placement != c->self.asks.of[CLUSTER_SET_PLACEMENT] ||
        terms.next_replicas != c->self.asks.of[CLUSTER_SET_REPLICAS]) {
        MEMBERSHIP_NOTE(c, MEMBERSHIP_PLACEMENT, .op = *op);
    }
}

/* True if the entry deposes another node that is alive. That node may serve a moment longer, so
 * its successors need a barrier. Not so after a restart: the serving process has ended. */
static bool
ring_entry_deposes(const struct membership *c, const struct ring_entry *was,
                   const struct ring_entry *op)
{
    struct swim_member m;

    return cluster_entry_is_serving(was) && !cluster_entry_is_serving(op) &&
           (op->kind != RING_ENTRY_MEMBER || op->run == was->run) && op->node != c->self.id &&
           membership_find_live(c, op->node, &m);
}

/* True if the entry removes a replaced node, which can move keys between live primaries. */
static bool
ring_entry_ends_lost(const struct ring_entry *was, const struct ring_entry *op)
{
    return was->kind == RING_ENTRY_MEMBER && was->state == RING_REPLACED &&
           op->kind == RING_ENTRY_REMOVED;
}

/* Returns the weight that an entry gives its node in the current ring. */
static unsigned
ring_entry_weight(const struct ring_entry *op)
{
    return op->kind == RING_ENTRY_MEMBER && op->state != RING_JOINING ? op->weight : 0;
}

/* True if an entry moves keys between other nodes.  Weighted ketama scales by the total weight,
 * and so do the caps of the native placement. */
static bool
ring_entry_rescales(const struct membership *c, const struct ring_entry *was,
                    const struct ring_entry *op)
{
    if (was->kind == RING_ENTRY_PLACEMENT) {
        return was->placement != op->placement;
    }
    return ring_entry_weight(was) != ring_entry_weight(op) &&
           (c->view->placement == RING_KETAMA_WEIGHTED ||
            (was->state == RING_JOINING && op->node != c->self.id && view_is_promoted(c->view)));
}

/* True if operators are told of an entry. The end of a drain is reported as the removal. */
static bool
ring_entry_is_noted(const struct ring_entry *was, const struct ring_entry *op)
{
    if (op->kind == RING_ENTRY_REMOVED) {
        return was->kind == RING_ENTRY_MEMBER && op->proposer != 0; /* 0: another ring lacks it */
    }
    return was->state != RING_LEAVING || op->state != RING_REPLACED;
}

/* Acts on a changed entry. settled: it is the only change since the last barrier and view. */
static void
entry_changed(struct membership *c, const struct ring_entry *before, const struct ring_entry *op,
              bool settled, usec_t now)
{
    if (ring_entry_is_noted(before, op)) {
        struct member_info was = { .id = op->node, .client_port = before->client_port };

        memcpy(was.host, before->host, sizeof before->host);
        MEMBERSHIP_NOTE(c, MEMBERSHIP_RING, .op = *op, .from = op->proposer, .info = was,
                        .on = before->kind == RING_ENTRY_MEMBER && before->run == op->run);
    }
    if (before->kind == RING_ENTRY_MEMBER && op->kind == RING_ENTRY_REMOVED &&
        before->state != RING_JOINING && op->proposer == c->self.id && op->node != c->self.id) {
        metric_add(c->metrics, M_CLUSTER_FORGOTTEN, 1);
    }
    membership_ring_on_change(c, now);
    membership_barrier_on_change(c);
    membership_coverage_on_entry(c, before, op, now);
    membership_anti_entropy_on_entry(c, before, op, now);
    /* With replicas = 1, only a leaving node hands its keys over. */
    if (membership_may_serve(c) &&
        (ring_entry_ends_lost(before, op) || ring_entry_rescales(c, before, op) ||
         (ring_entry_deposes(c, before, op) &&
          (membership_replicas(c) > 1 || before->state == RING_LEAVING)))) {
        membership_barrier_begin(c, op->node, settled, now);
        c->out.view_next = settled ? now : c->out.view_next; /* many changes at once share a view */
    }
    if (op->kind == RING_ENTRY_PLACEMENT) {
        placement_check(c, op);
    }
}

bool
membership_entries_merge(struct membership *c, const struct ring_entry *op, usec_t now)
{
    const struct ring_entry *old = ring_entries_find(c->ops, op->node);
    struct ring_entry before = old ? *old : (struct ring_entry){ .client_port = 0 };
    bool settled = membership_is_settled(c);

    if (!membership_ring_merge(c, op)) {
        metric_add(c->metrics, M_CLUSTER_REFUSED, !old && op->kind != RING_ENTRY_REMOVED);
        return false;
    }
    entry_changed(c, &before, op, settled, now);
    if (op->node == c->self.id) {
        membership_change_on_entry(c, settled, now);
    }
    return true;
}

/* Walks through the entries that differ between two rings. */
struct ring_diff {
    const struct ring_entries *before, *after;
    uint32_t                   i, k;
    struct ring_entry          was, is; /* kind 0, or RING_ENTRY_REMOVED: that ring has none */
};

static bool
ring_diff_next(struct ring_diff *d)
{
    while (d->i < ring_entries_count(d->before) || d->k < ring_entries_count(d->after)) {
        const struct ring_entry *was =
            d->i < ring_entries_count(d->before) ? ring_entries_at(d->before, d->i) : NULL;
        const struct ring_entry *is =
            d->k < ring_entries_count(d->after) ? ring_entries_at(d->after, d->k) : NULL;

        if (was && is && was->node != is->node) {
            *(was->node < is->node ? &is : &was) = NULL;
        }
        d->i += was != NULL;
        d->k += is != NULL;
        if (was && (is ? ring_entry_is_same(was, is) : was->kind != RING_ENTRY_MEMBER)) {
            continue;
        }
        d->was = was ? *was : (struct ring_entry){ .client_port = 0 };
        d->is = is ? *is : (struct ring_entry){ .kind = RING_ENTRY_REMOVED, .node = d->was.node };
        return true;
    }
    return false;
}

/* True if the rings differ in one entry, or only in that joining nodes take over. */
static bool
ring_diff_is_one_change(struct ring_diff d)
{
    unsigned count = 0;
    bool is_takeover = true;

    while ((count < 2 || is_takeover) && ring_diff_next(&d)) {
        count++;
        is_takeover &= d.was.kind == RING_ENTRY_MEMBER && d.was.state == RING_JOINING &&
                       cluster_entry_is_serving(&d.is) && d.is.state == RING_UP &&
                       d.is.run == d.was.run;
    }
    return count == 1 || is_takeover;
}

void
membership_entries_replace(struct membership *c, struct ring_entries *next, usec_t now)
{
    struct ring_diff d = { .before = c->ops, .after = next };
    bool was_settled = membership_is_settled(c), is_own = false, goes_back = false;
    bool is_only = was_settled && ring_diff_is_one_change(d), has_changed = false;
    struct ring_entries *before = membership_ring_replace(c, next);

    while (ring_diff_next(&d)) {
        entry_changed(c, &d.was, &d.is, is_only, now);
        has_changed = true;
        is_own |= d.is.node == c->self.id;
        goes_back |= d.was.kind != 0 && d.is.stamp <= d.was.stamp;
    }
    ring_entries_free(before);
    if (has_changed) {
        /* Quorum keys wait until all nodes use the ring. */
        usec_t at = was_settled && c->view->quorum.is_used ? now : c->out.view_soon;

        c->out.view_next = at < c->out.view_next ? at : c->out.view_next;
    }
    if (is_own) {
        membership_change_on_entry(c, is_only, now);
    }
    if (goes_back) {
        /* The two rings have different histories: other nodes have served the same keys. */
        membership_anti_entropy_request(c, REASON_RING_REPLACED, now);
    }
}
