/* Tests the claims on missing keys, and the bars that they leave. */
#include "node/core/refill_table.h"
#include "base/hash.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdlib.h>

#define REFILL (300 * USEC_PER_MSEC)
#define KEY    UINT64_C(0x123456789abcdef0)

static struct refill_table *table;
static usec_t now = INT64_C(1750000000) * USEC_PER_SEC;
static uint64_t claim;

static enum refill_table_result
miss(uint64_t hash)
{
    return refill_table_miss(table, hash, now, now + REFILL, &claim);
}

static void
await(void)
{
    cr_assert(miss(KEY) == REFILL_TABLE_CLAIMED);
    cr_assert(claim_await(refill_table_find(table, KEY, now, &(uint64_t){ 0 }), claim));
}

static void
begin(void)
{
    table = refill_table_new();
    cr_assert(miss(KEY) == REFILL_TABLE_TAKEN);
}

static void
end(void)
{
    free(table);
}

TestSuite(refill_table, .init = begin, .fini = end);

Test(refill_table, write_in_time_frees_the_key_and_tells_of_waiters)
{
    cr_expect(not(refill_table_store(table, KEY, now)));
    cr_expect(miss(KEY) == REFILL_TABLE_TAKEN);
    await();
    cr_expect(not(refill_table_store(table, KEY + 1, now)), "another key of the bucket");
    cr_expect(refill_table_store(table, KEY, now));
    cr_expect(miss(KEY) == REFILL_TABLE_TAKEN);
}

Test(refill_table, absent_key_stays_barred_while_it_is_read)
{
    for (unsigned i = 0; i < 10; i++) {
        now += REFILL_TABLE_BAR / 2;
        cr_expect(miss(KEY) == REFILL_TABLE_NOTHING, "%u", i);
    }
    now += REFILL_TABLE_BAR + CLAIM_TICK;
    cr_expect(miss(KEY) == REFILL_TABLE_TAKEN);
}

Test(refill_table, late_write_lifts_a_bar_that_no_reader_has_waited_for)
{
    now += 2 * REFILL;
    cr_expect(miss(KEY) == REFILL_TABLE_NOTHING);
    (void)refill_table_store(table, KEY, now);
    cr_expect(miss(KEY) == REFILL_TABLE_TAKEN);
}

Test(refill_table, slow_key_is_barred_for_a_fixed_time)
{
    await();
    now += 2 * REFILL;
    for (unsigned i = 0; i < 9; i++) {
        cr_expect(miss(KEY) == REFILL_TABLE_NOTHING, "%u", i);
        (void)refill_table_store(table, KEY, now);
        now += REFILL_TABLE_BAR / 8;
    }
    cr_expect(miss(KEY) == REFILL_TABLE_TAKEN);
}

Test(refill_table, scan_is_bounded_and_displaces_no_bar)
{
    now += 2 * REFILL;
    cr_expect(miss(KEY) == REFILL_TABLE_NOTHING);
    for (uint64_t round = 0, key = 0; round < 2; round++) {
        unsigned taken = 0;

        for (unsigned i = 0; i < 4 * REFILL_TABLE_CELLS; i++, key++) {
            taken += miss(hash_bytes(&key, sizeof key)) == REFILL_TABLE_TAKEN;
        }
        cr_expect(lt(uint, taken, REFILL_TABLE_CELLS));
        cr_expect(ge(uint, taken, REFILL_TABLE_CELLS / 100 * 99));
        now += 2 * REFILL;
    }
    cr_expect(miss(KEY) == REFILL_TABLE_NOTHING);
}
