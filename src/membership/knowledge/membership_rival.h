/*
 * membership_rival.h - describes the ring of another cluster for cluster/start_plan.h.
 *
 * Either side of such a meeting may be the real cluster. Members that have lost their files found
 * a cluster if they start first, and a node may have been given a wrong data directory.
 */
#pragma once
#include "cluster/start_plan.h"
#include "membership/shared/membership_state.h"

struct membership_rings;

/* Asks what this node does about an agreed ring that it has heard of. */
enum start_action membership_rival_meet(const struct membership *c,
                                        const struct membership_rings *heard, usec_t now);
/* Asks what this node's records are worth in the voters' latest ring, before it uses that. was: the
 * ring in use so far, or the saved one. */
enum start_worth membership_rival_worth(const struct membership *c, const struct vote_ring *was,
                                        usec_t now);

/* Returns the claim that this node makes in its states. */
struct start_claim membership_rival_claim(const struct membership *c);
/* Notes whether this node's cluster has its majority, which ends the claim. Needs a ring. */
void membership_rival_step(struct membership *c);
