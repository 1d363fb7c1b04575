/*
 * known_guards.h - remembers how a process was protected, so that a lost line does not open it.
 *
 * A configuration cannot tell a lost line from one that it never had. So a file records that the
 * process has required logins beside operators, or was a tenant's gateway only for its own machine.
 * Only the file's existence counts. `magpiectl install` writes it for a machine's first start.
 *
 * The file is in $STATE_DIRECTORY, which outlasts a reboot. Without that, the file for logins lies
 * beside that of daemon/os/run_marker.h.
 *
 * Main thread. Tested in t/scenarios/lost_lines.py.
 */
#pragma once
#include <limits.h>

struct file_watch;
struct node;
struct settings;

struct known_guard {
    char path[PATH_MAX];    /* empty: there is no place for the file */
    _Atomic bool is_wanted; /* the process has this protection */
    /* Of the thread that watches the file. */
    bool is_own; /* the process has found or wanted the file, and so may remove it */
    int error;   /* errno value of the last write, or 0 */
};

/* Starts zeroed. */
struct known_guards {
    struct known_guard logins, loopback;
    bool has_set_listen;
};

/* Sets listen to loopback if a gateway has lost that setting. Call before ports are opened. */
void known_guards_keep_loopback(struct known_guards *k, struct settings *s);
/* Tells the node if it has required logins. Call as the final user, before clients are served. */
void known_guards_keep_logins(struct known_guards *k, struct node *n);
/* Logs a change of listen, and lets w write and remove the files.
 * Returns false as file_watch_add() does. */
bool known_guards_watch(struct known_guards *k, const struct node *n, struct file_watch *w);
/* Follows a change of the settings. */
void known_guards_follow(struct known_guards *k, const struct node *n, struct file_watch *w);
