/*
 * cluster_rules.h - decides the findings that follow from one reply to "stats cluster".
 *
 * The reply may come from any release.  Tested in t/unit/findings/verdict.c.
 */
#pragma once
#include "findings/finding_list.h"

/* Adds the findings, however long they have lasted.  The list's process has given the reply. */
void cluster_rules_apply(struct finding_list *l, struct slice cluster);
/* Adds only those about the cluster's settings. */
void cluster_rules_apply_settings(struct finding_list *l, struct slice cluster);
/* Returns the finding about the majority and quorum keys, or FINDINGS if there is none. */
enum finding_id cluster_rules_quorum(struct slice cluster);
/* True if a node is isolated only because it has just started alone: cluster/isolation.h. */
bool cluster_rules_awaits_calls(struct slice cluster);
/* Adds a crash from the rows "crashes" and "last_crash", which may be empty. */
void cluster_rules_add_crash(struct finding_list *l, struct slice node, struct slice crashes,
                             struct slice last);
