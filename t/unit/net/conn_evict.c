/*
 * Tests which connection is evicted when all slots are in use.
 */
#include "net/conn_evict.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

/* No address can keep others out with many connections, or with old ones that it keeps active. */
Test(conn_evict, longest_idle_of_the_busiest_address_is_chosen)
{
    static const struct {
        struct conn_evict_slot seat[5];
        unsigned               want;
        const char            *why;
    } row[] = {
        { { { { 1 }, 5 }, { { 1 }, 3 }, { { 1 }, 4 }, { { 1 }, 9 }, { { 1 }, 7 } }, 1,
          "the oldest" },
        { { { { 1 }, 1 }, { { 2 }, 8 }, { { 1 }, 2 }, { { 2 }, 7 }, { { 2 }, 9 } }, 3,
          "the oldest of the busiest address" },
        { { { { 1 }, 4 }, { { 2 }, 3 }, { { 2 }, 5 }, { { 1 }, 2 }, { { 3 }, 1 } }, 3,
          "the older of two that have as many" },
        { { { { 2 }, 0 }, { { 2 }, 0 }, { { 1 }, 1 }, { { 1 }, 2 }, { { 2 }, 9 } }, 4,
          "a protected connection counts, but is not chosen" },
        { { { { 1 }, 0 }, { { 1 }, 0 }, { { 2 }, 0 }, { { 3 }, 0 }, { { 1 }, 0 } }, 5,
          "all are protected" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        cr_expect(eq(uint, conn_evict_choose(row[i].seat, 5), row[i].want), "%s", row[i].why);
    }
    cr_expect(eq(uint, conn_evict_choose(row[0].seat, 0), 0), "no connections");
}
