#include "node/core/refill_table.h"

#include <stdlib.h>

#define WAYS     8U
#define BUCKETS  (REFILL_TABLE_CELLS / WAYS)
#define ATTEMPTS 3U /* against other threads that change the bucket */
#define KEY_TAG  (CLAIM_TAG & ~REFILL_TABLE_FINAL)

struct refill_table {
    claim_cell bucket[BUCKETS][WAYS];
};

struct refill_table *
refill_table_new(void)
{
    return calloc(1, sizeof(struct refill_table));
}

static claim_cell *
bucket_of(struct refill_table *t, uint64_t hash)
{
    return t->bucket[(hash >> 16) % BUCKETS];
}

/* Returns when the cell's content stops counting. A claim acts as a bar after its deadline. */
static usec_t
claim_end(uint64_t claim)
{
    return claim == 0 ? 0 : claim_deadline(claim) + (claim & CLAIM_BARRED ? 0 : REFILL_TABLE_BAR);
}

static bool
claim_is_of(uint64_t claim, uint64_t hash, usec_t now)
{
    return ((claim ^ hash) & KEY_TAG) == 0 && claim_end(claim) > now;
}

/* With CLAIM_AWAITED, a vacant claim has a loss for refill_table_take_loss(). */
static bool
claim_is_vacant(uint64_t claim)
{
    return (claim & (CLAIM_BARRED | CLAIM_VACANT)) == CLAIM_VACANT;
}

/* Returns the key's cell, or else the one that it may take, or NULL. One pass reads each cell once,
 * so two threads that miss together choose the same, or one sees the claim of the other. */
static claim_cell *
cell_choose(struct refill_table *t, uint64_t hash, usec_t now, uint64_t *ret)
{
    claim_cell *bucket = bucket_of(t, hash), *oldest = NULL;

    for (unsigned i = 0; i < WAYS; i++) {
        uint64_t claim = atomic_load(&bucket[i]);

        if (claim_is_of(claim, hash, now)) {
            *ret = claim;
            return &bucket[i];
        }
        bool is_needed = claim_state(claim, now) != CLAIM_STATE_NONE;

        if (!is_needed && (oldest == NULL || claim_end(claim) < claim_end(*ret))) {
            oldest = &bucket[i];
            *ret = claim;
        }
    }
    return oldest;
}

claim_cell *
refill_table_find(struct refill_table *t, uint64_t hash, usec_t now, uint64_t *ret)
{
    claim_cell *cell = cell_choose(t, hash, now, ret);

    return cell != NULL && claim_is_of(*ret, hash, now) ? cell : NULL;
}

/* At most once a second, so that the readers of an absent key write no shared memory. */
static void
bar_renew(claim_cell *cell, uint64_t seen, usec_t now)
{
    uint64_t kept = seen & (CLAIM_TAG | CLAIM_AWAITED);
    bool is_due = claim_deadline(seen) < now + REFILL_TABLE_BAR - USEC_PER_SEC;

    if (is_due && (seen & (CLAIM_BARRED | CLAIM_RENEWABLE)) != CLAIM_BARRED) {
        (void)claim_replace(
            cell, seen, claim_of(now + REFILL_TABLE_BAR, kept | CLAIM_BARRED | CLAIM_RENEWABLE));
    }
}

enum refill_table_result
refill_table_miss(struct refill_table *t, uint64_t hash, usec_t now, usec_t deadline, uint64_t *ret)
{
    uint64_t seen = 0;
    claim_cell *cell;

    for (unsigned i = 0; i < ATTEMPTS && (cell = cell_choose(t, hash, now, &seen)) != NULL; i++) {
        bool is_seen = claim_is_of(seen, hash, now);
        bool starts_again = is_seen && claim_is_vacant(seen) && !(seen & REFILL_TABLE_FINAL);
        bool is_known = is_seen && !starts_again;

        if (is_known && claim_state(seen, now) != CLAIM_STATE_OPEN) {
            bar_renew(cell, seen, now);
            break;
        }
        *ret = is_known
                   ? seen & ~(CLAIM_AWAITED | CLAIM_VACANT)
                   : claim_of(deadline, (hash & KEY_TAG) | (starts_again ? REFILL_TABLE_FINAL : 0));
        if (is_known && !(seen & CLAIM_VACANT)) {
            return REFILL_TABLE_CLAIMED;
        }
        if (claim_replace(cell, seen, *ret)) {
            return REFILL_TABLE_TAKEN;
        }
    }
    return REFILL_TABLE_NOTHING;
}

