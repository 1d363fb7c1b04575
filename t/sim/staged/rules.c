#include "rules.h"
#include "membership/repair/membership_anti_entropy.h"
#include "membership/repair/membership_former_keys.h"
#include "membership/repair/membership_stand_in.h"
#include "node/peer/peers.h"
#include "node/replication/invalidation.h"
#include "node/replication/replicate.h"
#include "node/replication/resync/handoff.h"
#include "node/replication/resync/stand_in.h"
#include <string.h>

enum rule rule_off = RULES;
unsigned rule_acts[RULES];

const char *
rule_word(enum rule rule)
{
    static const char *const word[RULES] = {
#define REASON(name, nodes, text) #name,
#include "membership/membership_reasons.def"
#undef REASON
        "STAND_IN", "INVALIDATION", "FORMER_KEYS", "EARLY_WALK", "QUEUED_GAP",
    };

    return word[rule];
}

/* Counts an act of the rule. Returns false if it is off. */
static bool
rule_applies(enum rule rule)
{
    rule_acts[rule]++;
    return rule != rule_off;
}

/* Returns the reason that the code would give if it did not know this one, or MEMBERSHIP_REASONS.
 * Such a reason only makes more nodes compare, and its scenario has to show that they must. */
static enum membership_reason
reason_below(enum membership_reason reason)
{
    return reason == REASON_GAP_IN_BARRIER     ? REASON_MISSED_WRITES
           : reason == REASON_MERGE            ? REASON_OTHER_UNCOPIED
           : reason == REASON_UNCOPIED_PRIMARY ? REASON_UNCOPIED_REPLICA
                                               : MEMBERSHIP_REASONS;
}

/* True if the node acts as release 0.1.0, which does not notice such an entry of another node. */
static bool
release_lacks(const struct membership *c, enum membership_reason reason)
{
    return !member_can(&c->self, CAN_OFFERS) &&
           (reason == REASON_MERGE || reason == REASON_OTHER_UNCOPIED);
}

extern typeof(membership_anti_entropy_request) rules_real_request; /* weak_request.c */

void
membership_anti_entropy_request(struct membership *c, enum membership_reason reason, usec_t now)
{
    if (release_lacks(c, reason)) {
        return;
    }
    reason = rule_applies((enum rule)reason) ? reason : reason_below(reason);
    if (reason != MEMBERSHIP_REASONS) {
        rules_real_request(c, reason, now);
    }
}

typeof(stand_in_saw_no_write) __real_stand_in_saw_no_write, __wrap_stand_in_saw_no_write;

bool
__wrap_stand_in_saw_no_write(const struct worker *w, node_id sender, uint32_t ring,
                             struct slice key, uint64_t hash)
{
    return __real_stand_in_saw_no_write(w, sender, ring, key, hash) && rule_applies(RULE_STAND_IN);
}

typeof(membership_stand_in_on_view) __real_membership_stand_in_on_view,
    __wrap_membership_stand_in_on_view;

/* The workers also read the view directly. */
void
__wrap_membership_stand_in_on_view(struct membership *c, struct view *v, usec_t now)
{
    __real_membership_stand_in_on_view(c, v, now);
    if (v->stand_in.absent != 0 && rule_off == RULE_STAND_IN) {
        v->stand_in = (struct view_stand_in){ 0 };
    }
}

typeof(invalidation_add) __real_invalidation_add, __wrap_invalidation_add;

void
__wrap_invalidation_add(struct link *l, const struct record *r)
{
    if (rule_applies(RULE_INVALIDATION)) {
        __real_invalidation_add(l, r);
    }
}

typeof(invalidation_add_frame) __real_invalidation_add_frame, __wrap_invalidation_add_frame;

void
__wrap_invalidation_add_frame(struct link *l, struct request *frame)
{
    if (rule_applies(RULE_INVALIDATION)) {
        __real_invalidation_add_frame(l, frame);
    }
}

typeof(invalidation_step) __real_invalidation_step, __wrap_invalidation_step;

/* It adds the frames that are overdue before peer_timeout, by calls that no wrapper sees. */
void
__wrap_invalidation_step(struct peers *p)
{
    if (rule_off != RULE_INVALIDATION) {
        __real_invalidation_step(p);
    }
}

typeof(membership_former_keys_on_view) __real_membership_former_keys_on_view,
    __wrap_membership_former_keys_on_view;

void
__wrap_membership_former_keys_on_view(struct membership *c, struct view *v, usec_t now)
{
    static const uint64_t none[VIEW_QUORUM_WORDS];

    __real_membership_former_keys_on_view(c, v, now);
    if (memcmp(v->former, none, sizeof none) != 0 && !rule_applies(RULE_FORMER_KEYS)) {
        memset(v->former, 0, sizeof v->former);
    }
    v->former_since = rule_off != RULE_FORMER_KEYS ? v->former_since : 0;
}

typeof(handoff_early_step) __real_handoff_early_step, __wrap_handoff_early_step;

bool
__wrap_handoff_early_step(struct peers *p, handoff_select_fn *selects, usec_t now)
{
    return __real_handoff_early_step(p, selects && rule_applies(RULE_EARLY_WALK) ? selects : NULL,
                                     now);
}

typeof(replicate_report_gap) __real_replicate_report_gap, __wrap_replicate_report_gap;

/* A node that acts as a release up to 0.4.0 lacks this rule too. */
void
__wrap_replicate_report_gap(struct link *l)
{
    const struct view *v = l->peers->worker->view;

    if (l->state == LINK_UP || (l->gap != 0 && member_can(&v->node[v->self].info, CAN_PRIORITY) &&
                                rule_applies(RULE_QUEUED_GAP))) {
        __real_replicate_report_gap(l);
    }
}
