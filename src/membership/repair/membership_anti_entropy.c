#include "membership/repair/membership_anti_entropy.h"
#include "membership/gossip/membership_barrier.h"
#include "membership/gossip/membership_members.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_start.h"
#include "settings/write_level.h"
#include <assert.h>

/* For the profile "lan"; see membership_scale(). */
#define SILENCE  (3 * USEC_PER_SEC)  /* without packets: this node is cut off */
#define NOTICED  (30 * USEC_PER_SEC) /* missed updates are detected within this time */
#define TAKEOVER (USEC_PER_SEC / 2)  /* after a ring change, its barrier is normally over */

/* -- start and contact ------------------------------------------------------------------------- */

void
membership_anti_entropy_on_records(struct membership *c, usec_t sure_until)
{
    assert(c->self.phase == PHASE_JOINING);
    c->anti_entropy->sure_until = sure_until;
}

void
membership_anti_entropy_on_start(struct membership *c, usec_t now)
{
    c->anti_entropy->heard = now;
}

void
membership_anti_entropy_on_packet(struct membership *c, usec_t now)
{
    struct membership_anti_entropy *s = c->anti_entropy;

    if (now - s->heard > membership_scale(c, SILENCE)) {
        s->silence = s->heard;
        s->silence_end = now;
    }
    s->heard = now;
}

/* Too early an estimate costs extra values in the resync, too late a one an extra request. */
void
membership_anti_entropy_on_contact_lost(struct membership *c, usec_t now)
{
    struct membership_anti_entropy *s = c->anti_entropy;
    bool was_cut_off = now - s->silence_end < membership_scale(c, NOTICED);
    usec_t until = (was_cut_off ? s->silence : now) - membership_scale(c, VIEW_SURE_MARGIN);

    s->sure_until = until > 0 ? until : 0;
}

/* -- rounds ------------------------------------------------------------------------------------ */

static void
invariants_check(const struct membership *c)
{
    const struct membership_anti_entropy *s = c->anti_entropy;

    /* A comparison withdraws the results of the last resync until it ends. */
    assert(!s->misses_some || (!s->copied && !s->caught_up && c->self.ready == 0));
    assert(!s->misses_some || (c->self.phase != PHASE_JOINING && c->self.weight > 0));
    /* Each request reaches the workers, with a number that they have not had. */
    assert(!s->ring_missed || c->out.view_stale);
    assert(c->view->copies <= s->copy_round && c->view->compare_round <= s->compare_round);
}

/* An older release would send all its keys in both parts. */
static void
round_restart(struct membership *c)
{
    const struct view *v = c->view;
    bool has_parts = write_level_uses_one(c->settings) && write_level_may_exceed_one(c->settings);

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        has_parts &= n->state >= MEMBER_DEAD || member_can(&n->info, CAN_PRIORITY);
    }
    c->anti_entropy->part = has_parts ? VIEW_PART_PRIORITY : VIEW_PART_WHOLE;
    c->anti_entropy->has_skipped &= c->anti_entropy->copied; /* then it offers nothing again */
    c->anti_entropy->has_repaired = c->anti_entropy->spares_quorum = false;
    c->anti_entropy->copy_round++;
}

static const struct {
    enum { NODES_SELF, NODES_ALL, NODES_OTHERS } nodes;
    const char *text;
} reasons[] = {
#define REASON(name, nodes, text) { NODES_##nodes, text },
#include "membership/membership_reasons.def"
#undef REASON
};

const char *
membership_anti_entropy_reason_text(enum membership_reason reason)
{
    return reasons[reason].text;
}

void
membership_anti_entropy_request(struct membership *c, enum membership_reason reason, usec_t now)
{
    struct membership_anti_entropy *s = c->anti_entropy;

    assert((size_t)reason < sizeof reasons / sizeof *reasons);
    if (reasons[reason].nodes == NODES_OTHERS) {
        s->compare_round++;
    } else if (c->self.phase == PHASE_JOINING || c->self.weight == 0) {
        return;
    } else {
        if (c->self.phase != PHASE_SYNCING) {
            membership_anti_entropy_on_contact_lost(c, now);
            s->misses_some = true;
            s->compare_round += reasons[reason].nodes == NODES_ALL;
        }
        c->out.tell_ready |= c->self.ready != 0;
        c->self.ready = 0;
        bool only_fetches = reason == REASON_EVICTED && s->copied;

        s->copied = s->caught_up = false;
        round_restart(c);
        s->has_repaired = only_fetches;
        s->ring_missed = true;
    }
    c->out.view_stale = true;
    MEMBERSHIP_NOTE(c, MEMBERSHIP_COMPARES, .change = (int)reason);
}

