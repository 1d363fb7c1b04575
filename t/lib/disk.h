/*
 * disk.h - simulates a directory in memory that can crash, fill up, fail or be slow.
 *
 * Written data is readable at once, but a crash keeps only what a real disk may keep: any sectors
 * of unsynced writes, any part of a file's growth, and any creations, renames and removals since
 * the last sync_names(), in any order. A lost sector of a file's growth holds zeros, or a removed
 * file's data. The seed decides, so a run can be repeated.
 *
 * Calls of the vfs: any thread. Other calls and changes of the fields: only while no call runs.
 */
#pragma once
#include "base/rng.h"
#include "disk/vfs.h"
#include <pthread.h>

#define DISK_SECTOR 512u /* bytes: what is written whole or not at all */

enum disk_call {
    DISK_OPEN,
    DISK_WRITE,
    DISK_READ,
    DISK_SYNC,
    DISK_RENAME,
    DISK_REMOVE,
    DISK_LIST,
    DISK_SYNC_NAMES,
    DISK_LOCK,
    DISK_CALLS
};

struct disk {
    struct vfs vfs; /* what is given to the code under test */

    uint64_t room;       /* bytes of all files together, then ENOSPC; 0: endless */
    bool     cuts;       /* writes take a part of what they are given, by chance */
    bool     wipes;      /* a file's growth never shows what a removed file had there, as most file
                            systems have it */
    /* The so-manieth call of this kind from now on fails with error, once; 0: none.  A sync that
     * fails has lost some of what was written, and the next one knows nothing of it. */
    struct {
        uint64_t in;
        int      error;
    } fail[DISK_CALLS];
    /* After so many more calls of any kind the power is off: all others fail with EIO and change
     * nothing, until disk_crash().  0: never. */
    uint64_t power;
    /* Called before each call, in its thread: to look, or to take its time.  name may be NULL. */
    void (*hook)(void *arg, enum disk_call call, const char *name, size_t bytes);
    void *hook_arg;

    uint64_t calls[DISK_CALLS]; /* so far, those that failed as well */
    uint64_t written;           /* bytes so far */

    /* The rest is the disk's own. */
    pthread_mutex_t lock;
    struct rng rng;
    bool     is_off;
    unsigned age; /* crashes so far: files that were open before one are of no use */
    struct disk_body *bodies;
    struct disk_name *names;   /* as calls see them */
    struct disk_name *kept;    /* ... as they are on the disk */
    struct disk_change *changes; /* to names, since the last sync_names() */
};

/* An empty one. */
void disk_init(struct disk *d, uint64_t seed);
/* With no file open. */
void disk_fini(struct disk *d);
/* The machine stops and starts again: what was not synced is lost, in part.  Files that were open
 * can only be closed; faults that were set are gone. */
void disk_crash(struct disk *d);
/* Only the process was killed, and another one starts: everything is as it saw it, but not on the
 * disk for that; and what a failed sync has lost is lost. */
void disk_restart(struct disk *d);

/* -- what tests do to files, as if it had always been so
 * ----------------------------------------- */

/* Bytes of the file; -1: there is none. */
int64_t disk_size(struct disk *d, const char *name);
/* Writes, makes and lengthens as needed. */
void disk_patch(struct disk *d, const char *name, uint64_t offset, const void *bytes, size_t n);
/* Cuts the file that is there to so many bytes. */
void disk_cut(struct disk *d, const char *name, uint64_t bytes);
/* Returns the file's disk_size() bytes, or NULL if it does not exist. Valid until the next call. */
const char *disk_bytes(struct disk *d, const char *name);
