/*
 * exemptions.h - counts how often each exemption of t/sim/nodes lets something pass.
 *
 * A batch prints the counts. Delete an exemption that a long batch does not need.
 */
#pragma once

enum exemption {
#define EXEMPTION(id, limit, text) EXEMPT_##id,
#include "exemptions.def"
#undef EXEMPTION
    EXEMPTIONS
};

/* Counts the exemption if it applies, and returns that. */
bool exempts(enum exemption which, bool applies);
/* Starts new counts, which include those of the child processes that are started later. */
void exemptions_share(void);
void exemptions_print(void);
