#include "gateway/gateway_view.h"
#include "cluster/agreement.h"

struct view *
gateway_view_first(const struct member_info *self, usec_t now)
{
    struct view_node alone = { .info = *self, .since = now };
    struct ring_entries *none = ring_entries_new();
    struct view *v = none ? view_new(1, self->id, &alone, 1, none) : NULL;

    ring_entries_free(none);
    if (v) {
        v->is_gateway = true;
        v->minority = true;
    }
    return v;
}

struct view *
gateway_view_new(const struct view *before, const struct member_info *self,
                 const struct gateway_state *s)
{
    struct view *v;

    s->node[s->count] = (struct view_node){ .info = *self };
    s->node[s->count].info.phase = PHASE_UP;
    v = view_next(before, before->number + 1, self->id, s->node, s->count + 1, s->entries);
    if (!v) {
        return NULL;
    }
    view_forget_past(v); /* it has no records to check */
    v->is_gateway = true;
    v->state_digest = s->digest;
    v->minority = gateway_state_is_minority(s);
    v->quorum.ring = s->ring;
    v->config = cluster_config_rules_digest(&s->config.values) == v->terms.rules ? s->config
                                                                                 : before->config;
    if (cluster_config_is_known(&v->config.values)) {
        v->config.values.of[CLUSTER_SET_REPLICAS] = v->replicas;
        v->config.values.of[CLUSTER_SET_PLACEMENT] = v->placement;
    }
    const struct rights_news *known[] = { &s->rights, &before->rights, NULL };

    v->rights = agreement_find_asked(v, known);
    v->rights.names = s->rights.names != NULL ? s->rights.names : before->rights.names;
    return v;
}

void
gateway_view_count(const struct view *v, struct metrics *m)
{
    int64_t live = 0, in_ring = 0, other_keys = 0;

    for (uint16_t i = 0; i < v->count; i++) {
        const struct view_node *n = &v->node[i];

        live += i != v->self && n->state < MEMBER_DEAD;
        in_ring += n->in_ring || n->in_next;
        other_keys += n->info.keys != v->node[v->self].info.keys &&
                      (n->state < MEMBER_DEAD || n->in_ring || n->in_next);
    }
    metric_set(m, M_CLUSTER_VIEW, (int64_t)v->number);
    metric_set(m, M_CLUSTER_MEMBERS, live);
    metric_set(m, M_CLUSTER_DEAD, view_dead_count(v));
    metric_set(m, M_CLUSTER_RING_NODES, in_ring);
    metric_set(m, M_CLUSTER_KEYS_BEHIND, other_keys);
    metric_set(m, M_CLUSTER_MINORITY, v->minority);
    metric_set(m, M_CLUSTER_EPOCH, (int64_t)v->quorum.ring.epoch);
    metric_set(m, M_CLUSTER_GENERATION, (int64_t)v->quorum.ring.generation);
    metric_set(m, M_CLUSTER_VOTERS, v->quorum.ring.voter_count);
}
