/*
 * own_wait.h - times the commands of a node's own clients that wait for flash, the log or replicas.
 *
 * For "stats apps", the wait replaces the length of the loop iteration (latency.h).
 *
 * All calls: the worker's thread. Tested in t/cluster/apps.py and t/unit/node/wal/wal_wait.c.
 */
#pragma once
#include "node/core/worker.h"

#define OWN_WAIT_SLOW_USUAL (10 * USEC_PER_MSEC) /* the limit without slow_log */

/* Returns the duration above which a command is slow. */
static inline usec_t
own_wait_slow_limit(const struct worker *w)
{
    usec_t limit = SETTINGS_LIVE(w->node->settings->log.slow_log);

    return limit != 0 ? limit : OWN_WAIT_SLOW_USUAL;
}

/* Reports that the replies to so many commands of this iteration wait. */
static inline void
own_wait_begin(struct worker *w, uint32_t commands)
{
    w->indirect += commands;
    w->is_plain_turn = false;
}

/* Records their wait. what: its name among the slow commands, such as "(flash)". */
void own_wait_end(struct worker *w, const char *what, usec_t took, uint32_t commands);
/* The same, and names this node as the cause of a long wait. commands may be 0. */
void own_wait_end_disk(struct worker *w, const char *what, usec_t took, uint32_t commands);
/* Adds the mean wait of the unblocked clients to one command each. Call after an iteration of
 * this length if w->unblocked is above 0. */
void own_wait_unblocked(struct worker *w, usec_t took);
