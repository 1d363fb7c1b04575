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

#define DISK_SECTOR 512u /* bytes; the unit of atomic writes */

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
    struct vfs vfs; /* passed to the code under test */

    uint64_t room;       /* capacity in bytes, then ENOSPC; 0: unlimited */
    bool     cuts;       /* writes are randomly short */
    bool     wipes;      /* a growing file never exposes a removed file's data */
    /* The in-th call of this kind from now on fails once with error; 0: none. A failed sync loses
     * some written data, and the next sync does not report that. */
    struct {
        uint64_t in;
        int      error;
    } fail[DISK_CALLS];
    /* Power fails after this many more calls; 0: never. Later calls fail with EIO and change
     * nothing, until disk_crash(). */
    uint64_t power;
    bool     is_off; /* that has happened; setting it also stops the calls of a killed process */
    /* Called before each call, in its thread, to observe or delay it. name may be NULL. */
    void (*hook)(void *arg, enum disk_call call, const char *name, size_t bytes);
    void *hook_arg;

    uint64_t calls[DISK_CALLS]; /* so far, those that failed as well */
    uint64_t written;           /* bytes so far */

    /* Private. */
    pthread_mutex_t lock;
    struct rng rng;
    unsigned age; /* crashes so far; a crash invalidates open files */
    struct disk_body *bodies;
    struct disk_name *names;   /* as calls see them */
    struct disk_name *kept;    /* ... as they are on the disk */
    struct disk_change *changes; /* to names, since the last sync_names() */
};

/* Creates an empty disk. */
void disk_init(struct disk *d, uint64_t seed);
/* No file may be open. */
void disk_fini(struct disk *d);
/* Simulates a power loss, which loses part of the unsynced data. Open files can only be closed
 * afterwards. Pending faults are cleared. */
void disk_crash(struct disk *d);
/* Simulates a killed process. Unsynced data stays visible and stays unsynced. Data lost by a failed
 * sync disappears. */
void disk_restart(struct disk *d);

/* -- direct, durable changes for tests --------------------------------------------------------- */

/* Returns the file's size, or -1 if it does not exist. */
int64_t disk_size(struct disk *d, const char *name);
/* Writes bytes; creates or extends the file as needed. */
void disk_patch(struct disk *d, const char *name, uint64_t offset, const void *bytes, size_t n);
/* Truncates an existing file. */
void disk_cut(struct disk *d, const char *name, uint64_t bytes);
/* Returns the file's disk_size() bytes, or NULL if it does not exist. Valid until the next call. */
const char *disk_bytes(struct disk *d, const char *name);
