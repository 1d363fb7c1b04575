/*
 * pools_rules.h - finds pools that are valid, but probably lack an option of the pool around them.
 *
 * Tested in t/system/setup_warnings.py.
 */
#pragma once
#include "findings/finding_list.h"
#include "types/pools.h"

/* Adds each pool that lacks the logins, the option regions or the longer lag of a pool from which
 * it takes keys. p may be NULL. */
void pools_rules_check(struct finding_list *l, const struct pools *p);
