/*
 * mutants.h - plants the shortcuts that the checker must catch, by wrapping functions at link time.
 *
 * The same wrappers tell the checker which versions a node sees.
 */
#pragma once

enum mutant {
    MUTANT_NONE,
    MUTANT_UNCOMPARED,  /* a comparison lists nothing */
    MUTANT_COPYLESS,    /* it lists only the keys of which the node is the primary */
    MUTANT_NOTELESS,    /* it ignores the notes on removals */
    MUTANT_MARKLESS,    /* records count as current, whatever their region has missed */
    MUTANT_PAIRED,      /* only a region that has had a fault takes part */
    MUTANT_UNCHECKED,   /* a record from before a gap is not checked with third regions */
    MUTANT_ABSENT,      /* deletes of absent keys are not sent */
    MUTANT_EVICTED,     /* evicted writes are not sent */
    MUTANT_UNTOUCHED,   /* touches are not sent */
    MUTANT_UNFLUSHED,   /* flushes are not sent */
    MUTANT_UNREPEATED,  /* deletes are not repeated */
    MUTANT_ONLY_ABROAD, /* ... in the region of their client, with repeat=everywhere */
    MUTANT_ALL_PAY,     /* each gap compares the pools with deletes, as release 0.5.0 does */
    MUTANT_UNSHARED,    /* replicas do not queue deletes */
    MUTANTS,
};

extern enum mutant mutant_current;

const char *mutant_word(enum mutant m);
