/*
 * pools_rules.h - finds pools that are valid, but probably do not have the intended effect.
 *
 * Tested in t/system/setup_warnings.py and t/scenarios/team_changes.py.
 */
#pragma once
#include "findings/finding_list.h"
#include "types/pools.h"

/* Adds each pool that lacks the logins, the option regions or the longer lag of a pool from which
 * it takes keys. p may be NULL. */
void pools_rules_check(struct finding_list *l, const struct pools *p);
/* Adds each tenant to which asked gives a right that in_force does not. Both may be NULL. cause
 * says why asked is not in force. */
void pools_rules_check_grants(struct finding_list *l, const struct pools *in_force,
                              const struct pools *asked, const char *cause);
