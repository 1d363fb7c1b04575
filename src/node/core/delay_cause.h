/*
 * delay_cause.h - decides whether another node or this process has delayed a command.
 *
 * A process that did not run finds all its requests late. So a thread of the daemon records when
 * the process runs (daemon/pause_watch.h), and a wait that is largely such a gap is blamed on the
 * process itself.
 *
 * Tested in t/unit/node/core/app_stats.c and t/cluster/apps.py.
 */
#pragma once
#include "types/app_report.h"

#define DELAY_CAUSE_TICK (50 * USEC_PER_MSEC)
#define DELAY_CAUSE_GAP  (2 * DELAY_CAUSE_TICK) /* between two ticks: the process did not run */

struct node;
struct worker;

/* Records a wait for a node that ends now, if it is long. Returns false if this process has
 * caused it. The worker's thread. */
bool delay_cause_note(struct worker *w, node_id node, enum app_cause cause, usec_t took);
/* Records that this process has kept commands waiting. Any thread. */
void delay_cause_note_own(const struct node *n, enum app_cause cause, usec_t ended, usec_t took);
