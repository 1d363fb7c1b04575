/*
 * vfs.h - a directory and its files, as far as a log needs them: ten calls.
 *
 * The system's own is vfs_open(); tests have others, which tear, lose and reorder what was not
 * synced, are full, broken or slow.  Names are those of files in the directory.  rename, remove and
 * list also know "FOLDER/NAME", for a folder in it whose name begins with VFS_FOLDER: it is made
 * when a file is renamed into it, can be renamed, and is removed with its last file.
 *
 * Calls return 0 or an errno value.  Any thread, but one file is one thread's at a time, unless it
 * is only read.
 */
#pragma once
#include "base/err.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define VFS_FOLDER "aside-" /* see disk/quarantine.h */

struct vfs;
struct vfs_file;

enum vfs_mode {
    VFS_READ,
    VFS_CREATE, /* for writing too; EEXIST if there is one */
    VFS_EAGER,  /* ... and it goes to the disk as it grows: a sync has little left to do; but
                 * a write may have to wait for the disk */
    VFS_STREAM, /* ... and does not stay in memory: for much that is not read soon */
};

typedef void vfs_list_fn(void *arg, const char *name, uint64_t bytes);

struct vfs_ops {
    int (*open)(struct vfs *v, const char *name, enum vfs_mode mode, struct vfs_file **ret);
    /* Says nothing of what was not synced.  NULL is fine. */
    void (*close)(struct vfs_file *f);
    /* May write less than was given, as the system may; 0 bytes and no error is ENOSPC. */
    int (*write)(struct vfs_file *f, const struct iovec *iov, int count, uint64_t offset,
                 size_t *ret_written);
    /* Less than was asked for: the end of the file. */
    int (*read)(struct vfs_file *f, void *room, size_t bytes, uint64_t offset, size_t *ret_read);
    /* What was written is on the disk.  After an error nobody knows what is, and the same call may
     * say that all is well: write it again, elsewhere. */
    int (*sync)(struct vfs_file *f);
    int (*rename)(struct vfs *v, const char *from, const char *to);
    int (*remove)(struct vfs *v, const char *name);
    /* Other folders are left out.  each() may remove or rename what it is told. */
    int (*list)(struct vfs *v, vfs_list_fn *each, void *arg);
    /* Files that were made, renamed and removed are so on the disk, too. */
    int (*sync_names)(struct vfs *v);
    /* Keeps other processes out until the vfs is closed; EWOULDBLOCK: one is in.  EACCES, EROFS and
     * the like: nothing can be written here. */
    int (*lock)(struct vfs *v);
};

/* What every vfs begins with. */
struct vfs {
    const struct vfs_ops *ops;
    const char *path; /* for people */
};

/* The system's directory; it is made if make is set and it is missing.  Gives. */
MUST_CHECK err_t vfs_open(const char *path, bool make, struct vfs **ret, struct err_detail *d);
/* Of vfs_open().  NULL is fine. */
void vfs_close(struct vfs *v);

/* Writes all of it, in as many calls as it takes, and changes the spans meanwhile.  *ret_written:
 * how much of it was, also on failure. */
MUST_CHECK int vfs_write_all(struct vfs *v, struct vfs_file *f, struct iovec *iov, int count,
                             uint64_t offset, uint64_t *ret_written);
