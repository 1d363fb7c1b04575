/*
 * pause_watch.h - notices that the process did not run, logs it, and records it for "stats apps".
 *
 * A thread does nothing but sleep for DELAY_CAUSE_TICK, so only a pause makes it late. It rests
 * while the workers do, and on a gateway without clients, to save CPU. Then only SIGCONT reveals a
 * pause, but not its length. Nothing but statistics depends on this; failover has heartbeat.h.
 *
 * Main thread, unless noted. Tested in t/cluster/apps.py.
 */
#pragma once
#include "net/loop.h"

struct node;

/* Stores both pointers. Returns NULL if out of memory or threads. */
struct pause_watch *pause_watch_start(struct node *n, struct loop *loop);
/* Reports that a worker runs. Call at least once a second while it does. NULL is allowed.
 * Any thread. */
void pause_watch_keep(struct pause_watch *p);
/* Frees it. NULL is allowed. */
void pause_watch_stop(struct pause_watch *p);
