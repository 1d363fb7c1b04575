/*
 * renewal.h - reloads settings, users, pools, keys and certificates when they change, or on SIGHUP.
 *
 * Files that belong together, such as a certificate and its key, form a group.  The main thread
 * loads a group once its content is new, has stopped changing and looks complete
 * (os/watched_file.h).  It does so only right after os/file_watch.h has read the files, and gets
 * their bytes from os/input_file.h.  A group that cannot be loaded is logged once, and counts in
 * the metric files_not_loaded.
 *
 * Main thread.  Tested in t/system/renewal.py, t/scenarios/renewal_faults.py,
 * t/cluster/renewed_keys.py and t/scenarios/renewed_keys_faults.py.
 */
#pragma once

struct renewal;
struct settings;

/* The users of the files.  Each of the last four is NULL if the server has no such part. */
struct renewal_parts {
    struct loop *loop;
    struct node *node;
    struct file_watch *files;
    struct config_reload *reload;
    struct client_certs *certs;
    struct peer_auth *peer_auth;
    struct cluster_io *gossip;
    struct gateway_io *gateway;
};

/* Records the content of the files.  Call before they are first loaded, so that no change is
 * missed.  Stores the paths of s.  Returns NULL if out of memory. */
struct renewal *renewal_new(const struct settings *s);
/* Lets parts->files watch the files.  Copies parts.  Returns false as file_watch_add() does. */
bool renewal_start(struct renewal *r, const struct renewal_parts *parts);
/* Call after file_watch_free().  NULL is allowed. */
void renewal_free(struct renewal *r);

/* Loads the groups that are due.  Call after each loop iteration.  Returns true if that has ended
 * a renewal_force(), apart from a key file that hangs. */
bool renewal_poll(struct renewal *r);
/* Lets all files be loaded, also those that are unchanged or look incomplete.  For SIGHUP. */
void renewal_force(struct renewal *r);
/* Warns if the certificate shown to other nodes expires soon, and sets its metrics. */
void renewal_check_peer_cert(struct node *n, const struct peer_auth *auth);
