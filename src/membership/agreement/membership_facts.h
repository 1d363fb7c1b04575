/*
 * membership_facts.h - gossips ring entries one by one, as release 0.1.0 does.
 *
 * That release has no voters. While such a node is alive or in the ring, every node merges single
 * entries ("facts") by their stamps instead of following an agreed ring. So does a node with a
 * saved ring of that release. Once all members can vote and have had the same entries for a while,
 * those become the first ring of a new series. Facts thus replace the series in which they began,
 * and any later series replaces them. States name that series, with VOTE_FACTS.
 *
 * That release also runs, slowly, where a firewall drops UDP. Votes do not. A node that gets no
 * decision therefore acts as that release for a while, unless quorum keys need the voters.
 *
 * A release without these two uses needs neither this file nor the code that tests by_facts.
 */
#pragma once
#include "membership/knowledge/membership_rings.h"

struct membership_facts {
    usec_t votes_again; /* it has given up the votes until then; 0: it has not */
    usec_t tell_next;
};

/* Merges an entry, and gossips it if it is new. */
void membership_facts_take(struct membership *c, const struct ring_entry *op, usec_t now);
void membership_facts_on_member(struct membership *c, const struct swim_member *m);
/* Merges the entries if this node uses facts. Returns false if they are for the voters' code.
 * is_whole: of a state. */
bool membership_facts_heard(struct membership *c, const struct membership_rings *heard,
                            bool is_whole, usec_t now);
/* False while a member needs facts. */
bool membership_facts_may_end(const struct membership *c);
void membership_facts_step(struct membership *c, usec_t now);
