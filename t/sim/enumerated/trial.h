/*
 * trial.h - starts the nodes of a case, and lets clients read and write at each running node.
 */
#pragma once
#include "past.h"
#include "verdict.h"

/* Plays the case after its history, and adds its breaches to *v. Call it once in a process. */
void trial_run(struct past *p, const struct start_case *c, struct verdict *v);
