#include "membership/knowledge/membership_deadline.h"
#include "membership/knowledge/membership_life.h"

/* The deadline is twice drain_timeout plus SPARE. The daemon then needs up to 6.5 s for gossip and
 * for its clients, and the process has to end within twice drain_timeout plus 10 s. */
#define SPARE     (3 * USEC_PER_SEC)
#define LAST_STEP (2 * USEC_PER_SEC) /* of it, for the ring change and the last writes */

void
membership_deadline_begin(struct membership *c, usec_t now)
{
    c->deadline->at = now + 2 * settings_drain_timeout(c->settings) + SPARE;
}

void
membership_deadline_limit(struct membership *c, usec_t until)
{
    c->deadline->until = until < c->deadline->at - LAST_STEP ? until : c->deadline->at - LAST_STEP;
    c->deadline->noted = 0;
}

void
membership_deadline_allow_transfer(struct membership *c, usec_t now)
{
    membership_deadline_limit(c, now + settings_drain_timeout(c->settings));
}

void
membership_deadline_on_progress(struct membership *c, const struct membership_progress *work,
                                usec_t now)
{
    usec_t moved_at = (usec_t)work->moved_at;

    c->deadline->acked_at = work->unacked != c->work.unacked ? now : c->deadline->acked_at;
    if (c->life->stage > STOP_ANNOUNCED && moved_at > c->deadline->moved_at &&
        now < c->deadline->until && settings_stop_is_elastic(c->settings)) {
        usec_t timeout = settings_drain_timeout(c->settings), until = moved_at + timeout;

        c->deadline->moved_at = moved_at;
        c->deadline->until = until > c->deadline->until ? until : c->deadline->until;
        c->deadline->at = until + timeout > c->deadline->at ? until + timeout : c->deadline->at;
    }
}

bool
membership_deadline_miss(struct membership *c, enum membership_unfinished what)
{
    unsigned before = c->deadline->noted;

    c->deadline->noted |= 1u << what;
    return c->deadline->noted != before;
}
