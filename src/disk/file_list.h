/*
 * file_list.h - which segments and snapshots lie in a data directory, in their order.
 */
#pragma once
#include "base/err.h"
#include "disk/vfs.h"
#include "proto/block.h"
#include <stddef.h>
#include <stdint.h>

struct file_list_file {
    struct file_head head;  /* kind and number as its name says; the rest is for who opens it */
    uint64_t         bytes;
};

struct file_list {
    struct file_list_file *list;     /* segments, then snapshots, by number */
    size_t                 count;
    size_t                 segments; /* ... of these */
};

/* ERR_IO, ERR_NOMEM.  Gives, if ERR_OK. */
MUST_CHECK err_t file_list_read(struct vfs *v, struct file_list *ret, struct err_detail *d);
void file_list_free(struct file_list *f);
/* The node that wrote them, as the first one with a sound head says; 0: one that was alone. */
uint64_t file_list_find_node(const struct file_list *files, struct vfs *v);
