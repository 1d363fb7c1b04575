/*
 * vote.h - defines the ring that voters agree on, and the messages of cluster/consensus.h.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#define VOTERS_MAX      5
#define VOTE_NUMBER_MAX (UINT64_C(1) << 62) /* of generations, epochs and ballots */

/* A process. Its votes end with it. */
struct vote_voter {
    uint64_t id;  /* node_id */
    uint64_t run; /* member_info.nonce */
};

/* An agreed ring. It is replaced as a whole, never merged. */
struct vote_ring {
    /* These two name a series of epochs. */
    uint64_t          generation; /* 1 + the number of series that lost their votes; 0: no ring */
    uint64_t          founded;    /* time of day and founder */
    uint64_t          epoch;
    uint64_t          digest;     /* of the ring entries; 0: none, in the first epoch */
    uint8_t           voter_count;
    struct vote_voter voter[VOTERS_MAX]; /* sorted by id; they decide the next epoch */
};

enum vote_kind {
    VOTE_NEWS,     /* asks the receiver for a VOTE_ASK */
    VOTE_ASK,      /* requests a lease. number: the question; digest: of the entries that all
                      threads of the sender use, or 0; flags */
    VOTE_GRANT,    /* number: the question; VOTE_SETTLED: all members have reported that flag */
    VOTE_PREPARE,  /* Paxos. number: the ballot; digest: of the proposal */
    VOTE_PROMISE,  /* number; VOTE_CLEAR; accepted and value, if the voter has accepted one */
    VOTE_ACCEPT,   /* number, value */
    VOTE_ACCEPTED, /* number */
    VOTE_KINDS
};

/* Bits of vote_message.flags. */
#define VOTE_SETTLED     1u /* the node has no records left to compare */
#define VOTE_WANTS_EPOCH 2u /* it came to the agreed entries too late to use this epoch */
#define VOTE_CLEAR       4u /* no lease from this voter conflicts with the proposal */

struct vote_message {
    enum vote_kind   kind;
    uint8_t          flags;
    uint64_t         number;
    uint64_t         digest;
    uint64_t         accepted; /* a ballot; 0: none */
    uint64_t         version;  /* the sender's hybrid logical clock */
    struct vote_ring ring;     /* the sender's */
    struct vote_ring value;    /* generation 0: none */
};
