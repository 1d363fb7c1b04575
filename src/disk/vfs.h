/*
 * vfs.h - abstracts the file operations on a data directory, so that tests can inject faults.
 *
 * Names are relative to the directory. rename, remove and list also support "FOLDER/NAME" if FOLDER
 * starts with VFS_FOLDER. Such a folder is created by renaming a file into it, can be renamed, and
 * is removed with its last file.
 *
 * Calls return 0 or an errno value. Any thread, but only one at a time for a file being written.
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
    VFS_CREATE, /* read and write; EEXIST if the file exists */
    VFS_EAGER,  /* also starts writeback early: syncs are shorter, but writes may block */
    VFS_STREAM, /* also drops written data from the page cache */
};

typedef void vfs_list_fn(void *arg, const char *name, uint64_t bytes);

struct vfs_ops {
    int (*open)(struct vfs *v, const char *name, enum vfs_mode mode, struct vfs_file **ret);
    /* Does not report errors of unsynced data. NULL is allowed. */
    void (*close)(struct vfs_file *f);
    /* Short writes are possible; 0 bytes without an error means ENOSPC. */
    int (*write)(struct vfs_file *f, const struct iovec *iov, int count, uint64_t offset,
                 size_t *ret_written);
    /* A short read means end of file. */
    int (*read)(struct vfs_file *f, void *room, size_t bytes, uint64_t offset, size_t *ret_read);
    /* Makes written data durable. After an error a retry may falsely succeed: write the data
     * again to another file. */
    int (*sync)(struct vfs_file *f);
    int (*rename)(struct vfs *v, const char *from, const char *to);
    int (*remove)(struct vfs *v, const char *name);
    /* Skips other folders. each() may remove or rename its file. */
    int (*list)(struct vfs *v, vfs_list_fn *each, void *arg);
    /* Makes creations, renames and removals durable. */
    int (*sync_names)(struct vfs *v);
    /* Locks out other processes until the vfs is closed. EWOULDBLOCK: already locked. EACCES,
     * EROFS and similar: not writable. */
    int (*lock)(struct vfs *v);
};

/* First member of every implementation. */
struct vfs {
    const struct vfs_ops *ops;
    const char *path; /* for messages */
};

/* Opens a real directory; make: creates it if missing. Free with vfs_close(). */
MUST_CHECK err_t vfs_open(const char *path, bool make, struct vfs **ret, struct err_detail *d);
/* Only for a result of vfs_open(). NULL is allowed. */
void vfs_close(struct vfs *v);

/* Tells a file from its copies. A field is 0 if it is unknown. */
struct vfs_identity {
    uint64_t inode, born_nsec;
};
/* Only a result of vfs_open() knows identities. */
struct vfs_identity vfs_identify(struct vfs *v, const char *name);
/* Returns a hash of the file's size and time of modification; 0 if those are unknown. */
uint64_t vfs_stamp(struct vfs *v, const char *name);

/* Retries short writes; modifies iov. Sets *ret_written on failure too. */
MUST_CHECK int vfs_write_all(struct vfs *v, struct vfs_file *f, struct iovec *iov, int count,
                             uint64_t offset, uint64_t *ret_written);
