/*
 * takeover_sockets.c - fuzzes the reading of an old server's "stats conns".
 */
#include "ctl/commands/takeover_sockets.h"
#include <assert.h>
#include <stdint.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct takeover_addresses all = { .count = 0 };
    struct slice rows = slice_of(bytes, len);
    struct takeover_socket one;

    for (size_t left = len; takeover_sockets_next(&rows, &one); left = rows.len) {
        assert(rows.len < left && memchr(one.name, '\0', sizeof one.name) != NULL);
        assert(one.addr.port == 0 || strncmp(one.name, "tcp", 3) == 0);
        takeover_sockets_add(&all, &one.addr);
        assert(all.count <= TAKEOVER_SOCKETS_MAX);
    }
    return 0;
}
