/*
 * config_paths.h - resolves and checks the paths of files that a running node reloads.
 *
 * Call before threads start.  Tested in t/system/privileges.py.
 */
#pragma once

#include "base/err.h"

/* memcached's environment variable for the password file. */
#define CONFIG_PATHS_USERS "MEMCACHED_SASL_PWDB"

struct settings;

/* Makes relative paths absolute, because a daemon changes to /. ERR_IO: unknown working
 * directory; ERR_RANGE: path too long. */
MUST_CHECK err_t config_paths_complete(struct settings *s, struct err_detail *d);
/* Logs the files that have become unreadable.  Call after dropping privileges. */
void config_paths_check(const struct settings *s);
