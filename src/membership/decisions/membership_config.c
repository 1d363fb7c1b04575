#include "membership/decisions/membership_config.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_request.h"
#include "membership/decisions/membership_group.h"
#include "membership/gossip/membership_barrier.h"
#include "membership/gossip/membership_members.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/repair/membership_anti_entropy.h"
#include "node/core/node.h"
#include "settings/settings_cluster.h"
#include "settings/write_level.h"

#define RESTART_TIME (60 * USEC_PER_SEC) /* for which a drained member may be restarting */

/* -- this node's values ------------------------------------------------------------------------ */

static void
asked_read(struct membership *c)
{
    if (c->node != NULL) {
        c->config->changes = atomic_load(&c->node->config.changes);
        c->self.unsaved = node_config_asked(c->node, &c->config->asked);
    } else {
        settings_cluster_get(c->settings, &c->config->asked);
    }
    c->self.asks = c->config->asked.values;
}

void
membership_config_init(struct membership *c)
{
    asked_read(c);
    c->config->in_force = c->config->asked;
}

void
membership_config_restore(struct membership *c, const struct cluster_config *config)
{
    c->config->in_force = *config;
}

struct ring_entry
membership_config_first(const struct membership *c)
{
    const struct cluster_values *asks = &c->config->asked.values;
    struct ring_entry op = { .kind = RING_ENTRY_PLACEMENT,
                             .placement = (uint8_t)asks->of[CLUSTER_SET_PLACEMENT],
                             .replicas = (uint8_t)asks->of[CLUSTER_SET_REPLICAS] };
    struct ring_terms terms = ring_entry_terms(&op);

    /* A node that lacks its pools_file must not found a cluster that refuses all tenants. */
    const struct member_info *other = membership_others_with_pools(c);
    bool lacks_pools = asks->of[CLUSTER_SET_POOLS] == 0 && other != NULL;

    terms.rules = cluster_config_rules_digest(lacks_pools ? &other->asks : asks);
    ring_entry_set_terms(&op, terms);
    return op;
}

/* -- the rules in force ------------------------------------------------------------------------ */

static bool
rules_are(const struct cluster_config *config, uint32_t digest)
{
    return cluster_config_is_known(&config->values) &&
           cluster_config_rules_digest(&config->values) == digest;
}

/* Makes *config the rules with that digest. Returns false if this node does not know them. */
static bool
rules_find(const struct membership_config_state *s, uint32_t digest, struct cluster_config *config)
{
    if (rules_are(&s->heard, digest)) {
        *config = s->heard;
        return true;
    }
    for (unsigned set = 0; set <= CLUSTER_CONFIG_RULES; set += 1u << CLUSTER_SET_WRITE_LEVEL) {
        struct cluster_config mixed = *config;

        cluster_config_copy(&mixed, &s->asked, set);
        if (rules_are(&mixed, digest)) {
            *config = mixed;
            return true;
        }
    }
    return false;
}

bool
membership_config_lacks_rules(const struct membership *c)
{
    return c->view->terms.rules != 0 && !rules_are(&c->view->config, c->view->terms.rules);
}

void
membership_config_heard(struct membership *c, const struct cluster_config *config)
{
    uint32_t wanted = ring_entry_terms(ring_entries_find(c->ops, 0)).rules;

    if (!rules_are(&c->config->heard, wanted) || rules_are(&c->config->in_force, wanted)) {
        c->config->heard = *config; /* else the next view needs the former one */
    }
    c->out.view_stale |= membership_config_lacks_rules(c) && rules_are(config, wanted);
}

bool
membership_config_message(const struct membership *c, struct cluster_config *room,
                          struct gossip_message *ret)
{
    *room = c->config->in_force;
    *ret = (struct gossip_message){ .kind = GOSSIP_CONFIG, .config = room };
    return rules_find(c->config, ring_entry_terms(ring_entries_find(c->ops, 0)).rules, room);
}

