#include "base/sampler.h"

#define GAP_SHORT USEC_PER_MSEC       /* samples closer than this: sample less */
#define GAP_LONG  (8 * USEC_PER_MSEC) /* samples further apart: sample more */

uint32_t
sampler_take_within(struct sampler *s, usec_t now, uint32_t every_max)
{
    uint32_t weight = s->skipped + 1;
    uint32_t every = weight;

    if (now - s->last < GAP_SHORT) {
        every += every / 8 + 1;
        every = every < every_max ? every : every_max;
    } else if (now - s->last > GAP_LONG) {
        every = (every + 1) / 2;
    }
    s->last = now;
    s->skipped = every - 1;
    /* Knuth's MMIX generator, of which only the upper bits are used. */
    s->random = s->random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    s->left = (int32_t)((s->random >> 32) * (2 * every - 1) >> 32);
    return weight;
}

uint32_t
sampler_take(struct sampler *s, usec_t now)
{
    return sampler_take_within(s, now, SAMPLER_EVERY_MAX);
}
