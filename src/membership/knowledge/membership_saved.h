/*
 * membership_saved.h - holds what this node's files say about its last run.
 *
 * membership_file.c reads and writes that, and membership_restore.c decides by it.
 */
#pragma once
#include "membership/knowledge/membership_rings.h"

/* The digest of the GOSSIP_DIGEST that marks a clean stop in a saved ring. */
#define MEMBERSHIP_CLEAN_STOP  UINT64_MAX
/* The same for a ring that was saved before this node had repaired the nodes that were behind. The
 * digests in between are those of membership_former_keys.h. */
#define MEMBERSHIP_OWES_REPAIR (MEMBERSHIP_CLEAN_STOP - VIEW_QUORUM_WORDS - 1)
#define MEMBERSHIP_HAD_ALL     (MEMBERSHIP_OWES_REPAIR - 1) /* node.had_all_until follows */
#define MEMBERSHIP_DELIVERED   (MEMBERSHIP_OWES_REPAIR - 2) /* node.delivered_until follows */
#define MEMBERSHIP_HANDED_OVER (MEMBERSHIP_OWES_REPAIR - 3) /* it had handed its writes over */
#define MEMBERSHIP_FIRST_RUN   (MEMBERSHIP_OWES_REPAIR - 4) /* ~member_info.first_run follows */
#define MEMBERSHIP_SEEDS       (MEMBERSHIP_OWES_REPAIR - 5) /* ~cluster_member_seeds() follows */

struct membership_saved {
    bool has_records;              /* of its last run */
    struct membership_rings rings; /* at the end of that run */
    struct view *view;             /* of that ring: view->saved */
    uint32_t seeds;                /* cluster_member_seeds() at its end */
    bool was_out;                  /* it served no keys at its end */
    bool has_handed_over;          /* membership_leave_has_handed_over() at its end */
    bool owes_repair;              /* that run ended while other nodes were behind */
    bool is_told;                  /* it has given the saved ring to the other nodes */
};

/* Takes a message of the saved ring. Returns false if it is for another part. */
bool membership_saved_read(struct membership *c, const struct gossip_message *m);
/* Call after the last message. id: that of the last run, which may have had another address. */
void membership_saved_finish(struct membership *c, node_id id);
/* Makes this a node without a last run. Returns false if out of memory. */
bool membership_saved_forget(struct membership *c);
/* The other nodes have been given the saved ring. */
void membership_saved_on_told(struct membership *c);
