/*
 * client_sweep.h - closes the connections of one worker that have timed out or lost their access.
 *
 * A timer checks them once a second, while any may need it.  All calls: the worker's thread.
 * Tested in t/system/limits.py and t/system/live_limits.py.
 */
#pragma once

struct client_conn;
struct client_conns;

void client_sweep_init(struct client_conns *all);
/* Starts the timer if this new connection needs it. */
void client_sweep_watch(struct client_conns *all, const struct client_conn *c);
/* Applies changed settings to the open connections. */
void client_sweep_follow_settings(struct client_conns *all);
