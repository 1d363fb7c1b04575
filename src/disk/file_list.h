/*
 * file_list.h - lists the segments and snapshots of a data directory in order.
 *
 * Tested in t/unit/disk/recovery_scan.c.
 */
#pragma once
#include "base/err.h"
#include "disk/vfs.h"
#include "proto/block.h"
#include <stddef.h>
#include <stdint.h>

struct file_list_file {
    struct file_head head;  /* only kind and number, taken from the name */
    uint64_t         bytes;
};

struct file_list {
    struct file_list_file *list;     /* segments, then snapshots, by number */
    size_t                 count;
    size_t                 segments; /* how many of them are segments */
};

/* May return ERR_IO or ERR_NOMEM. After ERR_OK call file_list_free(). */
MUST_CHECK err_t file_list_read(struct vfs *v, struct file_list *ret, struct err_detail *d);
void file_list_free(struct file_list *f);
/* Returns the number of the newest snapshot, from which on a start needs the segments; 1: none. */
uint64_t file_list_base(const struct file_list *files);
/* Returns the sum of vfs_stamp() for the snapshot `first`, and the segments from there to before
 * `end`. */
uint64_t file_list_stamp(const struct file_list *files, struct vfs *v, uint64_t first,
                         uint64_t end);
/* Returns how many of the segments from the newest snapshot up to `last` are missing or
 * emptied.  Such a snapshot counts as the segments that it has replaced. */
uint64_t file_list_missing(const struct file_list *files, uint64_t last);
/* Returns the node id in the first valid file header; 0: standalone. */
uint64_t file_list_find_node(const struct file_list *files, struct vfs *v);
