#include "membership/decisions/membership_takeover.h"
#include "membership/knowledge/membership_deadline.h"
#include "membership/knowledge/membership_life.h"

#define SILENCE   USEC_PER_SEC       /* beyond peer_timeout */
#define SLOW_WAIT (3 * USEC_PER_SEC) /* the clients of a slow node wait meanwhile */

void
membership_takeover_begin(struct membership *c, usec_t now)
{
    struct membership_takeover *t = c->takeover;

    t->began = now;
    t->is_given_up = false;
    if (!(c->self.features & CLUSTER_SLOW)) { /* else the others go on, and report only once */
        t->earlier = c->work.taken_over;
    }
}

bool
membership_takeover_will_return(const struct membership *c)
{
    if (c->life->stage == STOP_NONE) {
        return (c->self.features & CLUSTER_SLOW) != 0;
    }
    return (c->life->stage == STOP_ANNOUNCED || c->life->stage == STOP_KEEPING) &&
           (c->settings->disk.data_dir[0] != '\0' || c->settings->ext.memory_file[0] != '\0' ||
            settings_has_flash(c->settings));
}

static uint64_t
takers_count(const struct view *v)
{
    uint64_t count = 0;

    for (uint16_t i = 0; v->replicas > 1 && i < v->count; i++) {
        count += i != v->self && view_node_takes_over(&v->node[i]);
    }
    return count;
}

bool
membership_takeover_is_due(struct membership *c, usec_t now)
{
    const struct settings_cluster *set = &c->settings->cluster;
    struct membership_takeover *t = c->takeover;
    usec_t heard = (usec_t)c->work.fetched_at > t->began ? (usec_t)c->work.fetched_at : t->began;
    usec_t silent = heard + SETTINGS_LIVE(set->peer_timeout) + SILENCE;
    usec_t moved = c->deadline->moved_at > t->began ? c->deadline->moved_at : t->began;
    usec_t limit =
        moved + (c->life->stage == STOP_NONE ? SLOW_WAIT : settings_drain_timeout(c->settings) / 2);

    if (t->is_given_up || c->work.taken_over - t->earlier >= takers_count(c->view)) {
        return false;
    }
    if (!membership_is_due(c, silent < limit ? silent : limit, now)) {
        return true;
    }
    t->is_given_up = true;
    MEMBERSHIP_NOTE(c, MEMBERSHIP_UNFINISHED, .change = UNFINISHED_TAKEOVER);
    return false;
}

/* With one replica, a node returns from its death without a change of its entry. It still says that
 * it is ready, until it hears of the writes that it has missed. */
bool
membership_takeover_heir_is_back(struct membership *c, usec_t now)
{
    const struct view *v = c->view;
    usec_t last = 0;

    for (const struct view_node *n = v->node; v->replicas == 1 && n < v->node + v->count; n++) {
        if (n->in_ring && n->in_next && n->state < MEMBER_DEAD && n->live_since > last) {
            last = n->live_since;
        }
    }
    return last > c->takeover->began &&
           !membership_is_due(c, last + membership_scale(c, MEMBERSHIP_NEWS_FRESH), now);
}
