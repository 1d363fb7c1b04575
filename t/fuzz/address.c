/*
 * address.c - any text as an address: one that is accepted is printed, and then read as the same.
 *
 * parser: src/net/sockaddr.c
 */
#include "net/sockaddr.h"

#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    char *text = strndup((const char *)bytes, len);
    char printed[ADDR_TEXT_MAX];
    struct addr first, second;

    if (text && sockaddr_parse(text, &first)) {
        bool is_read = sockaddr_parse(addr_print(&first, printed), &second);

        assert(is_read && addr_has_same_ip(&first, &second) && first.port == second.port);
    }
    free(text);
    return 0;
}
