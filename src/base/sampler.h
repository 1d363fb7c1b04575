/*
 * sampler.h - picks a sample from a stream of events: all of a slow stream, few of a fast one.
 *
 * An event that is not picked costs a decrement.  The interval adapts so that samples are a few
 * milliseconds apart, but is at most SAMPLER_EVERY_MAX events on average.  It is random, which
 * avoids aliasing with periodic patterns.  A zeroed struct is ready, and belongs to one thread.
 */
#pragma once
#include "base/clock.h"
#include <stdint.h>

#define SAMPLER_EVERY_MAX 256u
#define SAMPLER_REVIEW    USEC_PER_SEC

struct sampler {
    int32_t left;     /* events before the next sample */
    uint32_t skipped; /* the mean of left when it was drawn */
    usec_t last;      /* time of the last sample */
    uint64_t random;
};

/* Counts an event.  If the result is true, the caller must call sampler_take(). */
static inline bool
sampler_is_due(struct sampler *s)
{
    return __builtin_expect(--s->left < 0, 0);
}

/* Call at least every SAMPLER_REVIEW, before the events of that moment.  After a burst, the next
 * sample would otherwise be minutes away, and then stand for hundreds of events. */
static inline void
sampler_review(struct sampler *s, usec_t now)
{
    if (now - s->last > SAMPLER_REVIEW) {
        s->left = 0;
        s->skipped = 0;
    }
}

/* Schedules the next sample.  Returns the number of events that this one stands for. */
uint32_t sampler_take(struct sampler *s, usec_t now);
/* The same with another limit than SAMPLER_EVERY_MAX. */
uint32_t sampler_take_within(struct sampler *s, usec_t now, uint32_t every_max);
