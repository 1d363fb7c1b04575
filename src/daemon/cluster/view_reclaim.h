/*
 * view_reclaim.h - publishes cluster views and frees old ones once no thread uses them.
 *
 * Main thread.  Tested in t/scenarios/joins.py.
 */
#pragma once

struct node;
struct old_view;
struct view;

/* Starts zeroed, except for node. */
struct view_reclaim {
    struct node     *node;   /* not owned */
    struct old_view *newest; /* list, newest first */
};

/* Takes ownership of v.  Threads see it in their next loop iteration. */
void view_reclaim_publish(struct view_reclaim *all, struct view *v);
/* Frees the views that no thread uses any more. */
void view_reclaim_sweep(struct view_reclaim *all);
/* Frees all views.  Call after the threads have stopped. */
void view_reclaim_free(struct view_reclaim *all);
