/*
 * takeover_duplicates.h - keeps a key out of the cluster if two old servers have it.
 *
 * One of the two values is left from an earlier list of servers or a failover, and memcached does
 * not tell which. Tested in t/cluster/takeover.py.
 */
#pragma once
#include "ctl/cli/copy_run.h"
#include "ctl/commands/takeover_mark.h"

/* Looks up the keys of the batch w->source in the cluster. Deletes those that another server's
 * takeover, or its clients, have stored, and counts them in *dropped. Sets w->is_withheld for
 * those, and for keys that have changed since the first takeover. m is as just read. */
MUST_CHECK err_t takeover_duplicates_drop(struct copy_run *w, const struct takeover_mark *m,
                                          uint64_t *dropped, struct err_detail *d);
