#include "node/core/near_table.h"

#include <stdatomic.h>
#include <stdlib.h>

#define WRITE_ENDED (UINT64_C(1) << 28) /* the lower bits count the writes under way */

struct near_table {
    _Atomic usec_t locked_at;
    _Atomic uint8_t hits[NEAR_TABLE_ALL];
    alignas(16) struct {
        _Atomic uint64_t writes; /* only rises */
        claim_cell claim;
    } stripe[NEAR_TABLE_ALL + 1];
};

struct near_table *
near_table_new(void)
{
    return calloc(1, sizeof(struct near_table));
}

uint64_t
near_table_ticket(const struct near_table *t, unsigned stripe)
{
    uint64_t sum =
        atomic_load(&t->stripe[stripe].writes) + atomic_load(&t->stripe[NEAR_TABLE_ALL].writes);

    return sum % WRITE_ENDED == 0 ? sum + 1 : 0;
}

void
near_table_begin_write(struct near_table *t, unsigned stripe)
{
    atomic_fetch_add(&t->stripe[stripe].writes, 1);
}

void
near_table_end_write(struct near_table *t, unsigned stripe)
{
    atomic_fetch_add(&t->stripe[stripe].writes, WRITE_ENDED - 1);
}

void
near_table_invalidate(struct near_table *t, unsigned stripe)
{
    atomic_fetch_add(&t->stripe[stripe].writes, WRITE_ENDED);
}

/* -- claims ------------------------------------------------------------------------------------ */

claim_cell *
near_table_cell(struct near_table *t, unsigned stripe)
{
    return &t->stripe[stripe].claim;
}

bool
near_table_release(struct near_table *t, unsigned stripe)
{
    uint64_t claim = atomic_load(&t->stripe[stripe].claim);

    atomic_store_explicit(&t->hits[stripe], 0, memory_order_relaxed);
    while (!(claim & CLAIM_BARRED) &&
           !atomic_compare_exchange_weak(&t->stripe[stripe].claim, &claim, 0)) {
    }
    return (claim & CLAIM_AWAITED) != 0;
}

bool
near_table_bar(struct near_table *t, unsigned stripe, usec_t deadline)
{
    uint64_t bar = claim_of(deadline, CLAIM_BARRED);

    return (atomic_exchange(&t->stripe[stripe].claim, bar) & CLAIM_AWAITED) != 0;
}

void
near_table_note_lock(struct near_table *t, usec_t at)
{
    usec_t seen = near_table_locked_at(t);

    while (seen < at && !atomic_compare_exchange_weak(&t->locked_at, &seen, at)) {
    }
}

usec_t
near_table_locked_at(const struct near_table *t)
{
    return atomic_load(&t->locked_at);
}

/* The count stops, so that the readers of a hot key write no shared memory. */
unsigned
near_table_count_hit(struct near_table *t, unsigned stripe)
{
    uint8_t hits = atomic_load_explicit(&t->hits[stripe], memory_order_relaxed);

    if (hits < NEAR_TABLE_HITS_MAX) {
        atomic_store_explicit(&t->hits[stripe], ++hits, memory_order_relaxed);
    }
    return hits;
}
