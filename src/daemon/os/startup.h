/*
 * startup.h - sets up the process: resource limits, daemon mode, log file, privileges.
 *
 * Functions that return int log their error and return an exit code, or 0.  Main thread.  Tested in
 * t/system/process.py.
 */
#pragma once
#include "base/err.h"
#include "daemon/os/privileges.h"
#include "settings/settings.h"

struct startup {
    struct settings  *settings;
    struct privileges privileges;
    int               ready; /* descriptor on which the parent of a daemon waits, or -1 */
};

/* Logs why the start failed, also to standard error.  Returns code. */
int startup_fail(const struct err_detail *d, int code);
/* The same for a port or directory; returns EX_OSERR.  Tells systemd if a restart cannot help. */
int startup_fail_to_open(err_t e, const struct err_detail *d);
/* The first step.  reserved: descriptors needed besides those of clients. */
int startup_prepare(struct startup *st, size_t reserved);
/* Does the last things that need root: locks memory, writes the pid file, hands over the socket. */
int startup_finish_as_root(struct startup *st);
/* Drops privileges, enters the sandbox and starts the log thread. */
int startup_confine(struct startup *st);
/* Lets the parent of a daemon exit with success. */
void startup_detach(struct startup *st);
/* Returns $TMPDIR if that is an absolute path, else /var/tmp. */
const char *startup_temporary_folder(void);
