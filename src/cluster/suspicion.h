/*
 * suspicion.h - tracks the timeouts of suspected members (Lifeguard).
 *
 * A timeout starts long and shrinks with each independent confirmation. Suspicions form a heap by
 * deadline; each keeps its slot until removed. Private to cluster/swim. One owner thread.
 */
#pragma once
#include "types/cluster.h"

#define SUSPICION_NONE       0xffffu
#define SUSPICION_WANTED_MAX 8 /* confirmations that still shorten it */

struct suspicion {
    usec_t   start;
    usec_t   min, max;
    usec_t   deadline;
    uint16_t member;    /* index in the member table */
    uint16_t heap_at;
    uint8_t  wanted;    /* confirmations at which it lasts min */
    uint8_t  confirmed; /* not counting the first accuser */
    bool     seconded;  /* for the caller: another node suspects it too */
    node_id  accuser[1 + SUSPICION_WANTED_MAX];
    /* For the caller: times of refused connections; 0: none. */
    usec_t   refused_at; /* seen by this node */
    usec_t   word_at;    /* reported by word_from */
    node_id  word_from;
};

/* A zeroed one is empty. */
struct suspicions {
    struct suspicion *slot;
    uint16_t         *heap; /* slots: count in the heap, then those that are free */
    size_t            count, capacity;
};

/* max - (max - min) * ln(confirmed + 1) / ln(wanted + 1); min if none are wanted. */
usec_t suspicion_lasts(usec_t min, usec_t max, unsigned wanted, unsigned confirmed);

void suspicion_fini(struct suspicions *s);
/* Starts a suspicion. Returns its slot, or SUSPICION_NONE if out of memory. */
uint16_t suspicion_add(struct suspicions *s, uint16_t member, node_id accuser, usec_t now,
                       usec_t min, usec_t max, unsigned wanted);
void suspicion_remove(struct suspicions *s, uint16_t slot);
/* Adds a confirmation. Returns true if it counts: the accuser is new, and more were wanted. */
bool suspicion_confirm(struct suspicions *s, uint16_t slot, node_id accuser);
/* Returns the slot with the earliest deadline, or SUSPICION_NONE. */
uint16_t suspicion_first(const struct suspicions *s);
/* Postpones one deadline. */
void suspicion_delay(struct suspicions *s, uint16_t slot, usec_t deadline);
/* Postpones all deadlines. */
void suspicion_shift(struct suspicions *s, usec_t by);
