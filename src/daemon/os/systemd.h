/*
 * systemd.h - the service manager that started us: sockets it holds, and what it is told.
 *
 * The protocol is some environment variables and datagrams; without them
 * nothing happens.  Main thread.
 */
#pragma once
#include "base/clock.h"

/*
 * The listening sockets that were handed over: *ret_first is the first
 * descriptor, the return value how many.  Once only: the variables are removed, so that
 * no child believes they are its own.
 */
int systemd_sockets(int *ret_first);

/* Tells the manager: "READY=1", "STOPPING=1", one or several lines. */
void systemd_notify(const char *state);

/* It ends a process from which it does not hear "WATCHDOG=1" for so long; 0: it does not wait.
 * Once only, likewise. */
usec_t systemd_watchdog(void);
