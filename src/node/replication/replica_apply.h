/*
 * replica_apply.h - records that another node sends, into the store: what became of keys that this
 * node holds too, and what it asked for.
 *
 * Long values follow their frame in PARTs; a connection has an intake for those that are on their
 * way.  All calls: the worker's thread.
 */
#pragma once
#include "base/err.h"
#include "node/core/worker.h"
#include "proto/peer.h"
#include <stdbool.h>

/* hashes; a page has about half as many confirmations at most */
#define REPLICA_APPLY_WANTED_MAX 1024u

struct replica_apply_value; /* replica_apply.c */

/* A zeroed struct is an empty one. */
struct replica_apply {
    struct replica_apply_value *first; /* values of which some is missing */
    unsigned                    count;
    uint64_t                    floor;   /* of flush_all, which refused something; 0: nothing */
    /* 1 + the last frame of which a value was not kept; 0: none */
    uint64_t                    spoiled;
    usec_t                      timed_since; /* when the first frame came; 0: none has */
    int64_t                     least_ms;    /* by which our clock was ahead of a frame's */
    int64_t                     sender_ms;   /* the sender's time of day in the last frame */
    usec_t                      step;        /* of this node's clock at that moment */
    uint64_t                   *wanted; /* hashes of keys that were confirmed and are not held; NULL
                                           until there was one */
    unsigned                    wanted_count;
};

enum replica_apply_end {
    REPLICA_APPLY_DONE, /* the frame is taken, all of its values included */
    REPLICA_APPLY_MORE, /* PARTs of it are to come */
    REPLICA_APPLY_BAD,  /* malformed: close the connection */
};

/*
 * Merges the records of a frame.  told: they are news of a node that acts for their keys; those are
 * refused, and *ret_refused set, for whose key this node acts itself by facts that the sender does
 * not have.  Otherwise they are what this node asked for.
 */
MUST_CHECK enum replica_apply_end replica_apply_records(struct worker *w, struct replica_apply *in,
                                                        const struct peer_frame *f,
                                                        struct slice body, bool told,
                                                        bool *ret_refused);
/* Takes the flushes in the head of a page or an offer.  Returns the shift for
 * record_convert_to_store(). */
int64_t replica_apply_page(struct worker *w, struct replica_apply *in,
                           const struct peer_page *page);
/*
 * Merges the offered record of that number in its frame and relays it to the replicas, at once or
 * when its PARTs have come.  Returns false if it is not kept.
 */
bool replica_apply_handoff(struct worker *w, struct replica_apply *in, const struct peer_frame *f,
                           uint16_t number, struct store_record *r);
/* Takes a PART.  DONE if it was the last of its frame; *ret_known is false if it belongs to
 * no value of this intake. */
MUST_CHECK enum replica_apply_end replica_apply_part(struct worker *w, struct replica_apply *in,
                                                     const struct peer_frame *f, struct slice body,
                                                     bool *ret_known);
/* Drops what is not whole, and forgets what is wanted. */
void replica_apply_cancel(struct worker *w, struct replica_apply *in);
