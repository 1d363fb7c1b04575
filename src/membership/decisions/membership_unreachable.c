#include "membership/decisions/membership_unreachable.h"
#include "membership/gossip/membership_members.h"
#include "membership/gossip/membership_send.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/repair/membership_anti_entropy.h"
#include "node/core/node.h"
#include "settings/write_level.h"

/* For the profile "lan"; see membership_scale_up(). */
#define REPORT_LASTS (2500 * USEC_PER_MSEC)
#define GIVE_UP_MAX  USEC_PER_SEC /* for the voters to change its entry */
#define TELL_EVERY   USEC_PER_SEC

/* The latest reports of one peer. Each of its workers sends its own. */
struct report {
    node_id from;
    usec_t until;          /* of any report */
    usec_t unusable_until; /* of a bad one */
    usec_t unusable_since; /* the first of these bad ones */
};

/* A member that has sent datagrams from another address than the one that it advertises. */
struct sender {
    node_id id;
    struct addr addr;
};

static void
senders_sweep(struct membership *c)
{
    struct sender *s = c->unreachable->senders.items;
    struct swim_member member;
    size_t kept = 0;

    for (size_t i = 0; i < c->unreachable->senders.count; i++) {
        if (swim_member_find(c->swim, s[i].id, &member) &&
            !membership_addr_is(&member.info->addr, &s[i].addr)) {
            s[kept++] = s[i];
        }
    }
    c->unreachable->senders.count = kept;
}

void
membership_unreachable_on_datagram(struct membership *c, node_id id, const struct addr *from)
{
    struct array *all = &c->unreachable->senders;
    struct sender *s = array_find(all, id, sizeof *s);
    struct swim_member member;

    if (!swim_member_find(c->swim, id, &member) || membership_addr_is(&member.info->addr, from)) {
        return;
    }
    if (s == NULL) {
        senders_sweep(c);
        s = membership_added(c, array_get(all, id, sizeof *s));
    }
    if (s != NULL) {
        s->addr = *from;
    }
}

void
membership_unreachable_tell(struct membership *c, node_id id, bool is_usable)
{
    struct gossip_message m = { .kind = GOSSIP_LINK, .id = id, .refused = !is_usable };
    const struct sender *sender = array_find(&c->unreachable->senders, id, sizeof *sender);

    /* This also finds a member that was dead when this node first heard of it. */
    for (struct swim_member to = SWIM_OTHERS; swim_member_next(c->swim, &to);) {
        if (to.info->id == id && member_can(to.info, CAN_RELAYS)) {
            m.digest = to.info->nonce;
            membership_send(c, &to.info->addr, &m, 1);
            if (sender != NULL && !membership_addr_is(&sender->addr, &to.info->addr)) {
                membership_send(c, &sender->addr, &m, 1);
            }
            return;
        }
    }
}

void
membership_unreachable_received(struct membership *c, node_id from, const struct gossip_message *m,
                                usec_t now)
{
    struct swim_member sender;
    struct report *r;

    if (m->id != c->self.id || m->digest != c->self.nonce ||
        !membership_find_live(c, from, &sender)) {
        return;
    }
    r = membership_added(c, array_get(&c->unreachable->reports, from, sizeof *r));
    if (r) {
        r->until = now + membership_scale_up(c, REPORT_LASTS);
        r->unusable_since = now < r->unusable_until ? r->unusable_since : now;
        r->unusable_until = m->refused ? r->until : r->unusable_until;
    }
}

/* Drops the reports that have ended. Returns how many of the others are bad. */
static size_t
reports_sweep(struct membership *c, usec_t now)
{
    struct report *r = c->unreachable->reports.items;
    size_t kept = 0, bad = 0;

    for (size_t i = 0; i < c->unreachable->reports.count; i++) {
        if (now < r[i].until) {
            bad += now < r[i].unusable_until;
            r[kept++] = r[i];
        }
    }
    c->unreachable->reports.count = kept;
    return bad;
}

