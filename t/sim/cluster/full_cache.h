/*
 * full_cache.h - checks the hits that a full cluster loses by a crash, restart, pause or drain.
 *
 * Three nodes serve the load of cache_aside.h, with four times more keys than fit, until eviction
 * has settled. A miss ratio is exact: it adds up the shares of the keys that their primary lacks.
 */
#pragma once
#include <stdint.h>

/* Runs each case with so many seeds, and prints its figures. Exits if one is beyond its limit. */
void full_cache_check(uint64_t first_seed, uint64_t seeds, bool trace);
