/*
 * broadcast_queue.h - what is to be told on, and how often it was told.  Private to cluster/swim.
 *
 * A queue in the order in which rumours go out: those told least first, of equals the newest.  Of a
 * member (or of a node of the ring) there is at most one: a newer takes the place of the older.
 *
 * One owner thread.
 */
#pragma once
#include "types/cluster.h"

#define BROADCAST_QUEUE_NONE     0xffffu
#define BROADCAST_QUEUE_TOLD_MAX 48 /* times that one is told, at most */

struct broadcast {
    struct ring_entry *op;     /* what it is about, or NULL: about a member */
    node_id            from;   /* SUSPECT, DEAD: who says so */
    uint16_t           member; /* index in the roster */
    uint16_t           previous, next;
    uint8_t            kind;   /* enum gossip_kind */
    uint8_t            told;
};

struct broadcast_queue {
    struct broadcast *slot;
    size_t            count, capacity;
    uint16_t          free; /* linked by next */
    /* by how often they were told */
    uint16_t          first[BROADCAST_QUEUE_TOLD_MAX], last[BROADCAST_QUEUE_TOLD_MAX];
};

void broadcast_queue_init(struct broadcast_queue *q);
void broadcast_queue_fini(struct broadcast_queue *q);
/*
 * One about a member; slot is that of the one before, or BROADCAST_QUEUE_NONE.  Returns its slot,
 * or BROADCAST_QUEUE_NONE without memory.
 */
uint16_t broadcast_queue_about(struct broadcast_queue *q, uint16_t slot, uint16_t member,
                               enum gossip_kind kind, node_id from);
/* One about the ring.  Copies.  False: no memory, or as many as there can be nodes already. */
bool broadcast_queue_of_ring(struct broadcast_queue *q, const struct ring_entry *op);
void broadcast_queue_drop(struct broadcast_queue *q, uint16_t slot);
/* The first, and the one behind a slot; BROADCAST_QUEUE_NONE at the end. */
uint16_t broadcast_queue_first(const struct broadcast_queue *q);
uint16_t broadcast_queue_next(const struct broadcast_queue *q, uint16_t slot);
/* It was told once more.  True if that was the last time of limit: it is dropped. */
bool broadcast_queue_told(struct broadcast_queue *q, uint16_t slot, unsigned limit);
/* How often each is told among so many members: times * ceil(log10(members + 1)). */
unsigned broadcast_queue_limit(unsigned times, size_t members);
