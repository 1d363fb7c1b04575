/*
 * breach.h - ends the run at a broken promise, unless t/sim/broken_promises.def lists it.
 *
 * A wrong value always ends the run. So does an outdated one, unless a split could explain it.
 */
#pragma once
#include "ledger.h"
#include "scenario.h"

#define BREACH_ROWS_MAX 64U

enum symptom {
    SYMPTOM_FAILS,  /* a command gets an error, a late reply or none */
    SYMPTOM_SPLITS, /* replies are as in a split: keys miss, and the sides differ */
};

struct breach_row {
    enum failure kind;
    enum symptom symptom;
    unsigned levels; /* a bit for each; 0: the symptom has no level */
    uint64_t seed;   /* it shows the row, with or without --only */
    const char *promise;
};

extern const struct breach_row breach_rows[];
extern const unsigned breach_row_count;
/* A bit for each row that this run has shown. */
extern uint64_t breach_rows_shown;
/* True: the list excuses nothing. */
extern bool breach_is_strict;

/* True if the list has the symptom for an episode that was under way between the two times.
 * level: that of the key, if the symptom has one. */
bool breach_is_listed(const struct scenario *s, enum symptom symptom, enum level level, usec_t from,
                      usec_t until);
/* Prints a row and a count of seeds to stdout. */
void breach_row_print(const struct breach_row *row, uint64_t seeds);
