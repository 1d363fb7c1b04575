/*
 * membership_saved.h - holds what this node's files say about its last run.
 *
 * membership_file.c reads and writes that, and cluster/start_plan.h decides by it.
 */
#pragma once
#include "membership/knowledge/membership_rings.h"
#include "membership/knowledge/saved_run.h"

struct membership_saved {
    bool has_records;              /* of its last run */
    node_id id;                    /* of that run, which may have had another address */
    struct membership_rings rings; /* at the end of that run */
    struct view *view;             /* of that ring: view->saved */
    bool was_out;                  /* it served no keys at its end */
    struct saved_run run;
};

/* Takes a message of the saved ring. */
void membership_saved_read(struct membership *c, const struct gossip_message *m);
/* Call after the last message. */
void membership_saved_finish(struct membership *c, node_id id);
/* Makes this a node without a last run. Returns false if out of memory. */
bool membership_saved_forget(struct membership *c);
