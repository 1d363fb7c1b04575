#include "node/core/near_table.h"

#include <stdatomic.h>
#include <stdlib.h>

#define WRITE_ENDED (UINT64_C(1) << 28) /* the lower bits count the writes under way */

/* A claim is its deadline in milliseconds, these flags, and its stripe. */
#define CLAIM_AWAITED (UINT64_C(1) << 16)
#define CLAIM_BARRED  (UINT64_C(1) << 17)
#define CLAIM_SHIFT   18u

struct near_table {
    _Atomic uint64_t waiting; /* set of workers */
    _Atomic uint8_t hits[NEAR_TABLE_ALL];
    _Alignas(16) struct {
        _Atomic uint64_t writes; /* only rises */
        _Atomic uint64_t claim;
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

static uint64_t
claim_of(unsigned stripe, usec_t deadline)
{
    return (uint64_t)(deadline / USEC_PER_MSEC + 1) << CLAIM_SHIFT | stripe;
}

static uint64_t
workers_awaiting(const struct near_table *t, uint64_t claim)
{
    return claim & CLAIM_AWAITED ? atomic_load(&t->waiting) : 0;
}

uint64_t
near_table_claim(const struct near_table *t, unsigned stripe)
{
    return atomic_load(&t->stripe[stripe].claim);
}

usec_t
near_table_deadline(uint64_t claim)
{
    return (usec_t)(claim >> CLAIM_SHIFT) * USEC_PER_MSEC;
}

enum near_claim_state
near_table_state(uint64_t claim, usec_t now)
{
    if (near_table_deadline(claim) <= now) {
        return NEAR_CLAIM_NONE;
    }
    return claim & CLAIM_BARRED ? NEAR_CLAIM_BARRED : NEAR_CLAIM_OPEN;
}

bool
near_table_take(struct near_table *t, unsigned stripe, uint64_t seen, usec_t deadline)
{
    return atomic_compare_exchange_strong(&t->stripe[stripe].claim, &seen,
                                          claim_of(stripe, deadline));
}

uint64_t
near_table_release(struct near_table *t, unsigned stripe)
{
    uint64_t claim = near_table_claim(t, stripe);

    atomic_store_explicit(&t->hits[stripe], 0, memory_order_relaxed);
    while (!(claim & CLAIM_BARRED) &&
           !atomic_compare_exchange_weak(&t->stripe[stripe].claim, &claim, 0)) {
    }
    return workers_awaiting(t, claim);
}

uint64_t
near_table_bar(struct near_table *t, unsigned stripe, usec_t deadline)
{
    uint64_t bar = claim_of(stripe, deadline) | CLAIM_BARRED;

    return workers_awaiting(t, atomic_exchange(&t->stripe[stripe].claim, bar));
}

bool
near_table_await(struct near_table *t, uint64_t claim, unsigned worker)
{
    uint64_t awaited = claim | CLAIM_AWAITED;

    atomic_fetch_or(&t->waiting, UINT64_C(1) << worker);
    return atomic_compare_exchange_strong(&t->stripe[claim % NEAR_TABLE_ALL].claim, &claim,
                                          awaited) ||
           claim == awaited;
}

bool
near_table_is_awaited(const struct near_table *t, uint64_t claim)
{
    return near_table_claim(t, claim % NEAR_TABLE_ALL) == (claim | CLAIM_AWAITED);
}

void
near_table_leave(struct near_table *t, unsigned worker)
{
    atomic_fetch_and(&t->waiting, ~(UINT64_C(1) << worker));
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