void
membership_anti_entropy_on_revealed(struct membership *c, enum write_level level, usec_t now)
{
    bool spares_quorum = level != WRITE_LEVEL_QUORUM && c->self.phase == PHASE_UP &&
                         !membership_anti_entropy_may_lack_quorum_writes(c);

    membership_anti_entropy_request(c, REASON_OTHER_LACKS, now);
    c->anti_entropy->spares_quorum = spares_quorum;
}

void
membership_anti_entropy_on_resync(struct membership *c, usec_t now)
{
    assert(c->self.phase == PHASE_SYNCING);
    c->anti_entropy->misses_some = false;
    c->anti_entropy->has_priority_at = 0;
    c->anti_entropy->haste = HASTE_NONE;
    membership_anti_entropy_request(c, REASON_RESYNC, now);
}

void
membership_anti_entropy_on_levels(struct membership *c)
{
    if (c->self.phase != PHASE_JOINING && c->self.weight > 0) {
        c->anti_entropy->fills = true;
        round_restart(c);
    }
}

void
membership_anti_entropy_on_catch_up(struct membership *c)
{
    c->anti_entropy->caught_up = c->anti_entropy->copied || c->anti_entropy->part == VIEW_PART_REST;
}

void
membership_anti_entropy_on_takeover(struct membership *c)
{
    c->anti_entropy->haste = c->anti_entropy->copied ? HASTE_NONE : HASTE_AWAITS_OFFERS;
}

void
membership_anti_entropy_on_doubts(struct membership *c)
{
    c->anti_entropy->ring_missed = c->out.view_stale = true;
}

bool
membership_anti_entropy_stays_current(struct membership *c)
{
    bool is_current = membership_anti_entropy_is_verified(c) && !c->anti_entropy->fills &&
                      c->self.ready == c->view->next_ring_id &&
                      c->work.device == CLUSTER_DEVICE_OK &&
                      membership_self_entry(c)->state == RING_SYNCING;

    c->anti_entropy->copied |= is_current;
    return is_current;
}

void
membership_anti_entropy_on_demoted(struct membership *c)
{
    c->anti_entropy->caught_up = false; /* only the barrier of an entry without the mark counts */
}

static void
round_end(struct membership *c, usec_t now)
{
    struct membership_anti_entropy *s = c->anti_entropy;

    c->out.view_stale = true;
    if (!s->has_skipped) {
        membership_start_on_round(c);
    }
    if (s->part == VIEW_PART_PRIORITY) {
        s->has_priority_at = s->has_priority_at != 0 ? s->has_priority_at : now;
        s->part = VIEW_PART_REST;
        s->copy_round++;
        return;
    }
    s->caught_up &= s->copied;
    s->haste = s->haste == HASTE_AWAITS_NOTES ? HASTE_NONE : s->haste;
    s->copied = true;
    s->misses_some = s->fills = s->spares_quorum = false;
    c->self.ready = c->view->next_ring_id;
    membership_announce_ring(c, now);
}

void
membership_anti_entropy_on_progress(struct membership *c, const struct membership_progress *work,
                                    usec_t now)
{
    struct membership_anti_entropy *s = c->anti_entropy;

    if (work->copied == c->view->copies && c->view->copies == s->copy_round &&
        c->view->copies != 0 && (!s->copied || s->fills) && work->seen >= c->view->ring_number) {
        round_end(c, now);
    }
    if (work->gap != 0) {
        bool has_missed = (work->gap & GAP_MISSED) != 0;
        enum membership_reason reason = (work->gap & GAP_EVICTED) != 0  ? REASON_EVICTED
                                        : membership_barrier_is_open(c) ? REASON_GAP_IN_BARRIER
                                        : has_missed                    ? REASON_MISSED_WRITES
                                                                        : REASON_OTHER_LACKS;

        membership_anti_entropy_request(c, reason, now);
        s->had_gap |= has_missed;
    }
    s->unverified = work->unverified != 0;
    s->has_offers = s->unverified && work->all_hidden == 0;
    invariants_check(c);
}

/* Asks the nodes of release 0.1.0 to compare once they have the merged ring. They notice no merge,
 * and an earlier request covers only the nodes of their own ring. */
