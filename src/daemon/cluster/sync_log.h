/*
 * sync_log.h - logs the writes that replicas lack.
 *
 * All calls: the main thread. Tested in t/cluster/links.py.
 */
#pragma once

struct node;
struct view;

/* Names the nodes that lack writes of this one. Call when its stop ends. */
void sync_log_stop(struct node *n, const struct view *v);
