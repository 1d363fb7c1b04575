/*
 * known_members.h - keeps the members that a gateway or a node without a data directory has known.
 *
 * The next run calls them in case its seeds are gone. The file has to outlast a reboot, so it is
 * ".members-PORT" in systemd's $STATE_DIRECTORY. Without that, it lies beside the file of
 * daemon/os/run_marker.h. Its bytes are those of membership/last_run.h or gateway/gateway_former.h.
 *
 * Main thread. Tested in t/cluster/remembered.py.
 */
#pragma once
#include "base/slice.h"
#include "base/spin.h"

#include <limits.h>

#define KNOWN_MEMBERS_BYTES 4096u

struct file_watch;
struct settings;

struct known_members_bytes {
    size_t len;
    char ptr[KNOWN_MEMBERS_BYTES];
};

/* Starts zeroed. */
struct known_members {
    char path[PATH_MAX]; /* empty: there is no file */
    struct spin lock;    /* protects changes of the next one, and reads by other threads */
    struct known_members_bytes wanted;
    int error; /* of the last write, or 0. Of the thread that watches the file */
};

/* Reads the file if this process needs one. A file that cannot be read counts as empty. */
void known_members_load(struct known_members *k, const struct settings *s);
/* Returns the bytes of the last run. Valid until known_members_save(). */
struct slice known_members_last(const struct known_members *k);
/* Lets w write the file whenever it lacks the members. Returns false as file_watch_add() does. */
bool known_members_watch(struct known_members *k, struct file_watch *w);
/* Passes the bytes on to w if they have changed. */
void known_members_save(struct known_members *k, struct slice bytes, struct file_watch *w);
