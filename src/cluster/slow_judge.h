/*
 * slow_judge.h - decides whether a node is slow, and how long it then stays out of service.
 *
 * Each node measures the round trips of its links. The delay of a link is the upper quartile of its
 * last samples, less its shortest round trip, so distance does not count. A peer is slow once its
 * delay has been far above that of most other links for 10 s. Few samples scatter widely, so the
 * upper eighth is enough to keep that count going. A cluster that is busy as a whole has no such
 * peer.
 *
 * A node adds up what its peers say of it. A peer that does clearly less work has no vote: the node
 * is then busy, for example with a hot key, and its load would only move to the next primary.
 *
 * Pure functions on plain values, without allocation. One owner thread.
 */
#pragma once
#include "base/clock.h"
#include <stdint.h>

#define SLOW_JUDGE_SAMPLES 16u
#define SLOW_JUDGE_TIME    (10 * USEC_PER_SEC) /* for which a peer has to be slow */

/* -- what a node sees of a peer ---------------------------------------------------------------- */

/* The round trips of one link. A zeroed struct has none. */
struct slow_judge_meter {
    struct slow_judge_meter *next;       /* for slow_judge_round() */
    uint32_t sample[SLOW_JUDGE_SAMPLES]; /* usec */
    unsigned count, at;                  /* of the samples; the index of the next one */
    usec_t fresh_until;                  /* afterwards they say nothing */
    usec_t least[2], least_since;        /* shortest round trips: of this period, and of the last */
    usec_t round_trip;                   /* upper quartile; 0: unknown */
    usec_t tail;                         /* the same for the upper eighth */
    usec_t distance;                     /* the part of them that is normal for this link */
    bool has_late;                       /* one of the samples is late */
    usec_t score;                        /* rises while the peer stands out, and falls faster */
    bool is_slow;
};

struct slow_judge_sample {
    usec_t round_trip;
    usec_t interval; /* between two pings. A late answer also counts for those that it held up */
    bool is_remote;  /* in another zone: even a new constant delay is distance */
};

void slow_judge_measure(struct slow_judge_meter *m, struct slow_judge_sample s, usec_t now);
/* Updates is_slow in a list of all meters of a node. elapsed: since the last call. */
void slow_judge_round(struct slow_judge_meter *first, usec_t elapsed, usec_t now);

/* -- busy or slow ------------------------------------------------------------------------------ */

/* The recent work of a node. */
struct slow_judge_load {
    uint32_t cpu;     /* thousandths of a core */
    uint32_t traffic; /* KiB a second, of its clients and of the requests of other nodes */
};

struct slow_judge_node {
    struct slow_judge_load load;
    unsigned weight, workers;
};

/* True if the node works so much, or so much more than the other one, that this explains delays. */
bool slow_judge_is_busier(struct slow_judge_node node, struct slow_judge_node other);

/* -- what the peers say of a node -------------------------------------------------------------- */

/* The last answers of one peer. A zeroed struct has none. */
struct slow_judge_vote {
    usec_t slow_until, busier_until;
    usec_t round_trip; /* that the peer sees, while it calls this node slow */
};

struct slow_judge_answer {
    usec_t round_trip; /* 0: the peer does not call this node slow */
    usec_t interval;   /* until its next answer */
    bool is_busier;    /* this node, by slow_judge_is_busier() */
};

/* Zero it, and add each live peer, even one that cannot vote. */
struct slow_judge_tally {
    unsigned peers, slow, slow_at_equal_load;
    usec_t round_trip; /* the shortest that those peers see */
};

enum slow_judge_verdict {
    SLOW_JUDGE_NORMAL,
    SLOW_JUDGE_BUSY, /* most peers see it slow, but its load explains that */
    SLOW_JUDGE_SLOW,
};

void slow_judge_hear(struct slow_judge_vote *v, struct slow_judge_answer a, usec_t now);
void slow_judge_count(struct slow_judge_tally *t, const struct slow_judge_vote *v, usec_t now);
enum slow_judge_verdict slow_judge_verdict(const struct slow_judge_tally *t);

/* -- demotion ---------------------------------------------------------------------------------- */

struct slow_judge_ring {
    unsigned nodes; /* that own keys, the slow one included */
    unsigned away;  /* others of them that do not serve, or are about to stop */
    unsigned replicas;
    bool uses_quorum;
};

/* True if the ring can do without one more primary: most nodes serve, and so does an owner of each
 * key. Beside quorum keys, no other node may be away. */
bool slow_judge_can_spare(struct slow_judge_ring r);
/* Returns how long a demoted node has to seem healthy before it returns. last: the previous result,
 * or 0. served: since that return. */
usec_t slow_judge_pause(usec_t last, usec_t served);
