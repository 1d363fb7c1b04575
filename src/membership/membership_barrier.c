/*
 * membership_barrier.c - waits until the other nodes have applied the same ring as this one.
 *
 * This keeps a new primary from serving keys that the old one still serves.
 */
#include "membership/membership_impl.h"

/* For the profile "lan"; see membership_scale(). */
#define AGREE_EVERY (5 * USEC_PER_MSEC) /* retry interval */
#define AGREE_MAX   USEC_PER_SEC        /* timeout */

void
membership_agree_begin(struct membership *c, usec_t now)
{
    c->agreed = c->takes_over = false;
    c->agree_since = now;
    c->agree_next = now;
    c->agree_count = 0;
}

/* Sends a barrier request with this node's ring entry, which the member may lack. */
static void
agree_ask(struct membership *c, const struct swim_member *m)
{
    const struct ring_entry *own = ring_entries_find(c->ops, c->self.id);
    struct gossip_message message[2] = {
        { .kind = GOSSIP_AGREE, .seq = ++c->agree_seq, .ring_digest = c->digest },
        { .kind = GOSSIP_RING },
    };
    struct swim_send s = { .addr = m->info->addr, .message = message, .count = own ? 2 : 1 };

    if (own) {
        message[1].op = *own;
    }
    membership_packet_send(c, &s);
}

static bool
agree_has(const struct membership *c, node_id id)
{
    return membership_list_has(&c->agreed_by, c->agree_count, id);
}

/* True if the member can have served a key that this node is to serve. */
static bool
agree_needs(const struct membership *c, const struct swim_member *m)
{
    uint16_t i = view_find(c->view, m->info->id);

    if (c->takes_over && c->view_ring_digest == c->digest && c->view->waits &&
        (i == VIEW_NO_NODE || !c->view->node[i].hands_over)) {
        return false;
    }
    /* After an outage, a node that still seems to be starting may have begun to serve as well. */
    return m->state < MEMBER_DEAD &&
           (m->info->phase != PHASE_JOINING || (c->former_told && c->was_away)) &&
           m->info->phase != PHASE_LEFT;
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
        membership_packet_send(c, &(struct swim_send){ .addr = c->questioner, .message = &answer,
                                                       .count = 1 });
    }
    c->questioner.port = 0;
}

/* A syncing node can wait longer, since other nodes serve its keys. */
static usec_t
agree_max(const struct membership *c)
{
    return c->self.phase == PHASE_SYNCING ? 10 * AGREE_MAX : AGREE_MAX;
}

void
membership_barrier_step(struct membership *c, usec_t now)
{
    bool ask = now >= c->agree_next, all = true, rival = false;
    struct swim_member m;

    if (c->agreed) {
        return;
    }
    if (c->agree_digest != c->digest) {
        c->agree_digest = c->digest;
        c->agree_count = 0;
    }
    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        if (agree_needs(c, &m) && !agree_has(c, m.info->id)) {
            all = false;
            rival |= membership_entry_is_serving(ring_entries_find(c->ops, m.info->id));
            if (ask) {
                agree_ask(c, &m);
            }
        }
    }
    if (all || now - c->agree_since > membership_scale(c, agree_max(c))) {
        c->agreed = true;
        c->view_stale = true;
        c->view_next = now;
        metric_add(c->metrics, M_CLUSTER_DISAGREED, !all);
        if (rival && c->self.phase == PHASE_UP) {
            /* two nodes may serve a key for a while */
            membership_anti_entropy_request(c, true, now);
        }
        return;
    }
    c->agree_next = ask ? now + AGREE_EVERY : c->agree_next;
    membership_wake_by(c, c->agree_next);
}
