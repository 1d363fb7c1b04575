/*
 * broadcast_queue.h - queues gossip broadcasts and counts their transmissions.
 *
 * The least transmitted come first, and among those the newest. A broadcast replaces an older one
 * about the same member or ring entry. Private to cluster/swim. One owner thread.
 */
#pragma once
#include "types/cluster.h"

#define BROADCAST_QUEUE_NONE     0xffffu
#define BROADCAST_QUEUE_TOLD_MAX 48 /* maximum transmissions of a broadcast */

struct broadcast {
    struct ring_entry *op;     /* NULL: the broadcast is about a member */
    node_id            from;   /* SUSPECT, DEAD: the reporting node */
    uint16_t           member; /* index in the member table */
    uint16_t           previous, next;
    uint8_t            kind;   /* enum gossip_kind */
    uint8_t            told;
};

struct broadcast_queue {
    struct broadcast *slot;
    size_t            count, capacity;
    uint16_t          free; /* linked by next */
    /* one list for each transmission count */
    uint16_t          first[BROADCAST_QUEUE_TOLD_MAX], last[BROADCAST_QUEUE_TOLD_MAX];
};

void broadcast_queue_init(struct broadcast_queue *q);
void broadcast_queue_fini(struct broadcast_queue *q);
/* Queues a broadcast about a member. slot is that of the previous one, or BROADCAST_QUEUE_NONE.
 * Returns the slot, or BROADCAST_QUEUE_NONE if out of memory. */
uint16_t broadcast_queue_about(struct broadcast_queue *q, uint16_t slot, uint16_t member,
                               enum gossip_kind kind, node_id from);
/* Queues a copy of a ring entry. Returns false if out of memory or if the queue is full. */
bool broadcast_queue_of_ring(struct broadcast_queue *q, const struct ring_entry *op);
void broadcast_queue_drop(struct broadcast_queue *q, uint16_t slot);
/* Iterate in sending order; BROADCAST_QUEUE_NONE at the end. */
uint16_t broadcast_queue_first(const struct broadcast_queue *q);
uint16_t broadcast_queue_next(const struct broadcast_queue *q, uint16_t slot);
/* Counts a transmission. Drops the broadcast and returns true if it has reached the limit. */
bool broadcast_queue_told(struct broadcast_queue *q, uint16_t slot, unsigned limit);
/* Returns the retransmit limit: times * ceil(log10(members + 1)). */
unsigned broadcast_queue_limit(unsigned times, size_t members);
