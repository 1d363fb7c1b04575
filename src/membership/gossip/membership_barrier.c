#include "membership/gossip/membership_barrier.h"
#include "base/hash.h"
#include "membership/gossip/membership_send.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_rings.h"
#include "membership/knowledge/membership_start.h"

/* For the profile "lan"; see membership_scale(). */
#define ASK_EVERY (5 * USEC_PER_MSEC) /* retry interval */
#define ASK_EACH  ((usec_t)100)       /* more for each node asked: time to handle its answer */
#define ASK_DOUBLINGS 5u              /* of ASK_EACH: late answers mean that the nodes are busy */
#define QUIET_EACH (5 * USEC_PER_MSEC) /* without a ring change, for each other joining node */
#define WAIT_MAX  USEC_PER_SEC        /* timeout */

/* Most silent members are only busy. These limits keep the added datagrams below a third. */
#define RELAY_EVERY 6u /* rounds of requests */
#define RELAY_MAX   4u /* members in such a round */

#define LARGE_VIEW 500u /* nodes */

void
membership_barrier_begin(struct membership *c, node_id cause, bool takes_over, usec_t now)
{
    struct membership_barrier *b = c->barrier;

    b->state = takes_over ? BARRIER_TAKES_OVER : BARRIER_SUSPENDS;
    b->ask = BARRIER_ASK_ALL;
    b->cause = cause;
    b->since = b->ask_at = now;
    b->tries = 0;
    b->confirmed.count = b->neighbours.count = 0;
}

void
membership_barrier_on_change(struct membership *c)
{
    c->barrier->state = membership_barrier_is_open(c) ? BARRIER_SUSPENDS : BARRIER_PASSED;
}

void
membership_barrier_lead(struct membership *c, bool takes_over, usec_t now)
{
    const struct view *v = c->view;

    membership_barrier_begin(c, c->self.id, takes_over, now);
    /* Building a large view takes milliseconds. A stopping node builds its own in the next call, so
     * that it still serves its keys while their next primaries build theirs. */
    c->out.view_next = now + (c->self.phase == PHASE_DRAINING && v->count > LARGE_VIEW);
    if (membership_others_joining(c) > 0) {
        return; /* no key moves yet */
    }
    c->barrier->ask = BARRIER_ASK_NEIGHBOURS;
    for (size_t i = 0; i < ring_points(v->ring); i++) {
        uint32_t at = ring_position_at(v->ring, i);
        uint16_t owner[VIEW_REPLICAS_MAX];
        unsigned first = ring_owners_at(v->ring, at, owner);
        unsigned count = first + ring_owners_at(view_next_alike(v), at, owner + first);
        bool moves = first > 0 && count > first && owner[0] != owner[first];

        for (unsigned k = 0; k < count; k++) {
            moves |= owner[k] == v->self;
        }
        for (unsigned k = 0; moves && k < count; k++) {
            (void)membership_list_put(c, &c->barrier->neighbours, v->node[owner[k]].info.id);
        }
    }
}

/* Sends the change that has caused the barrier, which the member may lack. asks: with a request. */
static void
request_send(struct membership *c, const struct swim_member *m, bool asks)
{
    const struct ring_entry *cause = ring_entries_find(c->ops, c->barrier->cause);
    struct gossip_message message[1 + MEMBERSHIP_VOTE_MAX] = {
        { .kind = GOSSIP_AGREE, .seq = ++c->barrier->seq, .ring_digest = c->digest },
    };
    struct vote_message news;
    size_t count = 1;

    if (membership_is_voted(c)) {
        news = consensus_news(c->consensus);
        count += membership_rings_messages(&news, message + 1);
    } else if (cause) {
        message[count++] = (struct gossip_message){ .kind = GOSSIP_RING, .op = *cause };
    }
    asks |= count == 1;
    membership_send(c, &m->info->addr, message + !asks, count - !asks);
}

static bool
has_confirmed(const struct membership *c, node_id id)
{
    return membership_list_has(&c->barrier->confirmed, id);
}

