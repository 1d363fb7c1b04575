/*
 * region_rows.h - tells in words how this node stands with a region.
 *
 * Private to node/region/. Tested in t/cluster/regions.py.
 */
#pragma once
#include "node/region/region_compare.h"

struct regions_row region_rows_make(const struct region_marks *m, const struct region_input *in,
                                    unsigned link, const struct region_compare *c);
