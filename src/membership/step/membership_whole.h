/*
 * membership_whole.h - joins the handle and the states of all parts in one allocation.
 *
 * Private to membership_setup.c. Tests that look into a node, or copy it, include it too.
 */
#pragma once
#include "membership/agreement/membership_change.h"
#include "membership/agreement/membership_disk.h"
#include "membership/agreement/membership_facts.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_quorum.h"
#include "membership/agreement/membership_votes.h"
#include "membership/decisions/membership_config.h"
#include "membership/decisions/membership_enter.h"
#include "membership/decisions/membership_failover.h"
#include "membership/decisions/membership_leave.h"
#include "membership/decisions/membership_rights.h"
#include "membership/decisions/membership_search.h"
#include "membership/decisions/membership_slow.h"
#include "membership/decisions/membership_takeover.h"
#include "membership/decisions/membership_unreachable.h"
#include "membership/gossip/membership_barrier.h"
#include "membership/gossip/membership_clock.h"
#include "membership/gossip/membership_members.h"
#include "membership/gossip/membership_superseded.h"
#include "membership/knowledge/membership_deadline.h"
#include "membership/knowledge/membership_identity.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/knowledge/membership_start.h"
#include "membership/repair/membership_anti_entropy.h"
#include "membership/repair/membership_complete.h"
#include "membership/repair/membership_coverage.h"
#include "membership/repair/membership_former_keys.h"
#include "membership/repair/membership_stand_in.h"
#include "membership/step/membership_file.h"
#include "membership/step/membership_packet.h"
#include "membership/step/membership_sync.h"

struct membership_whole {
    struct membership handle; /* first, so that freeing it frees all */
#define PART(name, type) struct type name;
#include "membership/shared/membership_parts.def"
#undef PART
};

/* Points the handle to the states beside it, and returns it. */
static inline struct membership *
membership_whole_link(struct membership_whole *w)
{
#define PART(name, type) w->handle.name = &w->name;
#include "membership/shared/membership_parts.def"
#undef PART
    return &w->handle;
}
