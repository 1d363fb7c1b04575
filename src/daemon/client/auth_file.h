/*
 * auth_file.h - loads the password file and logs failed logins.
 *
 * The file is read at startup, before privileges are dropped, and again as the unprivileged
 * user.  Tested in t/system/auth.py.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "daemon/os/log_limit.h"
#include <stdint.h>

struct auth;
struct node;
struct settings;
struct worker;

/* Returns the path of the password file, or NULL. */
const char *auth_file_path(const struct settings *s);
/* Loads the users that s configures; *ret is NULL if there are none, or on failure.  The caller
 * frees the result with auth_free().  Main thread. */
MUST_CHECK err_t auth_file_open(const struct settings *s, struct auth **ret, struct err_detail *d);
/* Reloads the file and logs a success.  An invalid file changes nothing.  Main thread. */
MUST_CHECK err_t auth_file_reload(struct node *n, struct err_detail *d);

/* Logs the failed logins of this loop iteration, rate limited.  The worker's thread. */
void auth_file_turn(struct log_limit *l, struct worker *w);
