/*
 * replica_apply.h - merges records from replication, resync and handoff into the store.
 *
 * Long values follow their frame in PARTs. Each connection has a struct replica_apply for the
 * incomplete ones. All calls: the worker's thread.
 */
#pragma once
#include "base/err.h"
#include "node/core/worker.h"
#include "node/replication/arrival.h"
#include "proto/peer.h"
#include "store/store_replication.h"
#include <stdbool.h>

/* hashes; a resync page has at most about half as many version-only records */
#define REPLICA_APPLY_WANTED_MAX 1024u

struct replica_apply_value;

/* A zeroed struct is an empty one. */
struct replica_apply {
    struct replica_apply_value *first; /* incomplete values */
    unsigned                    count;
    uint64_t                    floor;   /* of a flush_all that refused a record; 0: none */
    /* 1 + id of the last frame with a value that was not stored; 0: none */
    uint64_t                    spoiled;
    uint64_t                    lacking; /* likewise, with a touch of a value that is missing */
    usec_t                      timed_since; /* when the first frame came; 0: none has */
    int64_t                     least_ms;    /* smallest lead of this clock over a frame's time */
    int64_t                     sender_ms;   /* the sender's time of day in the last frame */
    usec_t                      step;        /* of this node's clock at that moment */
    uint64_t                   *wanted; /* hashes of version-only records that are missing here;
                                           allocated on first use */
    unsigned                    wanted_count;
    uint16_t                    wanted_from; /* of replication: the view index of their primary */
};

enum replica_apply_end {
    REPLICA_APPLY_DONE, /* the frame is complete, with all values */
    REPLICA_APPLY_MORE, /* PARTs of it are to come */
    REPLICA_APPLY_BAD,  /* malformed: close the connection */
};

/*
 * Merges the records of a frame. how: ARRIVAL_WRITE for replication from a primary, or else the
 * kind of page. Sets *ret_refused if a record is refused, for example because this node is the
 * key's primary in a ring that the sender lacks.
 */
MUST_CHECK enum replica_apply_end replica_apply_records(struct worker *w, struct replica_apply *in,
                                                        const struct peer_frame *f,
                                                        struct slice body, enum arrival how,
                                                        bool *ret_refused);
/* Applies the flushes in the head of a page or an offer. Returns the shift for
 * record_convert_to_store(). was_missed: as PEER_MISSED_FLUSH. */
int64_t replica_apply_page(struct worker *w, struct replica_apply *in, const struct peer_page *page,
                           bool was_missed);
/* Merges a complete record that no command has sent. Returns false if it is not kept. */
bool replica_apply_record(struct worker *w, struct replica_apply *in, struct store_record *r);
/*
 * Merges the offered record of that number in its frame and relays it to the replicas, at once or
 * when its PARTs have come.  Returns false if it is not kept.
 */
bool replica_apply_handoff(struct worker *w, struct replica_apply *in, const struct peer_frame *f,
                           uint16_t number, struct store_record *r);
/* Applies a PART. Returns DONE if it completes its frame. *ret_known is false if it belongs to
 * no value of `in`. */
MUST_CHECK enum replica_apply_end replica_apply_part(struct worker *w, struct replica_apply *in,
                                                     const struct peer_frame *f, struct slice body,
                                                     bool *ret_known);
/* Adds a hash to the wanted list, unless that is full or memory is short. */
void replica_apply_want(struct replica_apply *in, uint64_t hash);
/* Drops incomplete values and the wanted list. */
void replica_apply_cancel(struct worker *w, struct replica_apply *in);
