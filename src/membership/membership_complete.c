/*
 * membership_complete.c - tracks until when this node had every acknowledged write of quorum keys.
 *
 * That holds while it serves with a lease in an agreed ring: no write is acknowledged without it.
 * If it lacks a key that it owned then, the key itself was removed. So it may refuse or delete an
 * older value later, even after a restart and without a lease (node/replication/quorum.h).
 */
#include "cluster/view_quorum.h"
#include "membership/membership_impl.h"
#include <string.h>

void
membership_complete_restore(struct membership *c, usec_t until)
{
    struct membership_complete *s = &c->complete;

    s->view = view_new(0, c->self.id, NULL, 0, c->restore.saved.used);
    s->until = s->view ? until : 0;
}

void
membership_data_is_damaged(struct membership *c)
{
    view_free(c->complete.view);
    c->complete = (struct membership_complete){ 0 };
    c->stand_in.last_ring = 0;
}

void
membership_complete_on_view(struct membership *c, struct view *v)
{
    struct membership_complete *s = &c->complete;

    if (s->view && c->self.phase != PHASE_JOINING) {
        view_quorum_differ(v->quorum.changed, v, s->view);
        s->ring_has_changed |= v->ring_id != s->view->ring_id;
        v->quorum.complete_until = v->quorum.complete_until != INT64_MAX ? s->until : INT64_MAX;
    }
}

void
membership_complete_step(struct membership *c, struct view_quorum *state, bool holds, usec_t now)
{
    struct membership_complete *s = &c->complete;
    const struct view *v = c->view;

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
    const struct membership_complete *s = &c->complete;

    if (s->until == 0 || s->ring_has_changed) {
        return 0; /* the saved ring would not tell which keys it owned */
    }
    return (uint64_t)(c->view->quorum.complete_until == INT64_MAX
                          ? INT64_MAX
                          : membership_clock_past(c, s->until));
}

void
membership_complete_fini(struct membership *c)
{
    view_free(c->complete.view);
}
