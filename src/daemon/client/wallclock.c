#include "daemon/client/wallclock.h"
#include "base/log.h"
#include "cluster/view.h"
#include "node/core/worker.h"
#include "store/store.h"

#include <stdlib.h>

void
wallclock_follow(struct node *n)
{
    if (atomic_load_explicit(&n->clock_held, memory_order_relaxed) != 0) {
        return; /* debugtime has stopped the time of day too */
    }
    usec_t by = store_set_step(n->store, clock_step(), node_time(n, clock_now()));
    if (by != 0) {
        log_line(LOG_LEVEL_NOTICE, "clock: time of day set %s by %.1f s; timers and times to live "
                 "are not affected", by > 0 ? "forward" : "back",
                 (double)llabs(by) / (double)USEC_PER_SEC);
    }
}

void
wallclock_note_input(struct worker *w)
{
    if (!w->view->is_gateway) {
        store_advance_versions(w->ctx, node_time(w->node, clock_now()));
    }
}