/* True if this node and the member both copy their first keys. No key moves between them. */
static bool
joins_beside(const struct membership *c, const struct member_info *m)
{
    const struct ring_entry *own = membership_self_entry(c), *other = membership_entry(c, m->id);

    return c->self.phase == PHASE_SYNCING && own && own->state == RING_JOINING &&
           m->phase <= PHASE_SYNCING && other && other->state == RING_JOINING &&
           other->run == m->nonce;
}

/* True if the member can have served a key. */
static bool
must_confirm(const struct membership *c, bool was_away, const struct swim_member *m)
{
    const struct ring_entry *op = membership_entry(c, m->info->id);
    /* Gossip may lag behind the ring. After an outage, it may serve by its saved entry as well. */
    bool has_entered = m->info->phase != PHASE_JOINING || (op && op->run == m->info->nonce) ||
                       (c->start->told_at != 0 && was_away);

    return m->state < MEMBER_DEAD && has_entered &&
           m->info->phase != PHASE_LEFT && !joins_beside(c, m->info);
}

/* True if only the former primaries of this node's new keys have to confirm. */
static bool
waits_for_former_only(const struct membership *c)
{
    return c->barrier->state == BARRIER_TAKES_OVER && c->self.phase == PHASE_UP &&
           c->ring->view_digest == c->digest && c->view->waits;
}

/* Finds the next member that has not confirmed.  *cursor starts at 0. */
static bool
unconfirmed_next(const struct membership *c, bool was_away, size_t *cursor, struct swim_member *ret)
{
    const struct view *v = c->view;
    bool former_only = waits_for_former_only(c);

    while (former_only ? *cursor < v->count : swim_member_at(c->swim, *cursor + 1, ret)) {
        size_t i = (*cursor)++;

        if ((!former_only ||
             (v->node[i].hands_over && swim_member_find(c->swim, v->node[i].info.id, ret))) &&
            must_confirm(c, was_away, ret) && !has_confirmed(c, ret->info->id)) {
            return true;
        }
    }
    return false;
}

void
membership_barrier_heard(struct membership *c, node_id from, uint64_t digest)
{
    if (membership_barrier_is_open(c) && digest == c->digest) {
        (void)membership_list_put(c, &c->barrier->confirmed, from);
    }
}

void
membership_barrier_asked(struct membership *c, const struct gossip_message *m,
                         const struct addr *from)
{
    struct membership_barrier *b = c->barrier;

    if (m->ring_digest != b->question.ring_digest) {
        b->asker_count = 0;
    } else if (b->questioner.port != 0 && !membership_addr_is(&b->questioner, from) &&
               b->asker_count < MEMBERSHIP_ASKERS_MAX) {
        b->asker[b->asker_count++] = b->questioner;
    }
    b->question = *m;
    b->questioner = *from;
}

/* Finds another live member that knows GOSSIP_RELAYED. */
static bool
relay_find(const struct membership *c, node_id id, struct swim_member *ret)
{
    return id != c->self.id && membership_find_live(c, id, ret) &&
           member_can(ret->info, CAN_RELAYS) && member_can(&c->self, CAN_RELAYS);
}

static void
relayed_send(struct membership *c, const struct swim_member *via, node_id to, enum gossip_kind kind)
{
    struct gossip_message m = { .kind = GOSSIP_RELAYED, .seq = kind, .from = c->self.id, .id = to,
                                .ring_digest = c->digest };

    membership_send(c, &via->info->addr, &m, 1);
}

/* Asks a member through a third node, which varies from call to call. */
static void
request_relay(struct membership *c, node_id to)
{
    const struct view *v = c->view;
    uint64_t first = hash_bytes(&c->barrier->seq, sizeof c->barrier->seq) >> 1;
    struct swim_member via;

    for (uint16_t i = 0; i < v->count; i++) {
        node_id id = v->node[(first + i) % v->count].info.id;

        if (id != to && relay_find(c, id, &via) && via.state == MEMBER_ALIVE) {
            relayed_send(c, &via, to, GOSSIP_AGREE);
            return;
        }
    }
}

