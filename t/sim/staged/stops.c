/*
 * stops.c - stages the cases in which a node's stop needs a comparison.
 */
#include "scenarios.h"

const struct scenario stop_scenarios[] = {
    { 0 },
};
