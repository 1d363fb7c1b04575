/*
 * membership_barrier.c - waits until the other nodes have applied the same ring as this one.
 *
 * This keeps a new primary from serving keys that the old one still serves. Those keys have no
 * primary meanwhile. So views are built at once, and a node that changes its own entry first asks
 * its neighbours: the other owners of the keys that can move.
 */
#include "membership/membership_impl.h"

/* For the profile "lan"; see membership_scale(). */
#define AGREE_EVERY (5 * USEC_PER_MSEC) /* retry interval */
#define AGREE_EACH  ((usec_t)100)       /* more for each node asked: time to handle its answer */
#define AGREE_MAX   USEC_PER_SEC        /* timeout */

void
membership_agree_begin(struct membership *c, usec_t now)
{
    c->agreed = c->takes_over = false;
    c->agree_since = now;
    c->agree_next = now;
    c->agree_count = c->neighbours.count = 0;
    c->agree_cause = c->self.id;
    c->agree_stage = MEMBERSHIP_ASK_ALL;
}

static void
neighbour_add(struct membership *c, uint16_t index)
{
    node_id id = c->view->node[index].info.id, *added;

    if (!membership_list_has(&c->neighbours, c->neighbours.count, id) &&
        (added = membership_list_add(c, &c->neighbours, sizeof *added)) != NULL) {
        *added = id;
    }
}

void
membership_agree_lead(struct membership *c, usec_t now)
{
    const struct view *v = c->view;

    membership_agree_begin(c, now);
    c->view_next = now;
    c->agree_stage = MEMBERSHIP_ASK_NEIGHBOURS;
    for (size_t i = 0; i < ring_points(v->ring); i++) {
        uint32_t at = ring_position_at(v->ring, i);
        uint16_t owner[VIEW_REPLICAS_MAX];
        unsigned first = ring_owners_at(v->ring, at, owner);
        unsigned count = first + ring_owners_at(v->next, at, owner + first);
        bool moves = first > 0 && count > first && owner[0] != owner[first];

        for (unsigned k = 0; k < count; k++) {
            moves |= owner[k] == v->self;
        }
        for (unsigned k = 0; moves && k < count; k++) {
            neighbour_add(c, owner[k]);
        }
    }
}

/* Sends a barrier request with the change that has caused it, which the member may lack. */
static void
agree_ask(struct membership *c, const struct swim_member *m)
{
    const struct ring_entry *cause = ring_entries_find(c->ops, c->agree_cause);
    struct gossip_message message[1 + MEMBERSHIP_VOTE_MAX] = {
        { .kind = GOSSIP_AGREE, .seq = ++c->agree_seq, .ring_digest = c->digest },
    };
    struct swim_send s = { .addr = m->info->addr, .message = message, .count = 1 };
    struct vote_message news;

    if (membership_is_voted(c)) {
        s.count += membership_votes_news(c, &news, message + 1);
    } else if (cause) {
        message[s.count++] = (struct gossip_message){ .kind = GOSSIP_RING, .op = *cause };
    }
    membership_packet_send(c, &s);
}

static bool
agree_has(const struct membership *c, node_id id)
{
    return membership_list_has(&c->agreed_by, c->agree_count, id);
}

/* True if the member can have served a key. */
static bool
agree_needs(const struct membership *c, const struct swim_member *m)
{
    /* After an outage, a node that still seems to be starting may have begun to serve as well. */
    return m->state < MEMBER_DEAD &&
           (m->info->phase != PHASE_JOINING || (c->former_told && c->was_away)) &&
           m->info->phase != PHASE_LEFT;
}

/* Finds the next member that has not confirmed.  *cursor starts at 0. */
static bool
agree_next_open(const struct membership *c, size_t *cursor, struct swim_member *ret)
{
    const struct view *v = c->view;
    bool former_only = c->takes_over && c->self.phase == PHASE_UP &&
                       c->view_ring_digest == c->digest && v->waits;

    while (former_only ? *cursor < v->count : swim_member_at(c->swim, *cursor + 1, ret)) {
        size_t i = (*cursor)++;

        if ((!former_only ||
             (v->node[i].hands_over && swim_member_find(c->swim, v->node[i].info.id, ret))) &&
            agree_needs(c, ret) && !agree_has(c, ret->info->id)) {
            return true;
        }
    }
    return false;
}

void
membership_agree_heard(struct membership *c, node_id from, uint64_t digest)
{
    node_id *id;

    if (c->agreed || digest != c->digest || agree_has(c, from)) {
        return;
    }
    c->agreed_by.count = c->agree_count;
    id = membership_list_add(c, &c->agreed_by, sizeof *id);
    if (id) {
        *id = from;
        c->agree_count++;
    }
}