void
membership_barrier_relayed(struct membership *c, node_id sender, const struct gossip_message *m)
{
    struct swim_member near, far;

    if (!relay_find(c, sender, &near) ||
        !relay_find(c, m->id == c->self.id ? m->from : m->id, &far)) {
        return;
    }
    if (m->id != c->self.id) {
        /* A member that lacks the ring fetches it from this node, which therefore needs it. */
        if (m->from == sender && (m->seq == GOSSIP_AGREED || m->ring_digest == c->digest)) {
            membership_send(c, &far.info->addr, m, 1);
        }
    } else if (m->seq == GOSSIP_AGREED) {
        membership_barrier_heard(c, m->from, m->ring_digest);
    } else if (m->ring_digest == c->digest && c->ring->applied_digest == c->digest) {
        relayed_send(c, &near, m->from, GOSSIP_AGREED);
    } else {
        membership_barrier_asked(c, m, &near.info->addr); /* to be ready for the next request */
    }
}

void
membership_barrier_on_vote(struct membership *c, const struct vote_ring *theirs)
{
    struct membership_barrier *b = c->barrier;

    if (b->question.ring_digest == theirs->digest && theirs->digest != c->digest &&
        c->ring->draft == 0) {
        b->questioner.port = 0;
        b->asker_count = 0;
    }
}

void
membership_barrier_answer(struct membership *c)
{
    struct membership_barrier *b = c->barrier;
    struct gossip_message answer = { .kind = GOSSIP_AGREED, .seq = b->question.seq,
                                     .ring_digest = c->digest };

    if (b->questioner.port == 0) {
        return;
    }
    if (b->question.ring_digest != c->digest) {
        if (c->out.sync.count == 0 && c->swim_now >= b->call_next) {
            membership_call(c, &b->questioner); /* the rings differ; the sender will retry */
            b->call_next = c->swim_now + membership_exchange_pause(c);
        }
    } else if (c->ring->applied_digest != c->digest) {
        return;
    } else {
        for (unsigned i = 0; i <= b->asker_count; i++) {
            membership_send(c, i < b->asker_count ? &b->asker[i] : &b->questioner, &answer, 1);
        }
    }
    b->questioner.port = 0;
    b->asker_count = 0;
}

/* A syncing node can wait longer, since other nodes serve its keys. A primary may hold writes for
 * it on a link that hangs, and acts on that only after peer_timeout. */
static usec_t
barrier_timeout(const struct membership *c)
{
    usec_t link = SETTINGS_LIVE(c->settings->cluster.peer_timeout);

    return c->self.phase == PHASE_SYNCING ? membership_scale(c, 10 * WAIT_MAX) + link
                                          : membership_scale(c, WAIT_MAX);
}

/* True if all former primaries have confirmed. The barrier does not wait for dead ones. */
static bool
handover_is_confirmed(const struct membership *c)
{
    const struct view *v = c->view;

    for (uint16_t i = 0; i < v->count; i++) {
        if (v->node[i].hands_over && !has_confirmed(c, v->node[i].info.id)) {
            return false;
        }
    }
    return v->before != NULL;
}

bool
membership_barrier_step(struct membership *c, bool was_away, usec_t now,
                        struct membership_barrier_end *ret)
{
    bool is_late = now - c->barrier->since > barrier_timeout(c);
    bool all = true, rival = false;
    struct swim_member m;

    if (c->barrier->questioner.port != 0 && c->barrier->question.ring_digest == c->digest &&
        c->ring->view_digest != c->digest) {
        c->out.view_next = now;
    }
    if (!membership_barrier_is_open(c)) {
        return false;
    }
    if (c->barrier->digest != c->digest) {
        c->barrier->digest = c->digest;
        c->barrier->confirmed.count = c->barrier->tries = 0;
    }
    for (size_t at = 0; (all || is_late) && unconfirmed_next(c, was_away, &at, &m);) {
        all = false;
        rival |= cluster_entry_is_serving(ring_entries_find(c->ops, m.info->id));
    }
    if (!all && !is_late) {
        return false;
    }
    *ret = (struct membership_barrier_end){
        .keeps_view =
            all && c->barrier->state == BARRIER_TAKES_OVER && c->ring->view_digest == c->digest,
        .is_handed_over = handover_is_confirmed(c),
        .has_rival = rival,
    };
    c->barrier->state = BARRIER_PASSED;
    metric_add(c->metrics, M_CLUSTER_DISAGREED, !all);
    return true;
}

