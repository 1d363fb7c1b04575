/*
 * config_reload.h - reads the configuration file again, and logs changed settings.
 *
 * A reload applies each LIVE setting if its line has changed since the last read; a removed line
 * means the default.  The environment and the arguments still win.  A value from "config set" stays
 * until its line changes, because log rotation sends SIGHUP too.  A file with which the node would
 * not start changes nothing.
 *
 * Main thread.  Tested in t/system/live_settings.py.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include <stdbool.h>

struct config_reload;
struct node;
struct settings;

/* Copies s, as options_read() left it.  Returns NULL if out of memory. */
struct config_reload *config_reload_new(const struct settings *s);
void config_reload_free(struct config_reload *r);

/* Reloads the file.  Logs lines that have no effect. */
MUST_CHECK err_t config_reload_run(struct config_reload *r, struct node *n, struct err_detail *d);
/* Logs the changes since the last call, from any source.  True if there were any. */
bool config_reload_log(struct config_reload *r, struct node *n, usec_t now);
/* Warns if compression=auto was given but cannot work, once for each cause.  config_reload_log()
 * does that too. */
void config_reload_warn(struct config_reload *r, struct node *n);
/* True if a count of unlogged changes is due: call config_reload_log() again in a second. */
bool config_reload_has_missed(const struct config_reload *r);
