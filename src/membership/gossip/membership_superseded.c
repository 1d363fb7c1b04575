#include "membership/gossip/membership_superseded.h"

#define SIZE_UNKNOWN UINT32_MAX
#define SIZE_NEVER   (UINT32_MAX - 1) /* of a witness: more nodes do not make up for it */
#define SIZE_LASTS   (600 * USEC_PER_SEC)

struct death {
    node_id id;
    uint64_t incarnation;
    uint32_t former_size;
    bool is_current; /* only within deaths_update() */
};

/* Returns the last known death of a member, or NULL. */
static struct death *
death_find(const struct membership *c, node_id id)
{
    return array_find(&c->superseded->deaths, id, sizeof(struct death));
}

/* Stores a death in place of the member's earlier one. If out of memory, the next view retries. */
static void
death_put(struct membership *c, struct death news)
{
    struct death *d = membership_added(c, array_get(&c->superseded->deaths, news.id, sizeof *d));

    if (d) {
        *d = news;
    }
}

/* -- push/pull --------------------------------------------------------------------------------- */

bool
membership_superseded_message(const struct membership *c, const struct swim_member *m,
                              struct gossip_message *ret)
{
    const struct death *death = m->state == MEMBER_DEAD ? death_find(c, m->info->id) : NULL;

    if (!death || death->incarnation != m->incarnation) {
        return false;
    }
    *ret = (struct gossip_message){ .kind = GOSSIP_FORMER_SIZE,
                                    .id = death->id,
                                    .incarnation = death->incarnation,
                                    .seq = death->former_size };
    return true;
}

void
membership_superseded_heard(struct membership *c, const struct gossip_message *m)
{
    struct death news = { .id = m->id, .incarnation = m->incarnation, .former_size = m->seq };
    const struct death *known = death_find(c, m->id);

    if (!known                                   ? c->superseded->deaths.count < CLUSTER_MEMBERS_MAX
        : known->incarnation == news.incarnation ? news.former_size < known->former_size
                                                 : news.incarnation > known->incarnation) {
        death_put(c, news);
        c->out.view_stale = true;
    }
}

/* -- views ------------------------------------------------------------------------------------- */

/* The members with a weight above 0. */
struct census {
    uint32_t running; /* in the ring */
    uint32_t away;    /* in the ring, but stopped or unknown to gossip */
    uint32_t joining;
    uint32_t missing; /* dead, and not superseded */
};

static struct census
census_take(const struct membership *c, const struct view *v)
{
    struct census sum = { 0 };

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        const struct death *death = death_find(c, n->info.id);

        if (n->info.weight == 0) {
            continue;
        }
        if (n->state < MEMBER_DEAD) {
            *(n->in_ring ? &sum.running : &sum.joining) += 1;
        } else if (death) {
            sum.missing += death->former_size != 0;
        } else {
            sum.away += n->in_ring;
        }
    }
    return sum;
}

/* Adds the new deaths, and drops those of members that have returned or are forgotten. */
static void
deaths_update(struct membership *c)
{
    struct death *death;
    size_t kept = 0;

    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (m.state != MEMBER_DEAD) {
            continue;
        }
        death = death_find(c, m.info->id);
        if (death && death->incarnation == m.incarnation) {
            death->is_current = true;
        } else {
            uint32_t keyless = cluster_member_is_witness(m.info) ? SIZE_NEVER : 0;

            death_put(c, (struct death){ .id = m.info->id,
                                         .incarnation = m.incarnation,
                                         .former_size = m.info->weight > 0 ? SIZE_UNKNOWN : keyless,
                                         .is_current = true });
        }
    }
    death = c->superseded->deaths.items;
    for (size_t i = 0; i < c->superseded->deaths.count; i++) {
        if (death[i].is_current) {
            death[kept] = death[i];
            death[kept++].is_current = false;
        }
    }
    c->superseded->deaths.count = kept;
}

/* Gives the new deaths their former size. most: for a member that the last view had not alive. */
static void
deaths_measure(struct membership *c, uint32_t most)
{
    struct death *death = c->superseded->deaths.items;

    for (size_t i = 0; i < c->superseded->deaths.count; i++) {
        uint16_t at = view_find(c->view, death[i].id);
        /* One that only the ring has named is part of the size too. */
        bool was_counted = at != VIEW_NO_NODE && (c->view->node[at].state < MEMBER_DEAD ||
                                                  c->view->node[at].info.nonce == 0);

        if (death[i].former_size == SIZE_UNKNOWN) {
            death[i].former_size = was_counted ? c->superseded->size : most;
        }
    }
}

/* Supersedes one member with a former size below this size. Returns false if there is none. All
 * nodes choose the same one. */
static bool
death_supersede(struct membership *c, uint32_t size)
{
    struct death *death = c->superseded->deaths.items, *chosen = NULL;

    for (size_t i = 0; i < c->superseded->deaths.count; i++) {
        if (death[i].former_size != 0 && death[i].former_size < size) {
            chosen = &death[i];
            size = chosen->former_size;
        }
    }
    if (chosen) {
        chosen->former_size = 0;
    }
    return chosen != NULL;
}

static void
size_set(struct membership_superseded *s, uint32_t size, usec_t now)
{
    s->size = s->grown = size;
    s->since = now;
}

/* The size rises only when more nodes run. It falls when nodes leave the ring or are forgotten. So
 * a restart leaves it as it is, and so does a new node in place of a stopped one. */
static void
size_follow(struct membership *c, const struct view *v, usec_t now)
{
    struct membership_superseded *s = c->superseded;
    struct census n = census_take(c, v);
    uint32_t most = n.running + n.missing + n.away;

    if (s->grown > s->size && now - s->grown_at >= SIZE_LASTS) {
        size_set(s, s->grown, s->grown_at);
    }
    if (s->size == 0) {
        size_set(s, most, now);
    } else if (s->size > most + n.joining) {
        size_set(s, most + n.joining, now);
    }
    deaths_measure(c, most);
    while (n.missing > 0 && death_supersede(c, n.running + n.missing)) {
        n.missing--;
    }
    s->grown_at = s->grown > s->size ? s->grown_at : now;
    s->grown = n.running + n.missing;
    if (s->grown > s->size && now - s->since < SIZE_LASTS) {
        size_set(s, s->grown, now);
    }
}

void
membership_superseded_on_view(struct membership *c, struct view *v, usec_t now)
{
    deaths_update(c);
    if (c->self.phase != PHASE_JOINING) { /* else it may not have the cluster's ring yet */
        size_follow(c, v, now);
    }
    for (struct view_node *n = v->node; n < v->node + v->count; n++) {
        const struct death *death = view_node_is_replaced(n) ? death_find(c, n->info.id) : NULL;

        n->is_superseded = death && death->former_size == 0;
    }
}
