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
    MUTANT_FOUNDING, /* nodes with files join the cluster that an empty node has founded */
    MUTANT_STRAY,    /* nodes that have not found their cluster serve quorum keys */
    MUTANT_BURYING,  /* a node logs a touch as the removal of that version */
    MUTANTS
};

extern enum mutant mutant_current;

struct mutant_row {
    const char *word;
    enum failure only; /* as --only; FAILURES: any episodes */
    uint64_t seed;     /* this seed exposes it, or one of the next few */
};

extern const struct mutant_row mutant_rows[MUTANTS];

/* Call when the failure of an episode has begun. */
void mutant_on_failure(struct testbed *t);
