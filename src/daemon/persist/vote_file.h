/*
 * vote_file.h - saves a cluster node's votes in the data directory, and confirms each save.
 *
 * Changes of the ring wait for it, so it has its own thread. The file is the bytes of
 * membership_disk.h and their hash (8 bytes, little-endian). If it cannot be written, it
 * is removed: a node without votes is safe, one with outdated votes is not.
 * The file votes.origin holds its own struct vfs_identity, which no longer fits in a copy.
 *
 * Main thread, unless noted. Tested in t/unit/daemon/persist/vote_file.c and
 * t/scenarios/quorum.py.
 */
#pragma once
#include "base/slice.h"
#include "disk/datadir.h"

struct vote_file;

struct vote_file_config {
    struct datadir *dir; /* not owned */
    /* The file has no votes from before that save. In the thread. */
    void          (*saved)(void *arg, uint64_t number);
    void           *arg;
};

/* Reads the file and starts the thread. A damaged file is logged and counts as empty. The caller
 * frees *ret with vote_file_close(). */
MUST_CHECK err_t vote_file_open(const struct vote_file_config *config, struct vote_file **ret,
                                struct err_detail *d);
/* Returns the votes of the last run. Valid until vote_file_close(). */
struct slice vote_file_last(const struct vote_file *f);
/* Saves a copy of the votes, unless later ones replace them first. number: rises with each call. */
void vote_file_save(struct vote_file *f, struct slice votes, uint64_t number);
/* Lets the thread write the votes again if another program has removed or changed the file. For
 * daemon/os/file_watch.h; arg is the struct vote_file. */
void vote_file_check(void *arg);
/* Ends the thread after the pending save. NULL is allowed. */
void vote_file_close(struct vote_file *f);
