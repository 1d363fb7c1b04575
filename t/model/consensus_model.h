/*
 * consensus_model.h - replaces src/cluster/consensus.c with voters that decide in one step.
 *
 * The world holds the latest ring. The voters accept a request only for that ring, at any later
 * time. Nodes learn of a ring at any later time too. t/model/leases.c checks the real voters.
 */
#pragma once
#include "cluster/consensus.h"

/* A value: rings are shared, and never freed. */
struct consensus {
    struct consensus_status status;
};

/* Makes the ring of the next epoch. */
void consensus_model_decide(struct consensus *c, const struct ring_changes *changes);
