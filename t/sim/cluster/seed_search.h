/*
 * seed_search.h - runs many seeds, one process each, and reports failures and detected mutants.
 */
#pragma once
#include "run_options.h"

/* Runs all seeds in the options and prints each failure. Returns the number of failures. */
unsigned seed_search_seeds(const struct run_options *w);
/*
 * Runs each mutant with the seed known to detect it, then with a few more, because code changes
 * alter what a seed exercises. Returns the number of surviving mutants.
 */
unsigned seed_search_known(void);
/* Finds the first seed that detects each mutant, and writes the table to page (NULL is allowed).
 * Returns the number of surviving mutants. */
unsigned seed_search_planted(const char *page);
