#include "mutants.h"
#include "cluster/isolation.h"
#include "dropping.h"
#include "ledger.h"
#include "membership/decisions/membership_enter.h"
#include "node/core/near_table.h"
#include "node/forward/near_copy.h"
#include "node/wal/wal_buffer.h"
#include "store/store_pools.h"
#include "store/store_replication.h"
#include <string.h>

#define SHY_TIME (100 * USEC_PER_MSEC)

enum mutant mutant_current;
static const struct sim_clock *world; /* NULL until the first failure */
static usec_t failed_at;

const struct mutant_row mutant_rows[MUTANTS] = {
    [MUTANT_NONE] = { "none", FAILURES, 0 },
    [MUTANT_UNKEPT] = { "unkept", FAILURE_CRASH, 205 },
    [MUTANT_SHY] = { "shy", FAILURE_CRASH, 0 },
    [MUTANT_HEEDLESS] = { "heedless", FAILURE_CRASH, 0 },
    [MUTANT_POOLLESS] = { "poolless", FAILURE_CRASH, 0 },
    [MUTANT_DEAF] = { "deaf", FAILURE_CRASH, 0 },
    [MUTANT_LAGGING] = { "lagging", FAILURE_CRASH, 0 },
    [MUTANT_FOUNDING] = { "founding", FAILURE_WIPED, 30 },
    [MUTANT_STRAY] = { "stray", FAILURE_LONE_JOIN, 20 },
    [MUTANT_BURYING] = { "burying", FAILURE_JOIN, 47013 },
};

typeof(store_set_keeper) __real_store_set_keeper, __wrap_store_set_keeper;

void
__wrap_store_set_keeper(struct store *s, store_keep_fn *keeps, void *arg)
{
    __real_store_set_keeper(s, mutant_current == MUTANT_UNKEPT ? NULL : keeps, arg);
}

typeof(store_set_pools) __real_store_set_pools, __wrap_store_set_pools;

void
__wrap_store_set_pools(struct store *s, const struct pools *table)
{
    __real_store_set_pools(s, mutant_current == MUTANT_POOLLESS ? NULL : table);
}

typeof(store_get) __real_store_get, __wrap_store_get;

enum store_found
__wrap_store_get(struct store_ctx *c, struct slice key, uint64_t hash, int options,
                 struct store_hit *ret)
{
    if (mutant_current == MUTANT_SHY && world != NULL && world->now < failed_at + SHY_TIME &&
        key.ptr[0] == 'a') {
        return STORE_MISS;
    }
    return __real_store_get(c, key, hash, options, ret);
}

typeof(near_table_ticket) __real_near_table_ticket, __wrap_near_table_ticket;

uint64_t
__wrap_near_table_ticket(const struct near_table *t, unsigned stripe)
{
    return mutant_current == MUTANT_DEAF && world != NULL ? 1 : __real_near_table_ticket(t, stripe);
}

typeof(near_copy_find) __real_near_copy_find, __wrap_near_copy_find;

bool
__wrap_near_copy_find(struct worker *w, const struct command *c, struct near_copy *ret)
{
    bool is_found = __real_near_copy_find(w, c, ret);

    if (is_found && mutant_current == MUTANT_LAGGING && world != NULL) {
        ret->asked += LEDGER_NEAR;
    }
    return is_found;
}

typeof(membership_enter_on_ring) __real_membership_enter_on_ring, __wrap_membership_enter_on_ring;

void
__wrap_membership_enter_on_ring(struct membership *c, const struct membership_rings *heard,
                                usec_t now)
{
    if (mutant_current != MUTANT_FOUNDING) {
        __real_membership_enter_on_ring(c, heard, now);
    }
}

typeof(isolation_lacks_seeds) __real_isolation_lacks_seeds, __wrap_isolation_lacks_seeds;

bool
__wrap_isolation_lacks_seeds(const struct view *v)
{
    return mutant_current != MUTANT_STRAY && __real_isolation_lacks_seeds(v);
}

typeof(wal_buffer_put_touch) __real_wal_buffer_put_touch, __wrap_wal_buffer_put_touch;

void
__wrap_wal_buffer_put_touch(struct wal_buffer *j, unsigned queue, struct store_ctx *ctx,
                            const struct store_record *record)
{
    if (mutant_current == MUTANT_BURYING) {
        struct store_record all = store_tombstone_for(ctx, record, STORE_THIS_STATE);

        wal_buffer_put_absence(j, queue, ctx, &all);
    } else {
        __real_wal_buffer_put_touch(j, queue, ctx, record);
    }
}

void
mutant_on_failure(struct testbed *t)
{
    world = &t->world;
    failed_at = world->now;
    for (unsigned i = 0; mutant_current == MUTANT_HEEDLESS && i < SCENARIO_MACHINES; i++) {
        for (unsigned key = 0; t->host[i].running && key < LEDGER_KEYS; key++) {
            struct slice name = slice_of(ledger_name(key), strlen(ledger_name(key)));
            struct store_ctx *ctx = t->host[i].upkeep_ctx;
            struct store_hit hit = { 0 };

            if (ledger_level(key) == LEVEL_QUORUM) {
                (void)store_get(ctx, name, store_hash(name), STORE_PEEK | STORE_NO_VALUE, &hit);
                (void)store_drop_foreign(ctx, name, store_hash(name), hit.version);
                dropping_end(ctx, name, hit.version);
            }
        }
    }
}
