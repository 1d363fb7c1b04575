/*
 * config_paths.h - the files that settings name and a running node reads again.
 *
 * At start, before threads.
 */
#pragma once

#include "base/err.h"

/* in the environment: memcached's name for such a file */
#define CONFIG_PATHS_USERS "MEMCACHED_SASL_PWDB"

struct settings;

/* Names those from the root on that are named from here: a daemon moves to / when it is ready.
 * ERR_IO: nobody knows where we are; ERR_RANGE: such a name is too long. */
MUST_CHECK err_t config_paths_complete(struct settings *s, struct err_detail *d);
/* Logs which of them this process could read at the start and cannot any more: call it when root is
 * given up. */
void config_paths_check(const struct settings *s);
