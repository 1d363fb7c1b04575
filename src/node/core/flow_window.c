#include "node/core/flow_window.h"

#include <assert.h>

#define TARGET_AWAITED (50 * USEC_PER_MSEC)
#define TARGET_REPAIR  (5 * USEC_PER_MSEC)
#define LEAST_MAX      (100 * USEC_PER_MSEC)
#define STEP           (8 << 10) /* bytes for each round trip; it evens out competing windows */

static usec_t
target_of(unsigned kind)
{
    if (kind == FLOW_WINDOW_REPAIR) {
        return TARGET_REPAIR;
    }
    return (kind & FLOW_WINDOW_AWAITED) != 0 ? TARGET_AWAITED : FLOW_WINDOW_TARGET;
}

/* Work that was alone in the window has met no queue of its own, so the path has become longer. */
static usec_t
least_follow(struct flow_window *f, usec_t delay, bool was_alone)
{
    usec_t least = (usec_t)f->least - 1;

    delay = delay < LEAST_MAX ? delay : LEAST_MAX;
    if (f->least == 0 || delay < least) {
        least = delay;
    } else if (was_alone) {
        least += (delay - least) / 16;
    }
    f->least = (uint32_t)least + 1;
    return least;
}

void
flow_window_end(struct flow_window *f, struct flow_window_charge charge, usec_t delay)
{
    int64_t size = flow_window_size(f), bytes = charge.bytes;

    assert(charge.bytes <= f->flight);
    delay = delay > 0 ? delay : 0;
    usec_t target = 2 * least_follow(f, delay, f->flight == charge.bytes) + target_of(charge.kind);

    if (f->flight < size / 2 && size > FLOW_WINDOW_USUAL) {
        size -= bytes / 16; /* nothing proves that so much can still be done in time */
    } else if (f->flight >= size / 2 || delay > target) {
        size += bytes * (target - delay) / target + bytes * STEP / size;
    } else if (size < FLOW_WINDOW_USUAL) {
        size += bytes;
    }
    size = size < FLOW_WINDOW_MIN ? FLOW_WINDOW_MIN : size;
    size = size > FLOW_WINDOW_MAX ? FLOW_WINDOW_MAX : size;
    f->growth = (int32_t)(size - FLOW_WINDOW_USUAL);
    f->flight -= charge.bytes;
}
