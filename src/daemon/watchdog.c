#include "daemon/watchdog.h"
#include "base/log.h"
#include "daemon/client/worker_threads.h"
#include "daemon/os/systemd.h"

static void
watchdog_on_time(struct ev_loop *ev, struct ev_timer *timer, int events)
{
    struct watchdog *w = timer->data;
    bool works = worker_threads_check(w->workers);

    (void)ev;
    (void)events;
    if (works) {
        systemd_notify("WATCHDOG=1");
    } else if (!w->complained) {
        log_line(LOG_LEVEL_WARNING,
                 "watchdog: worker thread stalled for %.1fs; the service manager will end the "
                 "process if this continues", w->timer.repeat);
    }
    w->complained = !works;
}

void
watchdog_start(struct watchdog *w, struct loop *loop, struct worker_threads *workers)
{
    usec_t time = systemd_watchdog();

    if (time == 0) {
        return;
    }
    w->loop = loop;
    w->workers = workers;
    ev_timer_init(&w->timer, watchdog_on_time, 0., (double)time / 4 / (double)USEC_PER_SEC);
    w->timer.data = w;
    ev_timer_again(loop->ev, &w->timer);
}

void
watchdog_stop(struct watchdog *w)
{
    if (w->loop != NULL) {
        ev_timer_stop(w->loop->ev, &w->timer);
        w->loop = NULL;
    }
}
