/*
 * view_reclaim.h - the views that threads may have: the newest, and older ones until all are past
 * them.
 *
 * Main thread.
 */
#pragma once

struct node;
struct old_view;
struct view;

/* A zeroed one, but for node, has none. */
struct view_reclaim {
    struct node     *node;   /* kept */
    struct old_view *newest; /* a list, to the oldest */
};

/* Has the node use v, which is taken; its threads see it in their next turn. */
void view_reclaim_publish(struct view_reclaim *all, struct view *v);
/* Frees those that every thread is past. */
void view_reclaim_sweep(struct view_reclaim *all);
/* Frees all, with the threads gone. */
void view_reclaim_free(struct view_reclaim *all);
