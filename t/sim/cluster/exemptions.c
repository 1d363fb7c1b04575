#include "exemptions.h"
#include <inttypes.h>
#include <stdio.h>

static uint64_t count[EXEMPTIONS];

bool
exempts(enum exemption which, bool applies)
{
    count[which] += applies;
    return applies;
}

void
exemptions_print(void)
{
    static const char *const text[] = {
#define EXEMPTION(id, text) text,
#include "exemptions.def"
    };

    for (unsigned i = 0; i < EXEMPTIONS; i++) {
        printf("nodes: exempt %10" PRIu64 " times: %s\n", count[i], text[i]);
    }
}
