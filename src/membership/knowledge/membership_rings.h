/*
 * membership_rings.h - converts between rings and the gossip messages that describe them.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

#define MEMBERSHIP_VOTE_MAX (1 + RING_CHANGES_MAX) /* gossip messages of one vote */

/* The rings in a packet, or in the saved ring. */
struct membership_rings {
    bool has_vote;
    struct vote_message vote;   /* zero if there is none */
    struct ring_entries *used;  /* its GOSSIP_RING messages */
    struct ring_entries *voted; /* its GOSSIP_VOTED messages */
};

/* Returns false if out of memory. */
MUST_CHECK bool membership_rings_init(struct membership_rings *r);
void membership_rings_fini(struct membership_rings *r);
/* Adds a message if it describes a ring. Returns false if it does not. */
bool membership_rings_add(struct membership *c, struct membership_rings *r,
                          const struct gossip_message *m);
/* Returns the vote, with the changes that it brings. They are stored in *room. */
struct vote_message membership_rings_vote(const struct membership_rings *r,
                                          struct ring_changes *room);
/* Returns the entries of the agreed ring. They differ from those in use if that is a draft. */
const struct ring_entries *membership_rings_agreed(const struct membership_rings *r);
/* Writes the messages of a vote and its changes, which point to *vote. Returns their number. */
size_t membership_rings_messages(const struct vote_message *vote,
                                 struct gossip_message ret[MEMBERSHIP_VOTE_MAX]);
/* Appends the entries as messages of that kind. Returns false if out of memory. */
bool membership_rings_append(const struct ring_entries *ops, enum gossip_kind kind,
                             struct buf *out);
