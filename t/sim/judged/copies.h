/*
 * copies.h - asserts that "in sync" is true: each key at all or quorum has all its copies.
 *
 * It reads the nodes' stores, so it is no part of the judge and excuses nothing. A missing copy
 * would show in a reply only after further failures, in one of thousands of runs.
 */
#pragma once
#include "testbed.h"

/* Ends the run if a replica lacks what its primary has. No command may be under way. */
void copies_assert(struct testbed *t);
