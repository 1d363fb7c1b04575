/*
 * membership_superseded.h - finds the dead members that new nodes have made up for.
 *
 * Each dead member has a former size: the number of nodes that owned keys before it died, those
 * that were dead already included. A node that enters the ring can raise that number above a former
 * size. One dead member is then superseded, and its former size becomes 0 for good.
 *
 * A successor may also join first. So a size that has lasted rises only when the higher one has
 * lasted too.
 *
 * All nodes derive this from their views. Push/pull carries the sizes for nodes that start later,
 * and the lowest size of a death wins. Only reports and the agreement on settings use the result. A
 * superseded member may still run behind a partition, so majorities and repairs count it as dead.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct membership_superseded {
    struct array deaths; /* struct death, sorted by id */
    uint32_t size;       /* the former size for the next death; 0: not known yet */
    uint32_t grown;      /* the latest size, which may not have lasted yet */
    usec_t since, grown_at;
};

/* Makes the GOSSIP_FORMER_SIZE of a member. Returns false if it has none. */
bool membership_superseded_message(const struct membership *c, const struct swim_member *m,
                                   struct gossip_message *ret);
/* Takes such a message. The next view drops it unless swim has that death too. */
void membership_superseded_heard(struct membership *c, const struct gossip_message *m);
/* Completes a view that is about to replace c->view. */
void membership_superseded_on_view(struct membership *c, struct view *v, usec_t now);
