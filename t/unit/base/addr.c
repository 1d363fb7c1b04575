/*
 * addr.c - tests how addresses are classified, reduced to networks and printed.
 */
#include "base/addr.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

Test(addr, both_families_are_classified_and_printed)
{
    static const struct {
        struct addr addr;
        const char *text;
        bool is_any, is_loopback;
    } row[] = {
        { { { ADDR_V4(0, 0, 0, 0) }, 1 }, "0.0.0.0:1", true, false },
        { { { ADDR_V4(127, 3, 2, 1) }, 65535 }, "127.3.2.1:65535", false, true },
        { { { ADDR_V4(0, 0, 0, 1) }, 80 }, "0.0.0.1:80", false, false },
        { { { 0 }, 80 }, "[::]:80", true, false },
        { { { [15] = 1 }, 80 }, "[::1]:80", false, true },
        { { { 127, [12] = 127 }, 80 }, "[7f00::7f00:0]:80", false, false },
    };
    char text[ADDR_TEXT_MAX];

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        (void)addr_print(&row[i].addr, text);
        cr_expect(strcmp(text, row[i].text) == 0, "%s", text);
        cr_expect(addr_is_any(&row[i].addr) == row[i].is_any, "%s", text);
        cr_expect(addr_is_loopback(&row[i].addr) == row[i].is_loopback, "%s", text);
    }
}

Test(addr, network_has_the_prefix_of_its_family)
{
    struct addr v4 = { { ADDR_V4(192, 0, 2, 9) }, 80 };
    struct addr v6 = { { 0x20, 1, 0xd, 0xb8, 0, 1, 0, 2, [15] = 9 }, 80 };
    char text[ADDR_TEXT_MAX];

    v4 = addr_network(&v4, 3, 6);
    v6 = addr_network(&v6, 3, 6);
    (void)addr_print(&v4, text);
    cr_expect(eq(str, text, "192.0.2.0:0"));
    (void)addr_print(&v6, text);
    cr_expect(eq(str, text, "[2001:db8:1::]:0"));
}
