/*
 * vote.h - defines the ring that voters agree on, and the messages of cluster/consensus.h.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#define VOTERS_MAX      5
#define VOTE_NUMBER_MAX (UINT64_C(1) << 62) /* of generations, epochs and ballots */

struct ring_changes;

/* A process. In a ring, the votes that it has begun: they end with it unless they are saved. */
struct vote_voter {
    uint64_t id;  /* node_id */
    uint64_t run; /* member_info.nonce; in a ring member_info.voter_run, unless that is 0 */
};

/* Names an agreed ring. The ring is replaced as a whole, never merged. */
struct vote_ring {
    uint32_t          rank;    /* never falls: the most nodes that this cluster has had, or more
                                  than the rank of a smaller cluster that it has met */
    uint64_t          cluster; /* `founded` of its first series */
    /* These two name a series of epochs. */
    uint64_t          generation; /* 1 + the number of series that lost their voters; 0: no ring */
    uint64_t          founded;    /* time of day and founder */
    uint64_t          epoch;
    uint64_t          digest; /* of the ring entries */
    uint8_t           voter_count;
    struct vote_voter voter[VOTERS_MAX]; /* sorted by id; they decide the next epoch */
};

enum vote_kind {
    VOTE_NEWS,     /* names the sender's ring. changes: since the epoch before; VOTE_CLEAR: most
                      voters have sent that in the epoch before. In a state, number: of the
                      sender's draft, or 0; digest: of the entries in use */
    VOTE_ASK,      /* requests a lease. number: the question; digest: of the agreed entries that
                      all threads of the sender use, or 0; flags */
    VOTE_GRANT,    /* number: the question; flags */
    VOTE_PREPARE,  /* Paxos. number: the ballot */
    VOTE_PROMISE,  /* number; accepted, value and changes, if the voter has accepted a ring */
    VOTE_ACCEPT,   /* number, value, changes */
    VOTE_ACCEPTED, /* number */
    VOTE_REQUEST,  /* changes: for the next epoch, and only if that follows the sender's entries */
    VOTE_REMIND,   /* asks the receiver for a VOTE_ASK */
    VOTE_KINDS
};

/* Bits of vote_message.flags. */
#define VOTE_SETTLED 1u /* the node has no records left to compare; in a grant, no node has */
#define VOTE_WAITING 2u /* some of the node's keys wait for the flags of a grant */
#define VOTE_CLEAR   4u /* no lease from this voter is in use with an earlier ring */
#define VOTE_FACTS   8u /* in a state: the entries have been gossiped one by one since that ring */

struct vote_message {
    enum vote_kind             kind;
    uint8_t                    flags;
    uint64_t                   number;
    uint64_t                   digest;
    uint64_t                   accepted; /* a ballot; 0: none */
    uint64_t                   version;  /* the sender's hybrid logical clock */
    struct vote_ring           ring;     /* the sender's */
    struct vote_ring           value;    /* generation 0: none */
    const struct ring_changes *changes;  /* borrowed; NULL: none. They travel as GOSSIP_VOTED */
};
