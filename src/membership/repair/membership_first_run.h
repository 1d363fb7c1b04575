/*
 * membership_first_run.h - finds out whether writes from after this node's last run are lost.
 *
 * Any node that served on may have written a key, as an owner or as the fallback. Each announces
 * since which run its data directory has all its writes. The saved ring names the run that served
 * then. node/replication/resync/last_stop.h judges the records by the result.
 *
 * A node that waits without any files announces a run after its present one. The nodes that stopped
 * before it then know that they must not wait for it in turn.
 *
 * Tested in t/unit/membership/membership_stopped.c.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

/* True if other nodes served after its last run, and no round has judged its records since. */
bool membership_first_run_has_to_judge(const struct membership *c);
/* True if it may serve although no round has verified or dropped the records of its last run. If it
 * has to judge them, the ownership walk has to hide them first. */
bool membership_first_run_may_serve(const struct membership *c);
/* True if this node has no files of its cluster, and no node serves. It then waits: its misses
 * could free locks that clients hold. */
bool membership_first_run_lacks_files(const struct membership *c);
/* Sets v->lacks_later_writes. */
void membership_first_run_instruct(struct membership *c, struct view *v);
