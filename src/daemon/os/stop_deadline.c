#define _GNU_SOURCE /* pthread_setname_np() */
#include "daemon/os/stop_deadline.h"
#include "base/log.h"
#include "base/num.h"
#include "daemon/os/systemd.h"
#include "daemon/os/thread.h"

#include <stdatomic.h>
#include <sysexits.h>
#include <unistd.h>

/* From the start of the stop, beyond twice drain_timeout. */
#define GIVE_UP_AFTER (5 * USEC_PER_SEC)
#define EXIT_AFTER    (9800 * USEC_PER_MSEC)

#define TELL_EVERY (10 * USEC_PER_SEC)   /* systemd, that the stop is within its deadline */
#define LOG_WAIT   (100 * USEC_PER_MSEC) /* for the logger's thread, which may hang too */

static _Atomic usec_t drained_at; /* the start plus twice drain_timeout; 0: no stop yet */
static _Atomic usec_t exit_at;

static void *
stop_deadline_main(void *arg)
{
    (void)arg;
    (void)pthread_setname_np(pthread_self(), "mp-stop");
    for (usec_t rest; (rest = atomic_load(&exit_at) - clock_now()) > 0;) {
        (void)usleep((useconds_t)num_min_i64(rest, TELL_EVERY)); /* no signal reaches it */
        if (clock_now() < atomic_load(&drained_at) || atomic_load(&exit_at) != INT64_MAX) {
            systemd_notify("EXTEND_TIMEOUT_USEC=30000000");
        }
    }
    log_line(LOG_LEVEL_ERROR, "node: stop did not finish within twice drain_timeout plus 10 s; "
                              "exiting, the latest writes may not be on disk");
    (void)usleep(LOG_WAIT);
    _exit(EX_IOERR);
}

usec_t
stop_deadline_start(const struct settings *s)
{
    pthread_t id;

    if (drained_at == 0) {
        drained_at = clock_now() + 2 * settings_drain_timeout(s);
        stop_deadline_extend(drained_at + EXIT_AFTER);
        if (thread_start(&id, stop_deadline_main, NULL)) { /* else only the stages' timeouts hold */
            (void)pthread_detach(id);
        }
    }
    return drained_at + GIVE_UP_AFTER;
}

void
stop_deadline_extend(usec_t until)
{
    usec_t was = atomic_load(&exit_at);

    while (until > was && !atomic_compare_exchange_weak(&exit_at, &was, until)) {
    }
}

void
stop_deadline_follow(const struct settings *s, usec_t moved_at)
{
    usec_t until = moved_at + 2 * settings_drain_timeout(s);

    if (settings_stop_is_elastic(s) && until > drained_at) {
        drained_at = until;
        stop_deadline_extend(until + EXIT_AFTER);
    }
}
