/*
 * exemptions.h - counts how often each exemption of t/sim/nodes lets something pass.
 *
 * A batch prints the counts. Delete an exemption that a long batch does not need.
 */
#pragma once
#include <stdbool.h>

enum exemption {
#define EXEMPTION(id, text) EXEMPT_##id,
#include "exemptions.def"
#undef EXEMPTION
    EXEMPTIONS
};

/* Counts the exemption if it applies, and returns that. */
bool exempts(enum exemption which, bool applies);
void exemptions_print(void);
