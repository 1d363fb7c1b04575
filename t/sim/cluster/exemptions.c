#include "exemptions.h"
#include "../engine/sim_clock.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/mman.h>

static uint64_t own_count[EXEMPTIONS];
static uint64_t *count = own_count;

bool
exempts(enum exemption which, bool applies)
{
    count[which] += applies;
    return applies;
}

void
exemptions_share(void)
{
    count = mmap(NULL, sizeof own_count, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    sim_need(count != MAP_FAILED);
}

void
exemptions_print(void)
{
    static const char *const text[] = {
#define EXEMPTION(id, limit, text) [EXEMPT_##id] = text " (" limit ")",
#include "exemptions.def"
    };

    for (unsigned i = 0; i < EXEMPTIONS; i++) {
        printf("nodes: exempt %10" PRIu64 " times: %s\n", count[i], text[i]);
    }
}
