/*
 * membership_former.h - finds out what has become of the nodes of this node's last run.
 */
#pragma once
#include "cluster/start_plan.h"
#include "membership/shared/membership_state.h"

/* Returns a node that makes the saved ring obsolete, or NULL. Such a node has kept running, is new,
 * serves although it was no primary, or uses a ring without this node. */
const struct member_info *membership_former_find_running(const struct membership *c);
/* True if the saved ring has a node that had ceased to serve. */
bool membership_former_has_behind(const struct membership *c);
/* Adds those nodes to the question. Returns those that may have later writes and do not serve. */
struct view_awaited membership_former_describe(const struct membership *c,
                                               struct start_question *q);
