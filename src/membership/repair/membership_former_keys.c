#include "membership/repair/membership_former_keys.h"
#include "cluster/view_quorum.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/repair/membership_anti_entropy.h"

void
membership_former_keys_restore(struct membership *c, const uint64_t groups[VIEW_QUORUM_WORDS])
{
    for (unsigned w = 0; w < VIEW_QUORUM_WORDS; w++) {
        c->former_keys->groups[w] |= groups[w];
    }
}

/* True if the ring has changed in order, and all members serve. Each has then copied its keys. */
static bool
change_is_complete(const struct membership *c, const struct view *v)
{
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        if (n->state != MEMBER_ALIVE || !n->serving) {
            return false;
        }
    }
    return v->ring_digest != c->view->ring_digest && view_is_serving(c->view) &&
           !c->view->minority && !c->view->orphans && !c->anti_entropy->misses_some;
}

void
membership_former_keys_on_view(struct membership *c, struct view *v, usec_t now)
{
    struct membership_former_keys *s = c->former_keys;
    const struct view *saved = s->ignores_saved ? NULL : c->saved->view;

    v->former_since = change_is_complete(c, v) ? now : c->view->former_since;
    v->has_drained = saved && c->saved->run.has_handed_over &&
                     (saved->self == VIEW_NO_NODE || !saved->node[saved->self].in_next);
    if (saved && ring_points(v->ring) > 0) {
        view_quorum_differ(s->groups, v, saved);
    }
    if (view_is_serving(c->view)) {
        view_quorum_differ(s->groups, v, c->view);
    }
    if (view_is_serving(v) && v->orphans) {
        view_quorum_add_borrowed(s->groups, v);
    }
    if (v->ring_digest != c->view->ring_digest) {
        view_quorum_add_new_primaries(s->new_primaries, v, c->view);
    }
    for (unsigned w = 0; w < VIEW_QUORUM_WORDS; w++) {
        v->former[w] = v->lag == VIEW_LAG_ANY ? s->groups[w] & s->new_primaries[w] : 0;
    }
    if (v->lag == VIEW_LAG_ANY) {
        view_quorum_drop_owned(v->former, v);
    }
}

void
membership_former_keys_forget(struct membership *c)
{
    *c->former_keys = (struct membership_former_keys){ .ignores_saved = true };
}
