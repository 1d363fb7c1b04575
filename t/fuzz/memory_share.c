/*
 * memory_share.c - fuzzes the reading of /proc, of a cgroup's limit and of memcached's arguments.
 */
#include "ctl/setup/memory_share.h"
#include <assert.h>
#include <stdint.h>

#define NUMBER_LIMIT UINT64_C(1000000000000) /* the sum over all processes must not overflow */

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static const char *const labels[] = { "", "MemTotal:", "VmRSS:" };
    struct slice text = slice_of(bytes, len);
    uint64_t mib = memory_share_limit(text);

    assert(mib > 0 && mib < 2 * NUMBER_LIMIT); /* a word with two lines can have both options */
    for (size_t i = 0; i < sizeof labels / sizeof *labels; i++) {
        assert(memory_share_number(text, labels[i]) < NUMBER_LIMIT);
    }
    return 0;
}
