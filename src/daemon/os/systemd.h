/*
 * systemd.h - implements systemd socket activation and status notification.
 *
 * Does nothing without systemd's environment variables.  Main thread.  Tested in
 * t/system/handover.py.
 */
#pragma once
#include "base/clock.h"

/* Returns the number of inherited listening sockets; *ret_first is the first descriptor.  Works
 * once: it unsets the variables, so that no child inherits them. */
int systemd_sockets(int *ret_first);

/* Sends one or more lines such as "READY=1" or "STOPPING=1". */
void systemd_notify(const char *state);

/* Reports the begin of a reload, and its end.  Only between "READY=1" and "STOPPING=1". */
void systemd_notify_reloading(void);
void systemd_notify_reloaded(void);

/* Sets a status with this reason that keeps magpied.service from restarting the process. */
void systemd_notify_no_restart(const char *reason);

/* Returns the timeout for "WATCHDOG=1", or 0 if there is none.  Also works once. */
usec_t systemd_watchdog(void);