/* True if a full node has to keep copies that it may have evicted under other rules. */
static bool
rules_promise_copies(const struct cluster_config *config)
{
    const char *pools = cluster_config_pools(config).ptr;

    return config->values.of[CLUSTER_SET_WRITE_LEVEL] != WRITE_LEVEL_ONE ||
           config->write_levels[0] != '\0' || strstr(pools, " level=") != NULL ||
           strstr(pools, " reserve=") != NULL;
}

void
membership_config_on_view(struct membership *c, struct view *v, usec_t now)
{
    struct membership_config_state *s = c->config;

    if (ring_entries_find(c->ops, 0) == NULL) {
        return;
    }
    v->asked = s->changes;
    v->config = s->in_force;
    bool is_found = rules_find(s, v->terms.rules, &v->config);

    v->config.values.of[CLUSTER_SET_REPLICAS] = v->replicas;
    v->config.values.of[CLUSTER_SET_PLACEMENT] = v->placement;
    s->agreement = agreement_of(v);
    struct cluster_config target = v->config;
    unsigned shared = ~cluster_config_diff(&s->agreement.target, &s->asked.values);

    cluster_config_copy(&target, &s->asked, shared & CLUSTER_CONFIG_RULES);
    s->needs_leases =
        write_level_any_is_quorum(target.write_levels, target.pools,
                                  (enum write_level)target.values.of[CLUSTER_SET_WRITE_LEVEL]);
    if (!is_found && (s->agreement.unanimous & CLUSTER_CONFIG_RULES) != CLUSTER_CONFIG_RULES) {
        v->config = target; /* a dispute about one rule must not block the others */
    }
    if ((cluster_config_diff(&v->config.values, &s->in_force.values) & CLUSTER_CONFIG_LEVELS) &&
        rules_promise_copies(&v->config)) {
        membership_anti_entropy_on_levels(c);
    }
    if (s->agreement.state >= AGREEMENT_ADOPTING) {
        membership_wake_by(c, now + 1);
    }
    s->in_force = v->config;
}

/* -- changes ----------------------------------------------------------------------------------- */

/* Some restarts are drains. True if the members are no majority beside the nodes that have just
 * left, and have asked for other values. */
static bool
members_may_be_minority(const struct membership *c, usec_t now)
{
    const struct agreement *a = &c->config->agreement;
    struct cluster_values adopted = c->view->config.values;
    unsigned gone = 0;

    adopted.of[CLUSTER_SET_REPLICAS] = c->view->terms.next_replicas;
    adopted.of[CLUSTER_SET_PLACEMENT] = c->view->terms.next_placement;
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        gone += m.state == MEMBER_LEFT && m.info->weight > 0 && m.info->phase >= PHASE_DRAINING &&
                m.since >= c->config->asked_at && now - m.since < RESTART_TIME &&
                (cluster_config_diff(&m.info->asks, &a->target) &
                 cluster_config_diff(&adopted, &a->target)) != 0;
    }
    return gone >= a->members;
}

static bool
self_is_ready(const struct membership *c, usec_t now)
{
    const struct view_quorum *q = &c->view->quorum;

    return c->config->agreement.state >= AGREEMENT_ADOPTING && c->life->stage == STOP_NONE &&
           membership_majority_decides(c, now) && c->ring->draft == 0 && membership_is_settled(c) &&
           c->ring->applied_digest == c->digest &&
           (c->config->agreement.state == AGREEMENT_ADOPTING ||
            c->self.ready == c->view->next_ring_id) &&
           membership_anti_entropy_is_verified(c) && !members_may_be_minority(c, now) &&
           (!c->config->needs_leases || (q->is_used && (q->is_agreed || !q->has_leases)));
}

/* An announcement may be for the other step, if the members have changed their minds since. */
static bool
member_is_ready(const struct membership *c, const struct member_info *m)
{
    return membership_group_is_caught_up(c, m) &&
           (c->config->agreement.state == AGREEMENT_ADOPTING || m->ready == c->view->next_ring_id);
}

