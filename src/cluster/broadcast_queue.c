#include "cluster/broadcast_queue.h"

#include <assert.h>
#include <stdlib.h>

#define CAPACITY_FIRST 8
#define CAPACITY_MAX   (2 * CLUSTER_MEMBERS_MAX + 2)

static_assert(CAPACITY_MAX < BROADCAST_QUEUE_NONE, "a slot has 16 bits");

void
broadcast_queue_init(struct broadcast_queue *q)
{
    *q = (struct broadcast_queue){ .free = BROADCAST_QUEUE_NONE };
    for (size_t i = 0; i < BROADCAST_QUEUE_TOLD_MAX; i++) {
        q->first[i] = q->last[i] = BROADCAST_QUEUE_NONE;
    }
}

void
broadcast_queue_fini(struct broadcast_queue *q)
{
    for (uint16_t i = broadcast_queue_first(q); i != BROADCAST_QUEUE_NONE;
         i = broadcast_queue_next(q, i)) {
        free(q->slot[i].op);
    }
    free(q->slot);
    broadcast_queue_init(q);
}

/* Inserts at the head of the list for its transmission count. */
static void
slot_link(struct broadcast_queue *q, uint16_t slot)
{
    struct broadcast *r = &q->slot[slot];

    r->previous = BROADCAST_QUEUE_NONE;
    r->next = q->first[r->told];
    if (r->next == BROADCAST_QUEUE_NONE) {
        q->last[r->told] = slot;
    } else {
        q->slot[r->next].previous = slot;
    }
    q->first[r->told] = slot;
}

static void
slot_unlink(struct broadcast_queue *q, uint16_t slot)
{
    struct broadcast *r = &q->slot[slot];

    if (r->previous == BROADCAST_QUEUE_NONE) {
        assert(q->first[r->told] == slot);
        q->first[r->told] = r->next;
    } else {
        q->slot[r->previous].next = r->next;
    }
    if (r->next == BROADCAST_QUEUE_NONE) {
        q->last[r->told] = r->previous;
    } else {
        q->slot[r->next].previous = r->previous;
    }
}

static bool
broadcasts_grow(struct broadcast_queue *q)
{
    size_t            capacity = q->capacity == 0 ? CAPACITY_FIRST : q->capacity * 2;
    struct broadcast *slot;

    capacity = capacity > CAPACITY_MAX ? CAPACITY_MAX : capacity;
    if (capacity == q->capacity) {
        return false;
    }
    slot = realloc(q->slot, capacity * sizeof *slot);
    if (slot == NULL) {
        return false;
    }
    q->slot = slot;
    for (size_t i = capacity; i > q->capacity; i--) {
        slot[i - 1] = (struct broadcast){ .next = q->free };
        q->free = (uint16_t)(i - 1);
    }
    q->capacity = capacity;
    return true;
}

static uint16_t
slot_take(struct broadcast_queue *q)
{
    uint16_t slot;

    if (q->free == BROADCAST_QUEUE_NONE && !broadcasts_grow(q)) {
        return BROADCAST_QUEUE_NONE;
    }
    slot = q->free;
    q->free = q->slot[slot].next;
    q->count++;
    return slot;
}

uint16_t
broadcast_queue_about(struct broadcast_queue *q, uint16_t slot, uint16_t member,
                      enum gossip_kind kind, node_id from)
{
    if (slot != BROADCAST_QUEUE_NONE) {
        assert(q->slot[slot].op == NULL && q->slot[slot].member == member);
        slot_unlink(q, slot);
    } else {
        slot = slot_take(q);
        if (slot == BROADCAST_QUEUE_NONE) {
            return BROADCAST_QUEUE_NONE;
        }
    }
    q->slot[slot] = (struct broadcast){ .from = from, .member = member, .kind = (uint8_t)kind };
    slot_link(q, slot);
    return slot;
}

bool
broadcast_queue_of_ring(struct broadcast_queue *q, const struct ring_entry *op)
{
    struct ring_entry *copy = malloc(sizeof *copy);
    uint16_t           slot;

    if (copy == NULL) {
        return false;
    }
    *copy = *op;
    for (slot = broadcast_queue_first(q); slot != BROADCAST_QUEUE_NONE;
         slot = broadcast_queue_next(q, slot)) {
        if (q->slot[slot].op != NULL && q->slot[slot].op->node == op->node) {
            broadcast_queue_drop(q, slot);
            break;
        }
    }
    slot = slot_take(q);
    if (slot == BROADCAST_QUEUE_NONE) {
        free(copy);
        return false;
    }
    q->slot[slot] = (struct broadcast){ .op = copy, .kind = GOSSIP_RING };
    slot_link(q, slot);
    return true;
}

void
broadcast_queue_drop(struct broadcast_queue *q, uint16_t slot)
{
    assert(slot < q->capacity && q->count > 0);
    slot_unlink(q, slot);
    free(q->slot[slot].op);
    q->slot[slot] = (struct broadcast){ .next = q->free };
    q->free = slot;
    q->count--;
}

static uint16_t
first_from(const struct broadcast_queue *q, unsigned told)
{
    for (; told < BROADCAST_QUEUE_TOLD_MAX; told++) {
        if (q->first[told] != BROADCAST_QUEUE_NONE) {
            return q->first[told];
        }
    }
    return BROADCAST_QUEUE_NONE;
}

uint16_t
broadcast_queue_first(const struct broadcast_queue *q)
{
    return q->count == 0 ? (uint16_t)BROADCAST_QUEUE_NONE : first_from(q, 0);
}

uint16_t
broadcast_queue_next(const struct broadcast_queue *q, uint16_t slot)
{
    const struct broadcast *r = &q->slot[slot];

    return r->next != BROADCAST_QUEUE_NONE ? r->next : first_from(q, r->told + 1u);
}

bool
broadcast_queue_told(struct broadcast_queue *q, uint16_t slot, unsigned limit)
{
    struct broadcast *r = &q->slot[slot];

    if (r->told + 1u >= limit || r->told + 1u >= BROADCAST_QUEUE_TOLD_MAX) {
        broadcast_queue_drop(q, slot);
        return true;
    }
    slot_unlink(q, slot);
    r->told++;
    slot_link(q, slot);
    return false;
}

unsigned
broadcast_queue_limit(unsigned times, size_t members)
{
    unsigned digits = 0;

    for (size_t power = 1; power < members + 1; power *= 10) {
        digits++;
    }
    return times * digits;
}
