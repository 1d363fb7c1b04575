/*
 * order_duel.c - which order leads. t/unit/store/evict/evict_rank.c has whole loads.
 */
#include "store/sizing/order_duel.h"

#include <criterion/criterion.h>

/* Counts so many misses and new keys in each of some epochs. */
static void
run(struct order_duel *d, unsigned epochs, double worth, double age, double new_keys)
{
    while (epochs-- > 0) {
        order_duel_read(d, worth, false, true);
        order_duel_read(d, age, true, false);
        order_duel_new_key(d, new_keys);
        order_duel_judge(d, d->epoch + 1);
    }
}

Test(order_duel, fewer_misses_lead_and_a_tie_goes_to_age_unless_keys_are_new)
{
    static const struct {
        double worth, age, new_keys;
        bool age_leads;
        const char *why;
    } rows[] = {
        { 1000, 970, 5000, true, "age is better" },
        { 970, 1000, 0, false, "age is worse" },
        { 1000, 1000, 0, true, "a tie among known keys" },
        { 1000, 995, 5000, false, "a tie beside a scan" },
        { 0, 0, 0, false, "nothing is known" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct order_duel d = { 0 };

        run(&d, 10, rows[i].worth, rows[i].age, rows[i].new_keys);
        cr_expect_eq(d.age_leads, rows[i].age_leads, "%s", rows[i].why);
    }
}

Test(order_duel, scan_ends_a_tied_lead_before_it_reaches_the_hot_items)
{
    struct order_duel d = { 0 };

    run(&d, 1000, 1000, 1000, 0);
    cr_assert(d.age_leads);
    run(&d, ITEM_AGE_TURNOVER / 16, 0, 0, 1000);
    cr_expect_not(d.age_leads);
}

Test(order_duel, old_misses_fade)
{
    struct order_duel d = { 0 };

    run(&d, 100 * ITEM_AGE_TURNOVER, 900, 1000, 0);
    run(&d, 2 * ITEM_AGE_TURNOVER, 1000, 900, 0);
    cr_expect(d.age_leads, "the load has changed");
    run(&d, 30 * ITEM_AGE_TURNOVER, 0, 0, 0);
    cr_expect_not(d.age_leads, "no key is missed any more");
}
