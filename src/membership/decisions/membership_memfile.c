#include "membership/decisions/membership_memfile.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/repair/membership_coverage.h"
#include "membership/repair/membership_former_keys.h"
#include <assert.h>

/* For the profile "lan"; see membership_scale(). */
#define CLUSTER_WAIT (3 * USEC_PER_SEC) /* for a serving node; one without seeds must be called */

void
membership_memfile_begin(struct membership *c, usec_t now)
{
    c->memfile->state = MEMFILE_UNDECIDED;
    c->memfile->until =
        ring_plan_size(c->saved->rings.used) > 1 ? now + membership_scale(c, CLUSTER_WAIT) : now;
}

static bool
ring_has_last_run(const struct membership *c)
{
    const struct ring_entry *is = membership_self_entry(c),
                            *was = ring_entries_find(c->saved->rings.used, c->self.id);

    return is && was && was->kind == RING_ENTRY_MEMBER && was->run == is->run;
}

/* Makes this a node without a last run. Returns false if out of memory. */
static bool
last_run_forget(struct membership *c, usec_t now)
{
    if (!membership_saved_forget(c)) {
        return false;
    }
    membership_data_is_damaged(c);
    membership_former_keys_forget(c);
    membership_coverage_on_records(c, 0, now, now);
    c->out.view_stale = true;
    c->out.view_next = now;
    return true;
}

bool
membership_memfile_is_settled(struct membership *c, usec_t now)
{
    bool others_serve = membership_others_serve(c);

    if (c->memfile->state == MEMFILE_UNDECIDED) {
        if (others_serve && ring_has_last_run(c)) {
            c->memfile->state = MEMFILE_SETTLED;
        } else if (!others_serve && !membership_is_due(c, c->memfile->until, now)) {
            return false;
        } else if (last_run_forget(c, now)) {
            c->memfile->state = MEMFILE_DISCARDS;
            MEMBERSHIP_NOTE(c, MEMBERSHIP_DISCARDS, .on = others_serve);
        }
    }
    if (c->memfile->state != MEMFILE_SETTLED) {
        membership_wake_by(c, now + USEC_PER_MSEC);
    }
    return c->memfile->state == MEMFILE_SETTLED;
}

bool
membership_discards(const struct membership *c)
{
    return c->memfile->state == MEMFILE_DISCARDS;
}

void
membership_has_discarded(struct membership *c)
{
    assert(membership_discards(c));
    c->memfile->state = MEMFILE_SETTLED;
}
