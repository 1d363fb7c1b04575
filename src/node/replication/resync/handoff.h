/*
 * handoff.h - hands this node's unverified records to their primaries.
 *
 * A record that is still unverified after resync.h is missing at its primary, or newer, or of a key
 * that this node does not hold any more.  The first worker walks the store and offers each by key
 * and version.  The primary (handoff_server.h) asks for the values that it lacks.  A record is
 * removed only on its verdict.  A full primary leaves a current record with the node that is about
 * to take the key over.  Walks repeat until no unverified record is left.  A walk begins with the
 * records that ownership.h has listed, so after a join it seldom has to read the store.
 *
 * Before a repair (repair.h), an early walk offers the records that other nodes may have missed.
 * Their values stay here until the main walk.
 *
 * At level one, a copy may outlive the key on its primary. At the other levels it must not. So
 * after a change of the levels, a last walk drops the copies that the primary lacks.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include "cluster/start_plan.h"
#include "proto/peer.h"

struct link;
struct peers;
struct request;
struct store_record;
struct worker;

/* Returns true if the early walk is to offer the record. */
typedef bool handoff_select_fn(const struct worker *w, const struct store_record *r, uint64_t hash);

enum handoff_stage { HANDOFF_EARLY, HANDOFF_MAIN, HANDOFF_AUDIT, HANDOFF_COMPLETE };

/* The walk of parting.h. Zeroed: none has begun. */
struct parting {
    uint64_t ring_number; /* of the view in which the walk began */
    uint64_t cursor;
    unsigned losses; /* of the worker's offers, when it began */
    bool has_ended;
    usec_t next; /* no step before then */
};

/* A zeroed struct is an idle one. */
struct handoff {
    uint64_t round;    /* view->copies, for which the walk began */
    uint64_t ring_number; /* view->ring_number, likewise */
    uint64_t cursor;   /* in the store */
    enum { HANDOFF_IDLE, HANDOFF_WALKING, HANDOFF_ENDING } state;
    bool     failed;   /* an offer of this walk got no verdict */
    enum handoff_stage stage; /* a walk that ends without that advances it */
    handoff_select_fn *selects;
    unsigned walks;    /* such walks in a row that have left records */
    unsigned flight;   /* frames without an answer, and values that are being read from flash */
    unsigned losses;   /* offers that got no verdict or lost their value, in all rounds */
    bool     audits;   /* during a step of that walk */
    bool     is_pruned; /* missed_writes_prune() has run for this round and ring */
    int64_t  hidden;   /* records that the walk has left hidden (restored.h) */
    /* The next three are the values at the start of the walk. */
    uint64_t marked;   /* store_unverified_total() */
    bool     awaited_offers;                           /* view->restored.awaits_offers */
    enum start_worth worth[START_TIERS][START_LEVELS]; /* view->restored.worth */
    struct parting parting;
    size_t   bytes;    /* of the records of this step */
    usec_t   next;     /* no step before then */
    usec_t   pause;    /* between two walks */
};

/* Offers the next records of the early walk, or skips it if selects is NULL.  Returns true once it
 * has ended in this round. */
bool handoff_early_step(struct peers *p, handoff_select_fn *selects, usec_t now);
/* Offers the next records after that.  Returns true once the primaries have seen all of them in
 * this round. */
bool handoff_step(struct peers *p, usec_t now);
/* Offers one record outside the walk. Without with_value, the value follows if the primary asks for
 * it. Call handoff_flush() after the last one. */
void handoff_offer(struct link *l, const struct store_record *record, bool with_value);
/* Sends the offers that have been collected. NULL is allowed. */
void handoff_flush(struct peers *p);
/* Handles VERDICTS. Returns false if the frame is malformed. */
bool handoff_on_reply(struct link *l, const struct peer_frame *f, struct slice body);
/* Frees an offer that is off its link without a verdict. */
void handoff_lost(struct request *r);
/* True while the values of earlier offers are still being sent. */
bool handoff_links_are_busy(const struct peers *p);
/* Accepts this node's unverified record, if any, of a key for which it is the primary. Returns
 * false if the record has to stay hidden. offered: a version that another node confirms, or 0. */
bool handoff_revive(struct worker *w, struct slice key, uint64_t hash, uint64_t offered);
