/*
 * gaps.c - stages the cases in which a worker reports missed writes or missing copies.
 */
#include "scenarios.h"

const struct scenario gap_scenarios[] = {
    { 0 },
};