static void
old_nodes_ask(struct membership *c)
{
    bool has_old = false;

    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (m.state < MEMBER_DEAD && !member_can(m.info, CAN_OFFERS)) {
            if (m.info->ring_digest != c->digest) {
                return;
            }
            has_old = true;
        }
    }
    c->anti_entropy->owes_request = false;
    c->anti_entropy->compare_round += has_old;
    c->out.view_stale |= has_old;
}

/* Ends the wait for the offers once all primaries have compared. */
static void
haste_step(struct membership *c, usec_t now)
{
    struct membership_anti_entropy *s = c->anti_entropy;
    usec_t heard_at = c->ring->changed_at + membership_scale(c, MEMBERSHIP_NEWS_FRESH);

    if (s->haste != HASTE_AWAITS_OFFERS || s->misses_some || c->out.view_stale) {
        return;
    }
    if (!s->unverified) {
        s->haste = HASTE_NONE;
        c->out.view_stale = true;
    } else if (!membership_others_compare(c) && membership_is_due(c, heard_at, now)) {
        s->haste = HASTE_AWAITS_NOTES;
        membership_anti_entropy_request(c, REASON_MISSED_WRITES, now);
    }
}

void
membership_anti_entropy_step(struct membership *c, bool is_degraded, usec_t now)
{
    struct membership_anti_entropy *s = c->anti_entropy;

    s->merges &= is_degraded;
    haste_step(c, now);
    if (s->owes_request) {
        old_nodes_ask(c);
    }
    if (s->owes_round &&
        membership_is_due(c, c->ring->changed_at + membership_scale(c, TAKEOVER), now)) {
        s->owes_round = false;
        membership_anti_entropy_request(c, REASON_SKIPPED_IS_BACK, now);
    }
    if (c->self.phase < PHASE_UP) {
        s->was_away = true;
    } else if (s->was_away && view_is_serving(c->view) && !view_has_past(c->view) &&
               !s->unverified) {
        s->was_away = false;
        c->out.view_stale = true;
    }
    if (view_is_serving(c->view) && !view_has_past(c->view) && !s->has_offers && !s->misses_some) {
        membership_start_on_round(c); /* it has no record left to offer */
    }
    if (s->had_gap && membership_anti_entropy_is_verified(c)) {
        s->had_gap = false;
        c->out.view_stale = true;
    }
}

/* -- questions --------------------------------------------------------------------------------- */

bool
membership_anti_entropy_is_verified(const struct membership *c)
{
    const struct membership_anti_entropy *s = c->anti_entropy;

    return !s->misses_some && !s->ring_missed && !view_has_past(c->view) && !s->unverified;
}

bool
membership_anti_entropy_may_lack_writes(const struct membership *c)
{
    const struct membership_anti_entropy *s = c->anti_entropy;
    /* A record may stay unverified after its primary has it, while another replica resyncs. */
    bool has_offered = (s->copied || s->part == VIEW_PART_REST) && !s->has_skipped;

    return s->ring_missed || c->view->past_lost || (s->misses_some && s->part != VIEW_PART_REST) ||
           (s->was_away && s->has_offers && !has_offered);
}

bool
membership_anti_entropy_may_lack_quorum_writes(const struct membership *c)
{
    return !c->anti_entropy->spares_quorum && membership_anti_entropy_may_lack_writes(c);
}

bool
membership_anti_entropy_is_swept(const struct membership *c, uint64_t swept)
{
    return swept == c->view->held_number && view_has_past(c->view) && !c->anti_entropy->ring_missed;
}

/* -- ring entries and views -------------------------------------------------------------------- */

/* True if a primary that fails may have sent a write to this node and not to the next primary. */
static bool
replicas_may_differ(const struct membership *c)
{
    return membership_replicas(c) > 2 || c->self.phase == PHASE_SYNCING ||
           c->view->next_ring_id != c->view->ring_id;
}

/* True if a node was stopping, and its process ended before it had handed over. */
static bool
stop_has_failed(const struct view_node *was, const struct view_node *is)
{
    return was->state < MEMBER_DEAD && was->info.phase == PHASE_DRAINING &&
           (is->state == MEMBER_DEAD || is->info.nonce != was->info.nonce);
}

