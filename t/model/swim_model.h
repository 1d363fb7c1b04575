/*
 * swim_model.h - replaces src/cluster/swim.c with a model without time or randomness.
 *
 * The higher incarnation of a member wins. Within one incarnation, dead wins over alive.
 */
#pragma once
#include "cluster/swim.h"

#define MODEL_NODES 3
#define MODEL_ID    100u /* of the first node */
#define MODEL_START (1750000000 * USEC_PER_SEC)

struct swim {
    int                self;
    struct member_info info[MODEL_NODES]; /* id 0: unknown member */
    enum member_state  state[MODEL_NODES];
    struct swim_change change[2 * MODEL_NODES]; /* reported by the next step */
    unsigned           changes;
};

/* Sends one node's full membership to another. True if that changed anything. */
bool swim_model_gossip(const struct swim *from, struct swim *to);
/* Makes a node declare member i dead. */
void swim_model_declare_dead(struct swim *s, int i);
