/*
 * removals.c - stages the cases of the rules that protect removals and their notes.
 */
#include "scenarios.h"

const struct scenario removal_scenarios[] = {
    { 0 },
};