void
membership_anti_entropy_on_entry(struct membership *c, const struct ring_entry *was,
                                 const struct ring_entry *is, usec_t now)
{
    struct membership_anti_entropy *s = c->anti_entropy;
    /* A node that knows of no primary serves with the lowest stamp. Voters would refuse that. In a
     * merge, gossip can also replay a resync that the node has made within the other cluster. */
    bool is_unaware = c->ring->uses_facts && !cluster_entry_is_serving(was) &&
                      (is->stamp == was->stamp + 1 || s->merges);
    /* A node that serves without a visible resync comes from another cluster or an outage. */
    bool uncopied = cluster_entry_is_serving(is) && is->weight > 0 &&
                    (was->kind != RING_ENTRY_MEMBER || was->run != is->run ||
                     was->state > RING_SYNCING || is_unaware);
    bool failed = cluster_entry_is_serving(was) && !cluster_entry_is_serving(is) &&
                  was->weight > 0 &&
                  ((is->kind == RING_ENTRY_MEMBER && is->run != was->run) ||
                   is->stamp - was->stamp <= 3 * MEMBERSHIP_VERDICT_STEP) &&
                  replicas_may_differ(c);

    if (is->node != c->self.id && (uncopied || failed)) {
        bool merges = uncopied && was->kind != RING_ENTRY_MEMBER;
        enum membership_reason reason = merges     ? REASON_MERGE
                                        : uncopied ? REASON_OTHER_UNCOPIED
                                                   : REASON_PRIMARY_FAILED;

        s->merges |= merges && c->self.phase != PHASE_JOINING;
        s->owes_request |= merges && c->self.phase == PHASE_UP;
        membership_anti_entropy_request(c, reason, now);
    }
}

bool
membership_anti_entropy_returns_beside(const struct view *before, const struct view_node *n)
{
    uint16_t at = view_find(before, n->info.id);

    return before->orphans && before->replicas > 1 && n->serving && at != VIEW_NO_NODE &&
           at != before->self && before->self != VIEW_NO_NODE && !view_is_serving(before) &&
           before->node[at].place == RING_SYNCING && before->node[before->self].in_ring;
}

/* Returns true if a node serves again that may be the only one with keys which this node owns. This
 * node got them in a ring change while no owner served, so it had no primary to copy them from. */
static bool
orphans_track(struct membership *c, const struct view *v)
{
    struct membership_anti_entropy *s = c->anti_entropy;
    const struct view *before = c->view;
    bool is_back = false, is_away = false;

    s->owns_orphans |= before->orphans && v->ring_id != before->ring_id && view_gains(before);
    for (uint16_t i = 0; s->owns_orphans && i < before->count; i++) {
        uint16_t at = view_find(v, before->node[i].info.id);

        if (at != VIEW_NO_NODE && i != before->self && before->node[i].place == RING_SYNCING) {
            is_back |= v->node[at].serving;
            is_away |= !v->node[at].serving;
        }
    }
    s->owns_orphans = is_away;
    return is_back;
}

/* True if this node resyncs, and now owns keys that it had in neither ring. A change that leaves
 * the next ring as it is starts no new round by itself. */
static bool
resync_falls_short(const struct membership *c, const struct view *v)
{
    return c->self.phase == PHASE_SYNCING && !view_is_serving(v) &&
           v->next_ring_id == c->view->next_ring_id &&
           view_under_replicated(v, c->view, true) != VIEW_UNCOPIED_NONE;
}

