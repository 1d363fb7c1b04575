/*
 * known_names.h - keeps the known names of logins (settings/login_names.h) over a restart.
 *
 * The file "logins" lies beside that of daemon/os/run_marker.h. Without a data directory, a memory
 * file takes precedence: it is then that file's name with ".logins".
 *
 * Main thread. Tested in t/cluster/login_rights.py.
 */
#pragma once
#include <limits.h>

struct file_watch;
struct node;

/* Starts zeroed. */
struct known_names {
    char path[PATH_MAX];        /* empty: there is no place for the file */
    const char *_Atomic wanted; /* the node's names; NULL: it has none */
    /* Of the thread that watches the file. */
    const char *saved; /* the names of the last attempt */
    int error;         /* its errno value, or 0 */
};

/* Gives the node the names of its last run. If the file is damaged, logs that; only operators then
 * have all rights. Call before clients are served. */
void known_names_load(struct known_names *k, struct node *n);
/* Lets w write the file whenever it lacks the names, and log a failure. Returns false as
 * file_watch_add() does. */
bool known_names_watch(struct known_names *k, struct file_watch *w);
/* Passes the node's names on to w if they have changed. */
void known_names_save(struct known_names *k, const struct node *n, struct file_watch *w);
