/*
 * logger.h - where the log goes: a thread writes it, so that no loop ever waits for a disk, a pipe
 * or a terminal.
 *
 * Lines wait in memory; what there is no room for, because a disk is slow or full, is lost and
 * counted, and the log says so when it goes on.  There is one log in a process.  All calls: main.
 */
#pragma once
#include "base/err.h"
#include "settings/settings.h"
#include <stdbool.h>
#include <sys/types.h>

/*
 * Lines go to standard error or s->log_file from now on, as s says, but whoever has one waits for
 * it.  The file is opened as owner, who has to do it again; (uid_t)-1: nobody else.
 */
MUST_CHECK err_t logger_open(const struct settings_log *s, uid_t owner, gid_t group,
                             struct err_detail *d);
/* Starts the thread: before others, and after root was given up. */
MUST_CHECK err_t logger_start(struct err_detail *d);
/* True if lines go to a file. */
bool logger_has_file(void);
/* That was moved away: begins a new one, soon.  Does not wait. */
void logger_reopen(void);
/* Writes what waits, unless that takes more than a second or two; then lines go to standard error
 * again.  Fine if it was not started, or opened. */
void logger_stop(void);