/* Tells the neighbours of the change, and keeps those that it has asked to confirm. Other answers
 * would only queue up before theirs. */
static void
neighbours_ask(struct membership *c)
{
    struct array *neighbours = &c->barrier->neighbours;
    node_id *id = neighbours->items;
    size_t count = neighbours->count;
    struct swim_member m;

    neighbours->count = 0;
    for (size_t i = 0; i < count; i++) {
        uint16_t at = view_find(c->view, id[i]);
        bool asks =
            !waits_for_former_only(c) || (at != VIEW_NO_NODE && c->view->node[at].hands_over);

        if (id[i] != c->self.id && membership_find_live(c, id[i], &m)) {
            request_send(c, &m, asks);
            id[neighbours->count] = id[i];
            neighbours->count += asks;
        }
    }
}

/* Drops neighbours that have confirmed or died. Returns true if none is left. */
static bool
neighbours_have_confirmed(struct membership *c)
{
    struct array *neighbours = &c->barrier->neighbours;
    struct swim_member m;

    for (const node_id *id = neighbours->items; neighbours->count > 0; neighbours->count--) {
        node_id last = id[neighbours->count - 1];

        if (!has_confirmed(c, last) && membership_find_live(c, last, &m)) {
            return false;
        }
    }
    return true;
}

/* True while other nodes that join with this one probably have changes to come. Each change voids
 * all answers, so every such node would ask all nodes in every epoch. */
static bool
ring_is_busy(struct membership *c, usec_t now)
{
    usec_t quiet = c->self.phase == PHASE_SYNCING ? QUIET_EACH * membership_others_joining(c) : 0;

    return quiet > 0 && !membership_is_due(c, c->ring->changed_at + quiet, now);
}

/* Sends one round of requests. */
static void
unconfirmed_ask(struct membership *c, bool was_away, usec_t now)
{
    struct membership_barrier *b = c->barrier;
    unsigned doublings = b->tries < ASK_DOUBLINGS ? b->tries : ASK_DOUBLINGS;
    unsigned relays = ++b->tries % RELAY_EVERY == 0 ? RELAY_MAX : 0;
    usec_t asked = 0;
    struct swim_member m;

    for (size_t at = 0; unconfirmed_next(c, was_away, &at, &m); asked++) {
        request_send(c, &m, true);
        if (relays > 0 && member_can(m.info, CAN_RELAYS)) {
            request_relay(c, m.info->id);
            relays--;
        }
    }
    b->ask = BARRIER_ASK_ALL;
    b->ask_at = now + ASK_EVERY + (ASK_EACH << doublings) * asked;
}

void
membership_barrier_ask(struct membership *c, bool was_away, usec_t now)
{
    if (!membership_barrier_is_open(c)) {
        return;
    }
    if (ring_is_busy(c, now)) {
        c->barrier->since = now; /* the timeout is for the answers */
        return;
    }
    if (c->barrier->ask == BARRIER_ASK_NEIGHBOURS) {
        c->barrier->ask = BARRIER_ASK_LATER;
        neighbours_ask(c);
        c->barrier->ask_at = now + ASK_EVERY + ASK_EACH * (usec_t)c->barrier->neighbours.count;
    }
    if (now >= c->barrier->ask_at ||
        (c->barrier->ask == BARRIER_ASK_LATER && neighbours_have_confirmed(c))) {
        unconfirmed_ask(c, was_away, now);
    }
    membership_wake_by(c, c->barrier->ask_at);
}