/* Returns what a write leaves of a claim or a bar. */
static uint64_t
claim_after_write(uint64_t claim, usec_t now)
{
    if ((claim & (CLAIM_BARRED | CLAIM_RENEWABLE)) == CLAIM_BARRED) {
        return claim;
    }
    if (claim_state(claim, now) == CLAIM_STATE_OPEN || claim_is_vacant(claim) ||
        !(claim & CLAIM_AWAITED)) {
        return 0;
    }
    return claim_of(now + REFILL_TABLE_BAR, (claim & CLAIM_TAG) | CLAIM_BARRED);
}

/* A race can give a key two cells, so this looks at all. */
bool
refill_table_store(struct refill_table *t, uint64_t hash, usec_t now)
{
    claim_cell *bucket = bucket_of(t, hash);
    bool is_awaited = false;

    for (unsigned i = 0; i < WAYS; i++) {
        for (uint64_t seen; claim_is_of(seen = atomic_load(&bucket[i]), hash, now);) {
            uint64_t after = claim_after_write(seen, now);

            if (after == seen || claim_replace(&bucket[i], seen, after)) {
                is_awaited |= (seen & CLAIM_AWAITED) != 0;
                break;
            }
        }
    }
    return is_awaited;
}

static bool
cell_vacate(claim_cell *cell, usec_t now)
{
    for (uint64_t seen; claim_state(seen = atomic_load(cell), now) == CLAIM_STATE_OPEN;) {
        if (claim_is_vacant(seen)) {
            break;
        }
        if (claim_replace(cell, seen,
                          (seen & ~CLAIM_AWAITED) | CLAIM_VACANT | REFILL_TABLE_FINAL)) {
            return (seen & CLAIM_AWAITED) != 0;
        }
    }
    return false;
}

bool
refill_table_vacate(struct refill_table *t, uint64_t hash, usec_t now)
{
    uint64_t seen = 0;
    claim_cell *cell = refill_table_find(t, hash, now, &seen);

    return cell != NULL && cell_vacate(cell, now);
}

bool
refill_table_vacate_all(struct refill_table *t, usec_t now)
{
    bool is_awaited = false;

    for (unsigned i = 0; i < REFILL_TABLE_CELLS; i++) {
        is_awaited |= cell_vacate(&t->bucket[i / WAYS][i % WAYS], now);
    }
    return is_awaited;
}

bool
refill_table_leave(struct refill_table *t, uint64_t hash, uint64_t claim, usec_t now)
{
    uint64_t seen = 0;
    claim_cell *cell = refill_table_find(t, hash, now, &seen);

    if (cell == NULL || claim_state(claim, now) != CLAIM_STATE_OPEN) {
        return false;
    }
    return !claim_replace(cell, claim, claim | CLAIM_VACANT) &&
           claim_replace(cell, claim | CLAIM_AWAITED, claim | CLAIM_AWAITED | CLAIM_VACANT);
}

bool
refill_table_take_loss(struct refill_table *t, uint64_t hash, usec_t now)
{
    uint64_t seen = 0;
    claim_cell *cell = refill_table_find(t, hash, now, &seen);

    return cell != NULL && claim_is_vacant(seen) && (seen & CLAIM_AWAITED) &&
           claim_replace(cell, seen, seen & ~CLAIM_AWAITED);
}
