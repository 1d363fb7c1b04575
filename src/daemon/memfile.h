/*
 * memfile.h - the node's items in a file (-e), where the next process finds them.
 *
 * All that is to be known stands in that one file: there is no FILE.meta beside it, as memcached
 * has.  So nothing is created at the end, when the file system may be full or root given up.
 *
 * Main thread.  A zeroed struct is one that was never opened, for which all of this does nothing.
 */
#pragma once
#include "base/err.h"
#include "node/core/node.h"
#include <stdbool.h>

struct memfile {
    const char *path;
    int         fd;
    bool        is_open;
    bool        is_used; /* a store lies in it, for the next process to find */
    bool        is_lost; /* ... or not, because the node is one of a cluster */
};

/*
 * Opens or creates the file that the settings name, for this process alone, and tells the facts of
 * it.  Keeps the settings.  in_cluster: nothing is taken over from the last process or left to the
 * next, because the other nodes may change it in between.
 */
MUST_CHECK err_t memfile_open(struct memfile *m, const struct settings *s, bool in_cluster,
                              struct node_facts *facts, struct err_detail *d);
/* Has the new node take up what the file holds, and logs what came of it. */
MUST_CHECK err_t memfile_take_up(struct memfile *m, struct node *n, struct err_detail *d);
/* Leaves the file whole when the node's threads have ended; only node_free() may follow. */
void memfile_save(struct memfile *m, struct node *n);
/* Lets others have the file; when the node is gone. */
void memfile_close(struct memfile *m);
