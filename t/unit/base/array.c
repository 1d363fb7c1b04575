#include "base/array.h"

#include <criterion/criterion.h>

struct pair {
    uint64_t id, value;
};

Test(array, appended_items_keep_their_order_when_one_is_removed)
{
    struct array a = { 0 };

    for (int i = 0; i < 100; i++) {
        cr_assert_eq(*(int *)array_append(&a, &i, sizeof i), i);
    }
    array_remove(&a, (int *)a.items + 99, sizeof(int));
    array_remove(&a, (int *)a.items + 40, sizeof(int));
    cr_assert_eq(a.count, 98);
    for (int i = 0; i < 98; i++) {
        cr_expect_eq(((int *)a.items)[i], i + (i >= 40));
    }
    free(a.items);
}

Test(array, each_id_gets_one_zeroed_item_in_sorted_order)
{
    struct array a = { 0 };

    cr_expect_null(array_find(&a, 0, sizeof(struct pair)));
    for (uint64_t i = 0; i < 202; i++) { /* each even id twice, in a mixed order */
        struct pair *p = array_get(&a, i * 37 % 101 * 2, sizeof *p);

        cr_assert_eq(p->value++, i / 101);
    }
    cr_assert_eq(a.count, 101);
    for (uint64_t id = 0; id < 204; id++) {
        cr_expect_eq(array_find(&a, id, sizeof(struct pair)),
                     id % 2 == 0 && id < 202 ? (struct pair *)a.items + id / 2 : NULL);
    }
    free(a.items);
}
