#include "base/nearest.h"

#include <criterion/criterion.h>
#include <string.h>

Test(nearest, finds_the_name_that_was_meant)
{
    static const char *const known[] = { "get", "set", "stats", "status", "memory_limit" };
    static const struct {
        const char *typed, *meant, *why;
    } row[] = {
        { "status", "status", "an exact match beats an earlier near one" },
        { "memory_limt", "memory_limit", "a character is missing" },
        { "memory__limit", "memory_limit", "a character too many" },
        { "gte", "get", "swapped neighbours are one mistake" },
        { "STATUS", "status", "case is ignored" },
        { "net", "get", "the first of two equally near names" },
        { "memory", "memory_limit", "half of the name matches" },
        { "memor", "none", "less than half matches" },
        { "", "none", "nothing was typed" },
        { "0123456789012345678901234567890123456789012345678901234567890123456789", "none",
          "longer than what is compared" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct nearest n = { .typed = row[i].typed };

        for (size_t k = 0; k < sizeof known / sizeof *known; k++) {
            nearest_offer(&n, known[k]);
        }
        cr_expect_str_eq(n.name ? n.name : "none", row[i].meant, "%s", row[i].why);
    }
}
