/*
 * memfile.h - keeps items in a memory file (-e) for a warm restart.
 *
 * The file is self-contained, without memcached's FILE.meta.  So nothing is created at exit, when
 * the file system may be full or privileges dropped.  A cluster node adds its removals and its ring
 * (memfile_tail.h).  Items never pass between a standalone node and a cluster.
 *
 * Main thread.  Calls on a zeroed, unopened struct do nothing.  Tested in t/system/memory_file.py.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "membership/last_run.h"
#include "node/core/node.h"
#include <stdbool.h>

struct memfile {
    const char *path;
    int         fd;
    bool        is_open;
    bool        is_used; /* holds a store for the next process */
    bool        in_cluster;
    /* Only in a cluster. */
    struct last_run last_run; /* its ring is valid until the caller of memfile_take_up() sets one */
    uint64_t    cursor;     /* of memfile_discard() */
};

/* Opens or creates the configured file, locks it and describes it in *facts.  s must outlive m.
 * A file that this user may not write is logged and left out. */
MUST_CHECK err_t memfile_open(struct memfile *m, const struct settings *s, bool in_cluster,
                              struct process_info *facts, struct err_detail *d);
/* Restores the file's items into the new node and logs the result.  Returns false if the file
 * cannot even hold an empty cache; the caller then frees the node and calls memfile_abandon(). */
MUST_CHECK bool memfile_take_up(struct memfile *m, struct node *n, struct buf *ret_ring);
/* Empties and closes the file, and removes it from *facts. */
void memfile_abandon(struct memfile *m, struct process_info *facts);
/* Removes the next few of the restored items.  Returns true if none is left. */
bool memfile_discard(struct memfile *m, struct node *n);
/* Makes the file consistent after the node's threads have stopped.  Only node_free() may follow. */
void memfile_save(struct memfile *m, struct node *n, struct slice ring);
/* Releases the file.  Call after node_free(). */
void memfile_close(struct memfile *m);
