#include "turnover.h"

/* Removes the lowest `count` machines from the set, and returns them. */
static unsigned
machines_take(unsigned *set, unsigned count)
{
    unsigned before = *set;

    for (unsigned i = 0; i < count && *set != 0; i++) {
        *set &= *set - 1;
    }
    return before & ~*set;
}

static void
launch(struct workload *w, unsigned machines, unsigned members)
{
    testbed_launch(w->testbed, machines, members | machines);
    workload_await_ready(w, machines, 0);
}

void
turnover_play(struct workload *w, struct episode *e)
{
    struct testbed *t = w->testbed;
    unsigned spares = e->newcomers, members = e->members;

    e->began = t->world.now;
    for (unsigned i = 0; i < e->order_count;) {
        unsigned fresh = machines_take(&spares, e->at_once);

        if (e->starts_first) {
            launch(w, fresh, members);
        }
        for (unsigned k = 0; k < e->at_once && i < e->order_count; k++, i++) {
            members &= ~(1U << e->order[i]);
            testbed_stop(t, e->order[i]);
        }
        workload_play(w, 300 * USEC_PER_MSEC);
        testbed_await_exits(t);
        if (!e->starts_first) {
            launch(w, fresh, members);
        }
        members |= fresh;
        testbed_run(t, e->pace);
    }
    if (e->newcomers != 0) {
        testbed_set_seeds(t, members, members); /* as the manual asks */
    }
}
