/*
 * pools_regions.h - derives from a table of pools what the other regions need of it.
 *
 * Tested in t/unit/settings/region_list.c.
 */
#pragma once
#include "types/pools.h"

/* Sets has_regions, regions_digest and region. The table is complete otherwise. */
void pools_regions_finish(struct pools *t);
