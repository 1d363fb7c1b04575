#include "base/clock.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>

#define STEP_MIN (50 * USEC_PER_MSEC) /* smaller clock steps are ignored */
#define READ_MAX USEC_PER_MSEC        /* a slower reading was interrupted, and is ignored */

static pthread_once_t clock_once = PTHREAD_ONCE_INIT;
static usec_t         clock_offset; /* wall clock minus monotonic clock; set once */
static _Atomic usec_t clock_stepped;

static nsec_t
clock_read(clockid_t id)
{
    struct timespec ts;
    int             failed = clock_gettime(id, &ts);

    assert(failed == 0);
    (void)failed;
    return (nsec_t)ts.tv_sec * NSEC_PER_SEC + ts.tv_nsec;
}

/* Takes the quickest of three readings, because the thread may be preempted during one. */
static void
clock_start(void)
{
    nsec_t least = INT64_MAX;

    for (int i = 0; i < 3; i++) {
        nsec_t before = clock_read(CLOCK_MONOTONIC), wall = clock_read(CLOCK_REALTIME);
        nsec_t after = clock_read(CLOCK_MONOTONIC);

        if (after - before < least) {
            least = after - before;
            clock_offset = (wall - after) / NSEC_PER_USEC;
        }
    }
}

usec_t
clock_now(void)
{
    pthread_once(&clock_once, clock_start);
    return clock_offset + clock_read(CLOCK_MONOTONIC) / NSEC_PER_USEC;
}

usec_t
clock_wall(void)
{
    return clock_read(CLOCK_REALTIME) / NSEC_PER_USEC;
}

usec_t
clock_step(void)
{
    usec_t known = atomic_load(&clock_stepped);
    usec_t before = clock_now();
    usec_t step = clock_wall() - before;

    if (llabs(step - known) >= STEP_MIN && clock_now() - before <= READ_MAX &&
        atomic_compare_exchange_strong(&clock_stepped, &known, step)) {
        return step;
    }
    return known;
}

nsec_t
clock_nsec(void)
{
    return clock_read(CLOCK_MONOTONIC);
}

void
clock_cpu(usec_t *ret_user, usec_t *ret_system)
{
    struct rusage ru = { 0 };
    int           failed = getrusage(RUSAGE_SELF, &ru);

    assert(failed == 0);
    (void)failed;
    *ret_user = (usec_t)ru.ru_utime.tv_sec * USEC_PER_SEC + ru.ru_utime.tv_usec;
    *ret_system = (usec_t)ru.ru_stime.tv_sec * USEC_PER_SEC + ru.ru_stime.tv_usec;
}
