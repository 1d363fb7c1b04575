/*
 * mutants.h - plants bugs that the judge has to find, and that the checks of nodes.c would excuse.
 */
#pragma once
#include "testbed.h"

enum mutant {
    MUTANT_NONE,
    MUTANT_UNKEPT, /* a full replica evicts copies at all and quorum like any other item */
    MUTANT_SHY, /* after a crash, keys at all miss for a moment, and are there again afterwards */
    MUTANT_HEEDLESS, /* the others drop their keys at quorum when a node has crashed */
    MUTANT_POOLLESS, /* the store knows no pools */
    MUTANT_DEAF,     /* a gateway's copies outlast its own writes */
    MUTANT_LAGGING,  /* ... or the time of their pool */
    MUTANTS
};

extern enum mutant mutant_current;

/* Returns a static word. */
const char *mutant_word(enum mutant m);
/* Call when the failure of an episode has begun. */
void mutant_on_failure(struct testbed *t);
