/*
 * config_guard_pools.h - refuses a new pools_file that would give a tenant all rights.
 *
 * Unlike config_guard.h, it needs no lock, because only the main thread loads that file.
 * Tested in t/system/pools.py and t/cluster/tenants_live.py.
 */
#pragma once
#include "base/err.h"

struct node;
struct node_pools_table;

/* Checks the change from the pools that the node asks for to next. */
MUST_CHECK err_t config_guard_pools_check(const struct node *n, const struct node_pools_table *next,
                                          struct err_detail *d);
