/*
 * pools_warning.h - finds pools that are valid, but probably lock a tenant out of its own keys.
 *
 * Tested in t/system/setup_warnings.py.
 */
#pragma once
#include "types/pools.h"

/* True if the pool with this id names no login, but lies inside one that does. Gets its id. */
bool pools_warning_of(const struct pools *p, unsigned id, unsigned *ret_outer);
