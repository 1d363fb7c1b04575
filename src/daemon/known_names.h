/*
 * known_names.h - keeps the known names of logins (settings/login_names.h) over a restart.
 *
 * The file "logins" lies beside that of daemon/os/run_marker.h. Without a data directory, a memory
 * file takes precedence: it is then that file's name with ".logins".
 *
 * Main thread. Tested in t/cluster/login_rights.py.
 */
#pragma once
#include "net/loop.h"

#include <limits.h>

struct node;

/* Starts zeroed. */
struct known_names {
    char path[PATH_MAX];   /* empty: there is no place for the file */
    const char *saved;     /* the names of the last attempt */
    int error;             /* its errno value, or 0 */
    struct ev_timer timer; /* for known_names_check() */
};

/* Gives the node the names of its last run. If the file is damaged, logs that; only operators then
 * have all rights. Call before clients are served. */
void known_names_load(struct known_names *k, struct node *n);
/* Saves the node's names if they have changed, and from then on checks the file each second. Logs a
 * failure. */
void known_names_save(struct known_names *k, const struct node *n, struct loop *loop);
/* Saves the names again if another program has removed or changed the file. */
void known_names_check(struct known_names *k);