/* True soon after a long pause of this process. The reports may be about that pause. */
static bool
reports_are_late(struct membership *c, usec_t now)
{
    struct membership_unreachable *u = c->unreachable;

    if (u->ran_at != 0 && now - u->ran_at > membership_scale_up(c, REPORT_LASTS)) {
        u->late_until = now + 2 * membership_scale_up(c, REPORT_LASTS);
    }
    u->ran_at = now;
    return now < u->late_until;
}

/* Chooses the one of two nodes that goes out if the links of both keep failing. Keys at one need
 * no link, so gateways can go on using both nodes if there are no others. */
static bool
self_yields(const struct membership *c, usec_t now)
{
    const struct report *r = c->unreachable->reports.items;

    return c->unreachable->reports.count == 1 && write_level_may_exceed_one(c->settings) &&
           now - r->unusable_since > membership_scale_up(c, REPORT_LASTS) &&
           membership_others_serve(c) &&
           !(view_is_serving(c->view) && membership_self_is_lowest(c));
}

/* True if the reports show that the fault is here. A node that does not yield believes its only
 * peer if its own link has worked for longer than a report lasts. Otherwise both nodes would go out
 * when the link breaks in both directions, or heals. */
static bool
reports_blame_self(const struct membership *c, size_t bad, usec_t now)
{
    usec_t since = c->node != NULL ? c->node->reaches_peer_since : 0;
    bool reaches_peer = since != 0 && now - since > 2 * membership_scale_up(c, REPORT_LASTS);

    return (bad > 1 || reaches_peer || self_yields(c, now)) && 2 * bad >= swim_alive(c->swim);
}

/* Gossip passes on only the death of this node. The peers also need its cause to go on reporting.
 * all: also tells those that report already. */
static void
cause_tell(struct membership *c, bool all, usec_t now)
{
    struct gossip_message alive;

    c->unreachable->tell_at = now + membership_scale_up(c, TELL_EVERY);
    (void)swim_state_at(c->swim, 0, &alive);
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (m.state < MEMBER_DEAD && member_can(m.info, CAN_RELAYS) &&
            (all || !array_find(&c->unreachable->reports, m.info->id, sizeof(struct report)))) {
            membership_send(c, &m.info->addr, &alive, 1);
        }
    }
}

static void
self_return(struct membership *c, usec_t now)
{
    membership_life_set_reach(c, UNREACHABLE_NO);
    c->unreachable->reports.count = 0;
    c->self.features &= ~(uint64_t)CLUSTER_UNREACHABLE;
    membership_anti_entropy_request(c, REASON_REACHABLE, now);
    membership_announce(c, now);
    MEMBERSHIP_NOTE(c, MEMBERSHIP_UNREACHABLE, .on = false);
}

void
membership_unreachable_step(struct membership *c, usec_t now)
{
    struct membership_unreachable *u = c->unreachable;
    size_t bad = reports_sweep(c, now);
    bool are_late = reports_are_late(c, now);

    switch (c->life->reach) {
    case UNREACHABLE_NO:
        if (reports_blame_self(c, bad, now) && !are_late && c->self.weight > 0 &&
            c->self.phase != PHASE_JOINING && c->life->stage == STOP_NONE) {
            membership_life_set_reach(c, UNREACHABLE_GIVES_UP);
            u->give_up_until = now + membership_scale_up(c, GIVE_UP_MAX);
            membership_wake_by(c, now + 1);
            MEMBERSHIP_NOTE(c, MEMBERSHIP_UNREACHABLE, .on = true);
        }
        break;
    case UNREACHABLE_GIVES_UP: /* the voters tell only live members of their decision */
        if (c->self.phase != PHASE_UP || membership_is_due(c, u->give_up_until, now)) {
            c->self.features |= CLUSTER_UNREACHABLE;
            membership_announce(c, now);
            membership_life_set_reach(c, UNREACHABLE_OUT);
            cause_tell(c, true, now);
            u->report_until = now + membership_scale_up(c, REPORT_LASTS);
        }
        break;
    case UNREACHABLE_OUT:
        if (c->life->stage == STOP_NONE && now >= u->report_until && !are_late &&
            (u->reports.count == 0 || 2 * bad < u->reports.count)) {
            self_return(c, now);
        } else if (membership_is_due(c, u->tell_at, now)) {
            cause_tell(c, false, now);
        }
        break;
    }
}
