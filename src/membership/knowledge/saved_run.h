/*
 * saved_run.h - holds all that follows the ring in a node's files, and converts it.
 *
 * Each field is a GOSSIP_DIGEST, most with a magic digest. Release 0.2.0 takes those for times, and
 * ignores them as too late. An awaited node is a GOSSIP_LINK, which all earlier releases skip.
 */
#pragma once
#include "base/array.h"
#include "base/buf.h"
#include "cluster/view.h"
#include "proto/gossip_codec.h"

/* A node that has served after some records were written. */
struct saved_run_node {
    node_id id;
    uint64_t run;
};

/* Zeroed: the file says nothing. Times are times of day; 0: none. */
struct saved_run {
    bool owes_repair;                   /* the run ended while other nodes were behind */
    bool has_handed_over;               /* membership_leave_has_handed_over() */
    bool has_disk;                      /* the next two are set */
    uint64_t first_run;                 /* member_info.first_run */
    uint32_t seeds;                     /* cluster_member_seeds() */
    usec_t whole_at;                    /* the cluster is degraded since then, */
    usec_t covered_at;                  /* ... and not counting replaced members, since then */
    usec_t stale_from;                  /* its records may have lacked the writes since then, */
    usec_t stale_until;                 /* ... until it had compared them by then */
    usec_t complete_until;              /* membership_complete_saved() */
    bool is_foreign;                    /* membership_complete.h */
    uint64_t former[VIEW_QUORUM_WORDS]; /* membership_former_keys.h */
    uint64_t hidden_until;              /* records up to this version were hidden, */
    struct array awaited;               /* ... for these: struct saved_run_node */

    /* Added by a clean stop. */
    bool is_clean;
    uint32_t complete_ring; /* view->complete_ring */
    usec_t had_all_until;   /* as in struct node */
    usec_t delivered_until;
};

/* Takes a message of the file, and ignores those of other kinds. Returns false if out of memory. */
MUST_CHECK bool saved_run_read(struct saved_run *r, const struct gossip_message *m);
/* Append the fields of a running node, or those of a clean stop. Return false if out of memory. */
MUST_CHECK bool saved_run_write(const struct saved_run *r, struct buf *out);
MUST_CHECK bool saved_run_write_clean_stop(const struct saved_run *r, struct buf *out);
void saved_run_fini(struct saved_run *r);
