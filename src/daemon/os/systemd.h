/*
 * systemd.h - implements systemd socket activation and status notification.
 *
 * Does nothing without systemd's environment variables.  Main thread.  Tested in
 * t/system/handover.py.
 */
#pragma once
#include "base/clock.h"

#define SYSTEMD_SOCKETS_MAX 64

struct systemd_sockets {
    unsigned count;
    int      fd[SYSTEMD_SOCKETS_MAX];
};

/* Lists the inherited sockets.  *ret_held has those with the name that systemd_hold() gives, and
 * *ret_others the rest.  Works once: it unsets the variables, so that no child inherits them. */
void systemd_sockets(struct systemd_sockets *ret_held, struct systemd_sockets *ret_others);

/* Asks systemd to pass the socket to the next process, if the unit has a file descriptor store. */
void systemd_hold(int fd);
/* Asks systemd to close all those sockets. */
void systemd_release(void);

/* Sends one or more lines such as "READY=1" or "STOPPING=1". */
void systemd_notify(const char *state);

/* Reports the begin of a reload, which "READY=1" ends.  Only while the service is ready. */
void systemd_notify_reloading(void);

/* Sets a status with this reason that keeps magpied.service from restarting the process. */
void systemd_notify_no_restart(const char *reason);

/* Returns the timeout for "WATCHDOG=1", or 0 if there is none.  Also works once. */
usec_t systemd_watchdog(void);
