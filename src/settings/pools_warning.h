/*
 * pools_warning.h - finds pools that are valid, but probably lack an option of the pool around
 * them.
 *
 * Tested in t/system/setup_warnings.py.
 */
#pragma once
#include "types/pools.h"

/* True if the pool with this id names no login, but lies inside one that does. Gets its id. */
bool pools_warning_of_tenants(const struct pools *p, unsigned id, unsigned *ret_outer);
/* Likewise if it could travel and lacks the option regions, but lies inside a pool that travels. */
bool pools_warning_of_regions(const struct pools *p, unsigned id, unsigned *ret_outer);
