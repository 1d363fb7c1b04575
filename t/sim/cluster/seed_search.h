/*
 * seed_search.h - runs many seeds, one process each, and reports failures and detected mutants.
 */
#pragma once
#include "run_options.h"

/* All seeds of the wish; says which fail, and why.  Returns how many. */
unsigned seed_search_seeds(const struct run_options *w);
/*
 * Each planted bug is found by the seed that is known to find it, or by one of a few more: nodes
 * change, and with them what a seed comes upon.  Returns how many are not.
 */
unsigned seed_search_known(void);
/* Each planted bug, from the first seed on; the section of a page (may be NULL) says after how many
 * it was found.  Returns how many are not. */
unsigned seed_search_planted(const char *page);
