#include "membership/repair/membership_complete.h"
#include "cluster/view_quorum.h"
#include "membership/gossip/membership_barrier.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/repair/membership_anti_entropy.h"
#include "membership/repair/membership_stand_in.h"
#include "node/core/node.h"
#include <string.h>

void
membership_complete_restore(struct membership *c, usec_t until)
{
    struct membership_complete *s = c->complete;

    s->view = view_new(0, c->self.id, NULL, 0, c->saved->rings.used);
    s->until = s->view ? until : 0;
}

void
membership_complete_restore_foreign(struct membership *c)
{
    c->complete->came_from = UINT64_MAX;
}

static void
complete_forget(struct membership *c, uint64_t came_from)
{
    view_free(c->complete->view);
    *c->complete = (struct membership_complete){ .came_from = came_from };
}

void
membership_data_is_damaged(struct membership *c)
{
    complete_forget(c, c->complete->came_from);
    membership_stand_in_restore(c, 0);
    if (c->node) {
        c->node->delivered_until = 0;
    }
}

void
membership_complete_on_merge(struct membership *c, uint64_t from, uint64_t to)
{
    from = c->complete->came_from != 0 ? c->complete->came_from : from;
    complete_forget(c, from != to ? from : 0);
    c->out.view_stale = true;
}

void
membership_complete_on_view(struct membership *c, struct view *v)
{
    struct membership_complete *s = c->complete;

    if (!s->view) {
        v->quorum.complete_until = 0;
    } else if (c->self.phase != PHASE_JOINING) {
        view_quorum_differ(v->quorum.changed, v, s->view);
        s->ring_has_changed |= v->ring_id != s->view->ring_id;
        v->quorum.complete_until = v->quorum.complete_until != INT64_MAX ? s->until : INT64_MAX;
    }
}

/* True if this process serves in the ring, and has no record left to offer. */
static bool
offers_are_done(const struct membership *c)
{
    const struct ring_entry *own = membership_self_entry(c);

    return cluster_entry_is_serving(own) && own->run == c->self.nonce && !c->out.view_stale &&
           membership_is_settled(c) && !c->anti_entropy->was_away &&
           membership_anti_entropy_is_verified(c);
}

void
membership_complete_step(struct membership *c, struct view_quorum *state, bool holds, usec_t now)
{
    struct membership_complete *s = c->complete;
    const struct view *v = c->view;

    if (s->came_from != 0 && offers_are_done(c)) {
        s->came_from = 0;
        c->out.view_stale = true;
        membership_wake_by(c, now + 1);
    }
    holds &= s->came_from == 0;
    if (holds && (state->complete_until != INT64_MAX || s->ring_has_changed)) {
        view_free(s->view);
        *s = (struct membership_complete){ .view = view_copy(v, v->number) };
        memset(state->changed, 0, sizeof state->changed);
        view_quorum_differ(state->changed, v, v);
    }
    holds &= s->view != NULL;
    s->until = holds ? now : s->until;
    if (holds || state->complete_until == INT64_MAX) {
        state->complete_until = holds ? INT64_MAX : s->until;
    }
}

uint64_t
membership_complete_saved(const struct membership *c)
{
    const struct membership_complete *s = c->complete;

    if (s->until == 0 || s->ring_has_changed) {
        return 0; /* the saved ring would not tell which keys it owned */
    }
    return (uint64_t)(c->view->quorum.complete_until == INT64_MAX
                          ? INT64_MAX
                          : membership_clock_past(c, s->until));
}
