/*
 * lease.h - tracks this node's questions to the voters, and the lease that their answers give.
 *
 * The lease runs from the time of a question that a majority of the voters has granted. So it ends
 * before any of those voters assumes that it has (voter.h), however late the answers come.
 */
#pragma once
#include "base/clock.h"
#include "types/vote.h"

#define LEASE_TIME   (700 * USEC_PER_MSEC)
#define LEASE_RENEW  (175 * USEC_PER_MSEC)
#define LEASE_ROUNDS 8u /* open questions */

struct lease_round {
    uint64_t number; /* 0: closed */
    usec_t   at;
    unsigned granted; /* a bit for each voter */
};

struct lease {
    usec_t             until; /* 0: there has been no lease */
    uint64_t           asked; /* number of the last question */
    uint64_t           won;   /* number of the last question that a majority granted */
    struct lease_round round[LEASE_ROUNDS];
};

/* Question numbers start above the run, so that no answer to an earlier process counts. */
void lease_init(struct lease *l, uint64_t run);
/* Returns the number of a new question. */
uint64_t lease_ask(struct lease *l, usec_t now);
/* Counts the grant of r's voter with that index. Returns false if the question is not open. */
bool lease_granted(struct lease *l, const struct vote_ring *r, int voter, uint64_t number);
/* Ignores the answers to all earlier questions. The lease remains. */
void lease_close_questions(struct lease *l);
