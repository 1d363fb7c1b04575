/*
 * usage_rules.h - decides the findings about pools and prefixes, from the sums of all nodes.
 *
 * Tested in t/unit/findings/verdict.c and t/integration/dashboard_pools.py.
 */
#pragma once
#include "encoding/pool_sum.h"
#include "encoding/prefix_report.h"
#include "findings/finding_list.h"

/* Finds pools at level all or quorum that lose items, or that no key belongs to. */
void usage_rules_apply_pools(struct finding_list *l, const struct pool_sum *pools);
/* Finds a prefix that pushes other keys out, fills the memory for few hits, or has stampedes or
 * waits in vain. */
void usage_rules_apply_prefixes(struct finding_list *l, const struct prefix_report *prefixes,
                                const struct pool_sum *pools);