bool
membership_config_awaits(const struct membership *c, const struct member_info *m)
{
    return member_can(m, CAN_AGREEMENT) &&
           (membership_config_lacks_rules(c) ||
            (c->config->agreement.state >= AGREEMENT_ADOPTING && !member_is_ready(c, m)));
}

static bool
all_are_ready(const struct membership *c)
{
    for (const struct view_node *n = c->view->node; n < c->view->node + c->view->count; n++) {
        struct swim_member m;

        if (agreement_counts(n) &&
            (!membership_find_live(c, n->info.id, &m) || !member_is_ready(c, m.info))) {
            return false;
        }
    }
    return true;
}

/* Every node derives the identical entry. */
static void
step_request(struct membership *c, usec_t now)
{
    const struct agreement *a = &c->config->agreement;
    struct ring_entry op = *ring_entries_find(c->ops, 0);
    struct ring_terms terms = { (enum ring_placement)a->target.of[CLUSTER_SET_PLACEMENT],
                                a->target.of[CLUSTER_SET_REPLICAS], c->view->terms.rules, false };

    if (a->state == AGREEMENT_MOVING) {
        op.placement = (uint8_t)terms.next_placement;
        op.replicas = (uint8_t)terms.next_replicas;
    } else if (rules_are(&c->view->config, terms.rules) ||
               (a->unanimous & CLUSTER_CONFIG_RULES) == CLUSTER_CONFIG_RULES) {
        terms.rules = cluster_config_rules_digest(&a->target);
    }
    ring_entry_set_terms(&op, terms);
    membership_request_entry(c, op, now);
}

/* The nodes that take over from this one go by the next ring, so that has to be the current one. */
static void
move_suspend(struct membership *c, usec_t now)
{
    struct ring_entry op = *ring_entries_find(c->ops, 0);
    struct ring_terms terms = ring_entry_terms(&op);

    terms.is_suspended = true;
    ring_entry_set_terms(&op, terms);
    membership_request_entry(c, op, now);
}

void
membership_config_step(struct membership *c, usec_t now)
{
    const struct view *v = c->view;

    if (c->node != NULL && c->config->changes != atomic_load(&c->node->config.changes)) {
        asked_read(c);
        c->config->asked_at = now;
        c->self.ring_ops &= c->self.phase == PHASE_UP ? ~CLUSTER_CAUGHT_UP : ~0u;
        membership_announce(c, now);
        c->out.view_stale = true;
    }
    if (v->is_reshaping && v->ring_digest == c->digest && c->ring->draft == 0 &&
        view_node_steps_down(&v->node[v->self]) && membership_majority_decides(c, now)) {
        move_suspend(c, now);
    }
    if (c->out.view_stale || c->self.phase != PHASE_UP || ring_entries_find(c->ops, 0) == NULL) {
        return;
    }
    bool is_ready = self_is_ready(c, now);
    /* An older node knows nothing of the next ring, so the move is called off. */
    bool calls_off =
        c->config->agreement.state == AGREEMENT_OLDER &&
        (v->terms.next_placement != v->placement || v->terms.next_replicas != v->replicas) &&
        membership_majority_decides(c, now) && c->ring->draft == 0;

    if (is_ready != membership_group_is_caught_up(c, &c->self)) {
        (is_ready ? membership_announce_caught_up : membership_announce_ring)(c, now);
    }
    if (calls_off || (is_ready && all_are_ready(c))) {
        step_request(c, now);
    }
}

void
membership_config_announce_quorum(struct membership *c, usec_t now)
{
    bool is_due = c->config->agreement.state >= AGREEMENT_FEW_NODES ||
                  (c->node && c->work.seen < c->view->number); /* the settings follow the view */
    bool is_needed = write_level_uses_quorum(c->settings) || (is_due && c->config->needs_leases);

    if (is_needed != ((c->self.features & CLUSTER_QUORUM) != 0)) {
        c->self.features ^= CLUSTER_QUORUM;
        membership_announce(c, now);
        c->out.view_stale = true;
        c->out.view_next = now;
    }
}
