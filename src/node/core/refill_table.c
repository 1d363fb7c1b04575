#include "node/core/refill_table.h"

#include <stdlib.h>

#define WAYS     8U
#define BUCKETS  (REFILL_TABLE_CELLS / WAYS)
#define ATTEMPTS 3U /* against other threads that change the bucket */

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
    return ((claim ^ hash) & CLAIM_TAG) == 0 && claim_end(claim) > now;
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
        if (!claim_is_of(seen, hash, now)) {
            *ret = claim_of(deadline, hash & CLAIM_TAG);
            if (claim_replace(cell, seen, *ret)) {
                return REFILL_TABLE_TAKEN;
            }
        } else if (claim_state(seen, now) == CLAIM_STATE_OPEN) {
            *ret = seen & ~CLAIM_AWAITED;
            return REFILL_TABLE_CLAIMED;
        } else {
            bar_renew(cell, seen, now);
            break;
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
    if (claim_state(claim, now) == CLAIM_STATE_OPEN || !(claim & CLAIM_AWAITED)) {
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
