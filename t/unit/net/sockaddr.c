/*
 * sockaddr.c - tests which texts are read as an address with a port.
 */
#include "net/sockaddr.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

Test(sockaddr, printed_address_is_read_as_the_same)
{
    static const char *const row[] = { "192.0.2.1:1", "[::1]:65535", "[2001:db8::1:0:0:1]:7946" };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        char text[ADDR_TEXT_MAX];
        struct addr a;

        cr_assert(sockaddr_parse(row[i], &a), "%s", row[i]);
        cr_expect(strcmp(addr_print(&a, text), row[i]) == 0, "%s", text);
    }
}

Test(sockaddr, other_text_is_refused)
{
    static const char *const row[] = {
        "",      "192.0.2.1", "192.0.2.1:",      "192.0.2.1:65536", "192.0.2.1:1x",
        "::1:1", "[::1]",     "cache.example:1", "192.0.2.1:-1",    "[::1]:000000001",
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct addr a;

        cr_expect(not(sockaddr_parse(row[i], &a)), "%s", row[i]);
    }
}