void
membership_agree_asked(struct membership *c, const struct gossip_message *m,
                       const struct cluster_addr *from)
{
    if (m->ring_digest != c->question.ring_digest) {
        c->asker_count = 0;
    } else if (c->questioner.port != 0 && !membership_addr_is(&c->questioner, from) &&
               c->asker_count < MEMBERSHIP_ASKERS_MAX) {
        c->asker[c->asker_count++] = c->questioner;
    }
    c->question = *m;
    c->questioner = *from;
}

void
membership_agree_answer(struct membership *c)
{
    struct gossip_message answer = { .kind = GOSSIP_AGREED, .seq = c->question.seq,
                                     .ring_digest = c->digest };

    if (c->questioner.port == 0) {
        return;
    }
    if (c->question.ring_digest != c->digest) {
        if (c->sync.count == 0) {
            membership_call(c, &c->questioner); /* the rings differ; the sender will retry */
        }
    } else if (c->applied_digest != c->digest) {
        return;
    } else {
        for (unsigned i = 0; i <= c->asker_count; i++) {
            struct swim_send s = { .addr = i < c->asker_count ? c->asker[i] : c->questioner,
                                   .message = &answer, .count = 1 };

            membership_packet_send(c, &s);
        }
    }
    c->questioner.port = 0;
    c->asker_count = 0;
}

/* A syncing node can wait longer, since other nodes serve its keys. */
static usec_t
agree_max(const struct membership *c)
{
    return c->self.phase == PHASE_SYNCING ? 10 * AGREE_MAX : AGREE_MAX;
}

/* True if all former primaries have confirmed. The barrier does not wait for dead ones. */
static bool
handover_is_confirmed(const struct membership *c)
{
    const struct view *v = c->view;

    for (uint16_t i = 0; i < v->count; i++) {
        if (v->node[i].hands_over && !agree_has(c, v->node[i].info.id)) {
            return false;
        }
    }
    return v->before != NULL;
}

/* Lets the workers serve.  Copying a view is much faster than building one. */
static void
agree_end(struct membership *c, bool all, usec_t now)
{
    bool is_current = all && c->takes_over && !c->view_stale;
    struct view *v = is_current ? view_copy(c->view, c->view->number + 1) : NULL;

    c->agreed = true;
    c->view_next = now;
    if (v && handover_is_confirmed(c)) {
        membership_quorum_on_handover(c, v);
    }
    if (v) {
        membership_view_take(c, v);
    } else {
        c->view_stale = true;
    }
}

void
membership_barrier_step(struct membership *c, usec_t now)
{
    bool is_late = now - c->agree_since > membership_scale(c, agree_max(c));
    bool all = true, rival = false;
    struct swim_member m;

    if (c->questioner.port != 0 && c->question.ring_digest == c->digest &&
        c->view_ring_digest != c->digest) {
        c->view_next = now;
    }
    if (c->agreed) {
        return;
    }
    if (c->agree_digest != c->digest) {
        c->agree_digest = c->digest;
        c->agree_count = 0;
    }
    for (size_t at = 0; (all || is_late) && agree_next_open(c, &at, &m);) {
        all = false;
        rival |= cluster_entry_is_serving(ring_entries_find(c->ops, m.info->id));
    }
    if (all || is_late) {
        agree_end(c, all, now);
        metric_add(c->metrics, M_CLUSTER_DISAGREED, !all);
        if (rival && c->self.phase == PHASE_UP) {
            /* two nodes may serve a key for a while */
            membership_anti_entropy_request(c, true, now);
        }
    }
}

/* Asks the neighbours that have not confirmed, or only counts them. */
static unsigned
neighbours_ask(struct membership *c, bool send)
{
    unsigned open = 0;
    struct swim_member m;

    for (size_t i = 0; i < c->neighbours.count; i++) {
        node_id id = ((const node_id *)c->neighbours.items)[i];

        if (id != c->self.id && !agree_has(c, id) && swim_member_find(c->swim, id, &m) &&
            m.state < MEMBER_DEAD) {
            open++;
            if (send) {
                agree_ask(c, &m);
            }
        }
    }
    return open;
}

void
membership_barrier_ask(struct membership *c, usec_t now)
{
    usec_t asked = 0;
    struct swim_member m;

    if (c->agreed) {
        return;
    }
    if (c->agree_stage == MEMBERSHIP_ASK_NEIGHBOURS) {
        c->agree_stage = MEMBERSHIP_ASK_LATER;
        c->agree_next = now + AGREE_EVERY + AGREE_EACH * neighbours_ask(c, true);
    }
    if (now >= c->agree_next ||
        (c->agree_stage == MEMBERSHIP_ASK_LATER && neighbours_ask(c, false) == 0)) {
        for (size_t at = 0; agree_next_open(c, &at, &m); asked++) {
            agree_ask(c, &m);
        }
        c->agree_stage = MEMBERSHIP_ASK_ALL;
        c->agree_next = now + AGREE_EVERY + AGREE_EACH * asked;
    }
    membership_wake_by(c, c->agree_next);
}
