#include "membership/agreement/membership_change.h"
#include "membership/gossip/membership_barrier.h"
#include "membership/gossip/membership_members.h"
#include "membership/knowledge/membership_deadline.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/repair/membership_anti_entropy.h"

/* For the profile "lan"; see membership_scale(). */
#define DEFEND_EVERY (5 * USEC_PER_SEC) /* between two corrections of its entry */

void
membership_change_begin(struct membership *c, enum change_kind kind, enum ring_state state,
                        bool repeats, usec_t now)
{
    struct membership_change *s = c->change;

    s->first_at = repeats && s->kind == kind && now - s->last_at < USEC_PER_SEC ? s->first_at : now;
    s->last_at = now;
    s->kind = kind;
    s->state = state;
}

void
membership_change_step_down(struct membership *c, usec_t now)
{
    if (c->self.phase == PHASE_UP) {
        membership_anti_entropy_on_contact_lost(c, now);
    }
    membership_life_on(c, LIFE_ON_STEP_DOWN);
}

/* Enters the phase that follows a change. A stop may have begun since the request. */
static void
change_apply(struct membership *c, enum change_kind change, usec_t now)
{
    bool is_stopping = c->self.phase == PHASE_DRAINING;

    if (change == CHANGE_DEMOTE && c->self.phase == PHASE_UP &&
        membership_anti_entropy_stays_current(c)) {
        membership_change_step_down(c, now);
    } else if ((change == CHANGE_RESYNC || change == CHANGE_DEMOTE) && !is_stopping) {
        membership_change_step_down(c, now);
        membership_anti_entropy_on_resync(c, now);
        c->change->told_from = membership_self_entry(c)->stamp;
    } else if (change == CHANGE_GIVE_UP) {
        membership_deadline_allow_transfer(c, now);
    } else if (change == CHANGE_CATCH_UP) {
        membership_anti_entropy_on_catch_up(c);
    } else if (change == CHANGE_SERVE || change == CHANGE_TAKE_OVER) {
        c->change->defend_next =
            c->self.phase == PHASE_UP ? now + membership_scale(c, DEFEND_EVERY) : 0;
        if (change == CHANGE_TAKE_OVER) {
            membership_anti_entropy_on_takeover(c);
        }
        membership_life_on(c, LIFE_ON_SERVE);
    }
    c->change->has_drained |= change == CHANGE_DRAINED;
}

void
membership_change_on_entry(struct membership *c, bool settled, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);
    enum change_kind change = c->change->kind;

    c->change->kind = CHANGE_NONE;
    if (!own || own->stamp < c->change->told_from) {
        c->change->told_from = 0; /* a draft or series was discarded */
    }
    if (change == CHANGE_NONE ||
        (change == CHANGE_REMOVE
             ? own != NULL
             : !own || own->state != c->change->state || own->run != c->self.nonce)) {
        return;
    }
    change_apply(c, change, now);
    /* A drain moves no key yet. Before a takeover, all nodes have confirmed the ring. */
    membership_barrier_lead(c, settled && (change == CHANGE_GIVE_UP || change == CHANGE_TAKE_OVER),
                            now);
    if (change != CHANGE_REMOVE) {
        membership_announce_ring(c, now);
    }
}
