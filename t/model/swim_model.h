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
    struct member_info info[MODEL_NODES]; /* id 0: it is not known */
    enum member_state  state[MODEL_NODES];
    struct swim_change change[2 * MODEL_NODES]; /* to be told by the next step */
    unsigned           changes;
};

/* One node tells another all that it holds; true if some of it was news. */
bool swim_model_gossip(const struct swim *from, struct swim *to);
/* It comes to the conclusion that another is dead. */
void swim_model_declare_dead(struct swim *s, int i);
