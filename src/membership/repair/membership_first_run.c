#include "membership/repair/membership_first_run.h"
#include "membership/gossip/membership_members.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/repair/membership_anti_entropy.h"
#include "settings/write_level.h"

bool
membership_first_run_has_to_judge(const struct membership *c)
{
    const struct membership_saved *r = c->saved;
    bool is_behind = r->was_out && c->self.weight > 0 && write_level_may_exceed_one(c->settings);

    return r->view && (r->has_handed_over || is_behind) && !c->anti_entropy->has_judged;
}

bool
membership_first_run_may_serve(const struct membership *c)
{
    bool is_marked = !c->anti_entropy->ring_missed && !view_has_past(c->view);

    return !membership_first_run_has_to_judge(c) || (c->self.phase != PHASE_JOINING && is_marked);
}

bool
membership_first_run_lacks_files(const struct membership *c)
{
    return c->settings->disk.data_dir[0] != '\0' && c->self.weight > 0 &&
           c->life->served != SERVED_HERE && write_level_may_exceed_one(c->settings) &&
           membership_is_voted(c) && c->ring->agreed.cluster != c->saved->rings.vote.ring.cluster &&
           !membership_others_serve(c);
}

void
membership_log_is_damaged(struct membership *c, usec_t now)
{
    c->self.first_run = c->self.nonce;
    membership_announce(c, now);
}

/* A node that is down and still in the ring is awaited. One of a release before 0.5.0 announces no
 * first run, so it is trusted while it runs. */
static bool
later_writes_are_lost(const struct view *v, const struct view *saved)
{
    for (const struct view_node *was = saved->node; was < saved->node + saved->count; was++) {
        uint16_t at = view_find(v, was->info.id);
        const struct view_node *n = at != VIEW_NO_NODE ? &v->node[at] : NULL;

        if (was->serving && was->info.weight > 0 &&
            (!n || n->info.first_run > was->info.nonce ||
             (n->state >= MEMBER_DEAD && (!n->in_next || n->info.first_run == 0)))) {
            /* With one replica, no node takes the keys of an absent one that has its entry. */
            return saved->replicas > 1 || saved->self == VIEW_NO_NODE;
        }
    }
    return false;
}

void
membership_first_run_instruct(struct membership *c, struct view *v)
{
    uint64_t was = c->self.first_run;

    v->lacks_later_writes =
        membership_first_run_has_to_judge(c) && later_writes_are_lost(v, c->saved->view);
    if (c->self.phase != PHASE_JOINING && membership_first_run_lacks_files(c)) {
        c->self.first_run = c->self.nonce + 1;
    } else if (was > c->self.nonce) {
        c->self.first_run = c->self.nonce;
    } else if (v->lacks_later_writes && c->self.phase != PHASE_JOINING && was < c->self.nonce) {
        c->self.first_run = c->self.nonce; /* it drops its own writes too */
        MEMBERSHIP_NOTE(c, MEMBERSHIP_LOST_WRITES);
    }
    c->out.tell_ready |= c->self.first_run != was;
}
