/* Tests how cores are assigned to the load generator and the servers. */
#include "bench/load/cpu_affinity.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

/* A set from its printed form: digits, one core each. */
static struct cpu_affinity
cores_make(const char *digits)
{
    struct cpu_affinity c = { { false } };

    for (; *digits; digits++) {
        c.has[*digits - '0'] = true;
    }
    return c;
}

/* Load threads first, but never all; numbers that are missing are not given out. */
Test(cpu_affinity, load_and_servers_share_none)
{
    static const struct {
        const char *all;
        unsigned    threads;
        const char *load, *servers;
    } row[] = {
        { "01", 1, "0", "1" },
        { "01", 4, "0", "1" },
        { "0123", 1, "0", "1-3" },
        { "0123", 2, "0-1", "2-3" },
        { "0123", 9, "0-2", "3" },
        { "257", 1, "2", "5,7" },
        { "2579", 2, "2,5", "7,9" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct cpu_affinity all = cores_make(row[i].all), load, servers;
        char text[64];

        cr_expect(cpu_affinity_split(&all, row[i].threads, &load, &servers), "row %zu", i);
        cpu_affinity_print(&load, text, sizeof text);
        cr_expect(eq(str, text, (char *)(uintptr_t)row[i].load), "row %zu", i);
        cpu_affinity_print(&servers, text, sizeof text);
        cr_expect(eq(str, text, (char *)(uintptr_t)row[i].servers), "row %zu", i);
    }
}

/* One core cannot be divided. */
Test(cpu_affinity, one_core_is_shared)
{
    struct cpu_affinity all = cores_make("3"), load, servers;

    cr_expect(not(cpu_affinity_split(&all, 1, &load, &servers)));
}

/* A machine with holes everywhere has more to say than fits: it is cut, not written past. */
Test(cpu_affinity, print_stays_within_its_room)
{
    struct cpu_affinity c = { { false } };
    char text[12];

    for (unsigned i = 0; i < CPU_AFFINITY_MAX; i += 2) {
        c.has[i] = true;
    }
    memset(text, 'x', sizeof text);
    cpu_affinity_print(&c, text, 8);
    cr_expect(eq(str, text, "0,2,4,6"));
    cr_expect(eq(chr, text[8], 'x'));
    cpu_affinity_print(&(struct cpu_affinity){ { false } }, text, sizeof text);
    cr_expect(eq(str, text, ""));
}

/* What is asked of the kernel is what it does. */
Test(cpu_affinity, kernel_applies_the_affinity)
{
    struct cpu_affinity all, one = { { false } }, now;
    unsigned first = 0;

    cpu_affinity_allowed(&all);
    cr_assert(ge(uint, cpu_affinity_count(&all), 1));
    while (!all.has[first]) {
        first++;
    }
    one.has[first] = true;
    cr_expect(cpu_affinity_stay_on(&one));
    cpu_affinity_allowed(&now);
    cr_expect(zero(int, memcmp(&one, &now, sizeof one)));
}