/* Requests a comparison if the view requires one. Returns true if a primary has gone. */
static bool
view_request(struct membership *c, const struct view *v, usec_t now, bool *ret_uncopied)
{
    struct membership_anti_entropy *s = c->anti_entropy;
    const struct view *before = c->view;
    enum view_under_replicated uncopied = VIEW_UNCOPIED_NONE;
    bool holder_is_back = orphans_track(c, v);
    /* If all nodes compared during its takeover, that node would refuse its quorum keys. */
    bool is_unread = holder_is_back && !before->orphans && before->quorum.is_used;
    bool skipped_is_back = holder_is_back && !is_unread;
    bool primary_went = false, failed = false;

    s->owes_round |= is_unread;
    for (uint16_t i = 0; i < before->count; i++) {
        uint16_t at = view_find(v, before->node[i].info.id);
        bool serving = at != VIEW_NO_NODE && v->node[at].serving;

        /* With replicas = 1, a dead node's ring entry stays UP. */
        skipped_is_back |= serving && !before->node[i].serving && before->node[i].in_ring &&
                           (before->node[i].place == RING_SYNCING_DISPUTED ||
                            before->node[i].state >= MEMBER_DEAD);
        /* Its entry can arrive before the news that it runs again; it had no link until then. */
        skipped_is_back |= serving && before->node[i].state == MEMBER_LEFT &&
                           v->node[at].state < MEMBER_DEAD;
        primary_went |= !serving && before->node[i].serving;
        failed |= at != VIEW_NO_NODE && stop_has_failed(&before->node[i], &v->node[at]);
        /* A resync that is still running includes the new primary by itself. */
        is_unread |= serving && membership_anti_entropy_returns_beside(before, &v->node[at]) &&
                     (s->copied || view_is_serving(v));
        /* This node has copied its future keys while some had no primary to read them from. */
        is_unread |= serving && before->node[i].place == RING_SYNCING && before->orphans &&
                     view_is_serving(before) && view_gains(before);
    }
    if (view_is_serving(v) && v->count > 1 && v->ring_digest != before->ring_digest) {
        bool copied =
            c->self.ready == before->next_ring_id && (s->copied || view_is_serving(before));

        uncopied = view_under_replicated(v, before, copied);
    }
    *ret_uncopied = uncopied == VIEW_UNCOPIED_PRIMARY;
    /* The reasons that make all nodes compare come first. */
    if (skipped_is_back) {
        membership_anti_entropy_request(c, REASON_SKIPPED_IS_BACK, now);
    } else if (uncopied == VIEW_UNCOPIED_PRIMARY) {
        membership_anti_entropy_request(c, REASON_UNCOPIED_PRIMARY, now);
    } else if (uncopied != VIEW_UNCOPIED_NONE) {
        membership_anti_entropy_request(c, REASON_UNCOPIED_REPLICA, now);
    } else if (is_unread) {
        membership_anti_entropy_request(c, REASON_PRIMARY_UNREAD, now);
    } else if (resync_falls_short(c, v)) {
        membership_anti_entropy_request(c, REASON_RESYNC_SHORT, now);
    } else if (failed && replicas_may_differ(c)) {
        membership_anti_entropy_request(c, REASON_STOP_FAILED, now);
    }
    return primary_went;
}

bool
membership_anti_entropy_on_view(struct membership *c, struct view *v, usec_t now)
{
    struct membership_anti_entropy *s = c->anti_entropy;
    bool is_uncopied;

    if (view_request(c, v, now, &is_uncopied)) {
        round_restart(c); /* its keys may have moved to a node that was read already */
    }
    if (s->ring_missed) {
        view_lose_past(v);
    }
    s->ring_missed = false;
    return is_uncopied;
}

/* A node with nothing to resync is ready for the next ring. */
static void
resync_instruct(struct membership *c, struct view *v)
{
    struct membership_anti_entropy *s = c->anti_entropy;

    if (c->self.phase != PHASE_SYNCING && !s->misses_some &&
        !(view_is_serving(v) && (view_gains(v) || view_inherits(v)))) {
        c->self.ready = v->next_ring_id;
    }
    if (c->view->next_ring_id != v->next_ring_id) {
        round_restart(c);
    }
    v->lacks = c->self.ready != v->next_ring_id;
    v->fills = s->fills && view_is_serving(v);
    v->copies = (v->lacks || v->fills) && !membership_barrier_is_open(c) && !view_has_past(v)
                    ? s->copy_round
                    : 0;
    s->has_skipped |= v->orphans && !view_is_serving(v);
    v->part = v->copies != 0 ? s->part : VIEW_PART_WHOLE;
    v->copies_all = s->misses_some;
    if (v->lacks) {
        /* If the ring change is reverted, the data for the old ring has missed updates. */
        s->copied = false;
        c->self.ready = 0;
    }
}

void
membership_anti_entropy_instruct(struct membership *c, struct view *v)
{
    const struct membership_anti_entropy *s = c->anti_entropy;

    v->restored.awaits_offers = s->haste != HASTE_NONE;
    v->was_away = s->was_away;
    v->has_missed = s->was_away || s->had_gap;
    /* A former primary that lacks the ring would leave out the keys that it is about to lose. */
    v->compare_round =
        v->waits && c->self.phase == PHASE_UP ? c->view->compare_round : s->compare_round;
    v->sure_until = s->sure_until;
    resync_instruct(c, v);
    v->has_repaired = s->has_repaired;
    invariants_check(c);
}
