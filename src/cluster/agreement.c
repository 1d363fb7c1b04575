#include "cluster/agreement.h"
#include "base/hash.h"

/* What the members of a view say. */
struct poll {
    const struct cluster_values *first; /* NULL: no member counts */
    unsigned unanimous;
    unsigned count, ready;
    uint16_t older, unready, objector;
    bool uses_quorum, has_witness;
    uint64_t digest;
};

static void
poll_add(struct poll *p, const struct view_node *n, uint16_t index)
{
    /* A node that only the ring names has no nonce, and no features. */
    if (n->info.nonce != 0 && !member_can(&n->info, CAN_AGREEMENT)) {
        p->older = index;
    }
    p->has_witness |= cluster_member_is_witness(&n->info);
    if (view_node_is_idle(n)) {
        return;
    }
    if (n->state != MEMBER_ALIVE || n->info.phase != PHASE_UP || !n->serving ||
        n->place != RING_UP || view_node_steps_down(n)) {
        p->unready = index;
    }
    if (!agreement_counts(n)) {
        return;
    }
    uint64_t part[] = { n->info.id, hash_bytes(&n->info.asks, sizeof n->info.asks),
                        n->info.unsaved };

    p->first = p->first != NULL ? p->first : &n->info.asks;
    p->unanimous &=
        cluster_config_is_known(&n->info.asks) ? ~cluster_config_diff(p->first, &n->info.asks) : 0;
    p->uses_quorum |= (n->info.features & CLUSTER_QUORUM) != 0;
    p->digest += hash_bytes(part, sizeof part);
    p->count++;
}

static bool
absent_counts(const struct view_node *n)
{
    return view_node_is_replaced(n) && !n->is_superseded && n->info.weight > 0 &&
           cluster_config_is_known(&n->info.asks);
}

bool
agreement_heeds(const struct view_node *n)
{
    return agreement_counts(n) || absent_counts(n);
}

/* Counts the last request of a dead member that has lost its place. */
static void
poll_add_absent(struct poll *p, const struct view *v, uint16_t index)
{
    const struct view_node *n = &v->node[index];

    if (absent_counts(n)) {
        unsigned objects = p->unanimous & cluster_config_diff(p->first, &n->info.asks);

        p->objector =
            objects & cluster_config_diff(p->first, &v->config.values) ? index : p->objector;
        p->unanimous &= ~objects;
    }
}

static struct poll
poll_of(const struct view *v)
{
    struct poll p = { .unanimous = CLUSTER_CONFIG_ALL,
                      .older = VIEW_NO_NODE,
                      .unready = VIEW_NO_NODE,
                      .objector = VIEW_NO_NODE };

    for (uint16_t i = 0; i < v->count; i++) {
        const struct view_node *n = &v->node[i];

        if (view_is_member(v, i) && (n->state < MEMBER_DEAD || n->in_ring || n->in_next)) {
            poll_add(&p, n, i);
            p.ready += v->is_reshaping && agreement_counts(n) && n->info.ready == v->next_ring_id;
        }
    }
    for (uint16_t i = 0; p.first != NULL && i < v->count; i++) {
        poll_add_absent(&p, v, i);
    }
    return p;
}

/* The ring of an older release has no rules. It gets them once the members agree on all. */
static bool
terms_are_due(const struct view *v, const struct agreement *a)
{
    bool has_rules = cluster_config_rules_digest(&v->config.values) == v->terms.rules ||
                     (a->unanimous & CLUSTER_CONFIG_RULES) == CLUSTER_CONFIG_RULES;

    return v->terms.is_suspended || a->target.of[CLUSTER_SET_REPLICAS] != v->terms.next_replicas ||
           a->target.of[CLUSTER_SET_PLACEMENT] != v->terms.next_placement ||
           (has_rules && cluster_config_rules_digest(&a->target) != v->terms.rules);
}

struct agreement
agreement_of(const struct view *v)
{
    struct poll p = poll_of(v);
    struct agreement a = { .cause = p.older != VIEW_NO_NODE ? p.older : p.objector,
                           .has_witness = p.has_witness,
                           .members = p.count,
                           .ready = p.ready,
                           .uses_quorum = p.uses_quorum,
                           .target = v->config.values };
    uint32_t *replicas = &a.target.of[CLUSTER_SET_REPLICAS];

    if (p.older != VIEW_NO_NODE || p.first == NULL) {
        a.state = p.older != VIEW_NO_NODE ? AGREEMENT_OLDER : AGREEMENT_STABLE;
        return a;
    }
    a.digest = p.digest + 4 * (uint64_t)p.ready;
    a.unanimous = p.unanimous;
    *replicas = v->terms.next_replicas;
    a.target.of[CLUSTER_SET_PLACEMENT] = v->terms.next_placement;
    for (unsigned i = 0; i < CLUSTER_SETTINGS; i++) {
        a.target.of[i] = p.unanimous >> i & 1 ? p.first->of[i] : a.target.of[i];
    }
    if (p.uses_quorum && *replicas > v->replicas && !agreement_can_hold(&a, *replicas)) {
        *replicas = v->replicas;
        a.state = AGREEMENT_FEW_NODES;
    }
    if (terms_are_due(v, &a)) {
        a.state = AGREEMENT_ADOPTING;
    } else if (*replicas != v->replicas || v->terms.next_placement != v->placement) {
        a.state = AGREEMENT_MOVING;
    }
    if (a.state >= AGREEMENT_ADOPTING && p.unready != VIEW_NO_NODE) {
        a.state = AGREEMENT_WAITING;
        a.cause = p.unready;
    }
    return a;
}

static const struct rights_news_text *
text_find(const struct rights_news *r, uint32_t digest)
{
    for (unsigned i = 0; i < r->count; i++) {
        if (r->asked[i].digest == digest) {
            return &r->asked[i];
        }
    }
    return NULL;
}

static void
text_add(struct rights_news *r, uint32_t digest, const struct rights_news *const known[])
{
    for (unsigned i = 0; known[i] != NULL && r->count < RIGHTS_NEWS_ASKED; i++) {
        const struct rights_news_text *text = text_find(known[i], digest);

        if (text != NULL && text_find(r, digest) == NULL) {
            r->asked[r->count++] = *text;
        }
    }
}

struct rights_news
agreement_find_asked(const struct view *v, const struct rights_news *const known[])
{
    struct rights_news r = { .names = NULL };

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        uint32_t pools = n->info.asks.of[CLUSTER_SET_POOLS];

        if (n->state < MEMBER_DEAD && n->info.weight > 0) {
            text_add(&r, n->info.operators, known);
        }
        if (pools != v->config.values.of[CLUSTER_SET_POOLS] && agreement_heeds(n)) {
            text_add(&r, pools, known);
        }
    }
    return r;
}
