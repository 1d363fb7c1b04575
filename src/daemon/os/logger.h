/*
 * logger.h - writes and rotates the log in a thread, so that no event loop blocks on it.
 *
 * Lines are buffered.  If the output is slow or full, they are dropped, and their count is logged
 * later.  There is one logger per process.  Main thread.  Tested in t/system/inside.py.
 */
#pragma once
#include "base/err.h"
#include "settings/settings.h"
#include <stdbool.h>
#include <sys/types.h>

/* Directs the log to standard error or s->log_file.  Writes block until logger_start().  The
 * file is opened as owner, the user that will reopen it; (uid_t)-1: the current user. */
MUST_CHECK err_t logger_open(const struct settings_log *s, uid_t owner, gid_t group,
                             struct err_detail *d);
/* Starts the thread.  Call after dropping privileges and before other threads start. */
MUST_CHECK err_t logger_start(struct err_detail *d);
/* True if lines go to a file. */
bool logger_has_file(void);
/* Reopens the file after external rotation.  Does not block. */
void logger_reopen(void);
/* Flushes for up to two seconds, then directs the log to standard error again.  Allowed if the
 * logger was never opened or started. */
void logger_stop(void);
