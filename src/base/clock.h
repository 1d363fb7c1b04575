/*
 * clock.h - defines the units of time and reads the system clocks.
 *
 * Pure folders take "usec_t now" as an argument and never call clock_now().
 */
#pragma once
#include <stdint.h>

typedef int64_t usec_t; /* microseconds; as a point in time: since 1970, UTC */
typedef int64_t nsec_t; /* nanoseconds; as a point in time: since some moment before the start */

#define USEC_PER_SEC  ((usec_t)1000000)
#define USEC_PER_MSEC ((usec_t)1000)
#define NSEC_PER_SEC  ((nsec_t)1000000000)
#define NSEC_PER_USEC ((nsec_t)1000)

/*
 * Returns the steady time, for timers and durations: the time of day at the start of the process
 * plus CLOCK_MONOTONIC since then.  It never jumps.  Any thread.
 */
usec_t clock_now(void);

/*
 * Returns the time of day minus the steady time.  It is 0 until the clock is set or the machine is
 * suspended, and constant between such steps.  Any thread.
 */
usec_t clock_step(void);

/* Returns the time of day, for dates that leave the process.  It may jump.  Any thread. */
usec_t clock_wall(void);

/* Rounds a duration to the nearest second. */
static inline int64_t
clock_round(usec_t time)
{
    return time / USEC_PER_SEC + time % USEC_PER_SEC / (USEC_PER_SEC / 2);
}

/* Returns CLOCK_MONOTONIC, for durations below a microsecond.  Any thread. */
nsec_t clock_nsec(void);

/* CPU time used by this process so far: user and system, microseconds. */
void clock_cpu(usec_t *ret_user, usec_t *ret_system);
