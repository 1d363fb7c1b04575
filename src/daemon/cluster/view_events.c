#include "daemon/cluster/view_events.h"
#include "node/stats/watch.h"

static const char *
place_of(const struct view_node *m)
{
    return m && (m->in_ring || m->in_next) ? cluster_ring_state_text(m->place) : "removed";
}

/* Returns NULL if nothing has happened. */
static const char *
event_of(const struct view_node *was, const struct view_node *is)
{
    bool was_live = was && was->state < MEMBER_DEAD;

    if (is && is->state < MEMBER_DEAD) {
        if (!was) {
            return "joined";
        }
        return was_live && was->info.nonce == is->info.nonce ? NULL : "returned";
    }
    if (was_live) {
        return is && is->state == MEMBER_DEAD ? "died" : "left";
    }
    return is ? NULL : "forgotten";
}

static void
member_tell(const struct watch_from *f, const struct member_info *m, const struct view_node *was,
            const struct view_node *is)
{
    const char *event = event_of(was, is);

    if (event) {
        watch_member(f, event, m);
    }
    if (strcmp(place_of(was), place_of(is)) != 0) {
        watch_ring_state(f, place_of(is), m);
    }
}

void
view_events_tell(struct node *n, const struct view *next, usec_t now)
{
    const struct view *before = atomic_load(&n->view);
    struct watch_from from = { .all = n->watches, .metrics = &n->shared, .now = node_time(n, now) };

    if (!before || (watches_streams(n->watches) & (WATCH_SYSEVENTS | WATCH_MEMBERS)) == 0) {
        return;
    }
    for (const struct view_node *m = next->node; m < next->node + next->count; m++) {
        member_tell(&from, &m->info, view_find_node(before, m->info.id), m);
    }
    for (const struct view_node *m = before->node; m < before->node + before->count; m++) {
        if (!view_find_node(next, m->info.id)) {
            member_tell(&from, &m->info, m, NULL);
        }
    }
}
