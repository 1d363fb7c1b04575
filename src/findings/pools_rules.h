/*
 * pools_rules.h - finds pools that are valid, but probably lack an option of the pool around them.
 *
 * Tested in t/system/setup_warnings.py.
 */
#pragma once
#include "findings/finding_list.h"
#include "types/pools.h"

/* Adds each pool that names no login inside one that does, and each that could travel and lacks the
 * option regions inside one that travels. p may be NULL. */
void pools_rules_check(struct finding_list *l, const struct pools *p);
