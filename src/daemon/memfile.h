/*
 * memfile.h - keeps items in a memory file (-e) for a warm restart.
 *
 * The file is self-contained, without memcached's FILE.meta.  So nothing is created at exit, when
 * the file system may be full or privileges dropped.
 *
 * Main thread.  Calls on a zeroed, unopened struct do nothing.  Tested in t/system/memory_file.py.
 */
#pragma once
#include "base/err.h"
#include "node/core/node.h"
#include <stdbool.h>

struct memfile {
    const char *path;
    int         fd;
    bool        is_open;
    bool        is_used; /* holds a store for the next process */
    bool        is_lost; /* discarded at exit, because the node is in a cluster */
};

/* Opens or creates the configured file, locks it and describes it in *facts.  s must outlive m.
 * With in_cluster, items are neither restored nor saved: other nodes may change them meanwhile. */
MUST_CHECK err_t memfile_open(struct memfile *m, const struct settings *s, bool in_cluster,
                              struct process_info *facts, struct err_detail *d);
/* Restores the file's items into the new node and logs the result. */
MUST_CHECK err_t memfile_take_up(struct memfile *m, struct node *n, struct err_detail *d);
/* Makes the file consistent after the node's threads have stopped.  Only node_free() may follow. */
void memfile_save(struct memfile *m, struct node *n);
/* Releases the file.  Call after node_free(). */
void memfile_close(struct memfile *m);
