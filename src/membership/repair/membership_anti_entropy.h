/*
 * membership_anti_entropy.h - decides when this node compares its replicas with their primaries.
 *
 * Normally a node copies its keys before it serves them, and receives every write afterwards.
 * Otherwise it compares: it marks its replicas unverified (ownership.h), reads the primaries'
 * versions (resync.h) and offers records that they lack (handoff.h). It serves its own keys
 * meanwhile. If these may be incomplete, all other nodes compare too.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct membership_anti_entropy {
    /* The resync or comparison. */
    uint64_t copy_round;    /* incremented to restart it */
    enum view_part part;    /* of that round */
    uint64_t compare_round; /* incremented to make the other nodes compare */
    usec_t sure_until;      /* this node has received all writes up to this time */
    bool ring_missed;       /* the next view marks all replicas as unverified */
    bool owes_request;      /* to the nodes of release 0.1.0, after a merge */
    bool misses_some;       /* it serves, and compares its replicas; a resync does not count */
    bool fills;             /* struct view */
    bool copied;            /* the resync for the current view is complete */
    bool spares_quorum;     /* it had compared its quorum keys, and has had no reason to since */
    bool has_repaired;      /* struct view */
    bool caught_up;         /* the barrier after the resync has begun; it drains writes in flight */
    bool owns_orphans;      /* only a resyncing node may have some of its keys */
    bool owes_round;        /* that node has begun to serve, and all nodes have yet to compare */
    /* A takeover before the keys at level one are compared. */
    usec_t has_priority_at; /* when its resync first had the other keys; 0: not yet */
    enum {
        HASTE_NONE,
        HASTE_AWAITS_OFFERS, /* the former primaries have the newer values */
        HASTE_AWAITS_NOTES,  /* ... or have evicted them before their offer */
    } haste;

    /* The records. */
    bool unverified;  /* the store has such records */
    bool has_offers;  /* ... and some of them are not hidden */
    bool has_skipped; /* in this round, some had no serving owner to be offered to */
    bool was_away;    /* they may predate the time when this node began to serve */
    bool had_gap;     /* they may predate missed updates */
    bool merges;      /* it has met another cluster, and is not in sync with it yet */
    /* Packets from other nodes. */
    usec_t heard;                /* time of the last one */
    usec_t silence, silence_end; /* the last long period without any */
};

/* It has loaded or discarded the records of its last run. They have all writes up to sure_until. */
void membership_anti_entropy_on_records(struct membership *c, usec_t sure_until);
/* This node begins to join. */
void membership_anti_entropy_on_start(struct membership *c, usec_t now);
/* A packet has arrived from any node. */
void membership_anti_entropy_on_packet(struct membership *c, usec_t now);
/* It has served so far, and may have missed updates lately. The resync omits older values. */
void membership_anti_entropy_on_contact_lost(struct membership *c, usec_t now);
/* Makes the nodes that the reason names compare their replicas with the primaries; reports that. */
void membership_anti_entropy_request(struct membership *c, enum membership_reason reason,
                                     usec_t now);
/* It offers the records up to that level that it has hidden so far. */
void membership_anti_entropy_on_revealed(struct membership *c, enum write_level level, usec_t now);
/* Its own entry has begun a resync; has begun the barrier after that; marks it as demoted. */
void membership_anti_entropy_on_resync(struct membership *c, usec_t now);
void membership_anti_entropy_on_catch_up(struct membership *c);
void membership_anti_entropy_on_demoted(struct membership *c);
/* Its own entry lets it serve after a resync, which may be incomplete. */
void membership_anti_entropy_on_takeover(struct membership *c);
/* It is about to resume, and the next view has to hide the doubtful records. */
void membership_anti_entropy_on_doubts(struct membership *c);
/* The write levels have changed: this node fetches the copies that it has done without. */
void membership_anti_entropy_on_levels(struct membership *c);
/* Returns true if its demotion needs no resync: it has all writes, and stays a replica. */
bool membership_anti_entropy_stays_current(struct membership *c);
/* The workers may have ended the resync, or found a gap. */
void membership_anti_entropy_on_progress(struct membership *c,
                                         const struct membership_progress *work, usec_t now);
/* Forgets an absence or a gap once no record from before it is left to verify. */
void membership_anti_entropy_step(struct membership *c, bool is_degraded, usec_t now);
/* True if the store has no unverified records, and no
 * comparison or ownership walk is due or running. */
bool membership_anti_entropy_is_verified(const struct membership *c);
/* True until it has compared its keys above level one after missed updates or an absence. */
bool membership_anti_entropy_may_lack_writes(const struct membership *c);
/* The same for its quorum keys alone. */
bool membership_anti_entropy_may_lack_quorum_writes(const struct membership *c);
/* True if c->view has a past, and membership_progress.swept says that no walk needs it any more. */
bool membership_anti_entropy_is_swept(const struct membership *c, uint64_t swept);
/* Compares if the change of a ring entry requires it. */
void membership_anti_entropy_on_entry(struct membership *c, const struct ring_entry *was,
                                      const struct ring_entry *is, usec_t now);
/* True if both n and this node were resyncing while some keys had no serving owner, and n serves
 * now. Either may have the older value of such a key, and neither was a primary for the other. */
bool membership_anti_entropy_returns_beside(const struct view *before, const struct view_node *n);
/* The same for a view that is about to replace c->view. Returns true if that makes this node the
 * primary of keys that it has not copied. */
bool membership_anti_entropy_on_view(struct membership *c, struct view *v, usec_t now);
/* Tells the workers of a view, about to replace c->view, what to resync and what may be missing. */
void membership_anti_entropy_instruct(struct membership *c, struct view *v);
