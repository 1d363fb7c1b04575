/*
 * pools_load.h - reads pools_file.
 *
 * Main thread. Tested in t/system/pools.py and t/cluster/pools.py.
 */
#pragma once
#include "base/err.h"

struct auth;
struct node;
struct settings;

/* Reads the file at the start, if there is one, and sets s->pools_text. */
MUST_CHECK err_t pools_load(struct settings *s, struct err_detail *d);
/* Likewise for a running node's next settings; also builds their table, and checks the change.
 * Without operators, a new tenant must be among the users, unless those are NULL. ERR_IO: a later
 * attempt may pass. */
MUST_CHECK err_t pools_load_next(struct node *n, struct settings *next, const char *path,
                                 struct auth *users, struct err_detail *d);
/* Makes a running node ask for the present content of its file. On failure nothing changes. */
MUST_CHECK err_t pools_load_again(struct node *n, struct err_detail *d);
/* Logs each tenant that is no user. That must not prevent a start: the user may be revoked. */
void pools_load_warn(const struct node *n);
