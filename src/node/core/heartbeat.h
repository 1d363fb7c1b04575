/*
 * heartbeat.h - detects that the whole process was paused, and may have been declared dead.
 *
 * One thread cannot tell a pause from idle time. So all event loops share the time of their last
 * iteration, and membership keeps its own idle time below the limit. A zeroed struct detects
 * nothing. Any thread. Tested in t/sim/cluster/failover_times.c.
 */
#pragma once
#include "base/clock.h"
#include <stdatomic.h>

#define HEARTBEAT_GRAIN (20 * USEC_PER_MSEC) /* limits the writes to the shared cache line */

struct heartbeat {
    _Atomic(usec_t) at;     /* of the last iteration of any loop */
    _Atomic(usec_t) limit;  /* a longer gap is a pause; 0: none is */
    _Atomic(usec_t) paused; /* when the last pause began; 0: never */
    atomic_bool     is_off; /* "debugtime" has moved the clock: a gap is no pause */
};

/* Records a loop iteration.  Returns when the last pause began, or 0. */
static inline usec_t
heartbeat_beat(struct heartbeat *h, usec_t now)
{
    usec_t at = atomic_load_explicit(&h->at, memory_order_acquire);

    if (__builtin_expect(now - at > HEARTBEAT_GRAIN, 0)) {
        usec_t limit = atomic_load_explicit(&h->limit, memory_order_relaxed);

        if (limit != 0 && now - at > limit && !atomic_load(&h->is_off)) {
            atomic_store_explicit(&h->paused, at, memory_order_relaxed);
        }
        atomic_store_explicit(&h->at, now, memory_order_release);
    }
    return atomic_load_explicit(&h->paused, memory_order_relaxed);
}
