#include "node/core/own_wait.h"
#include "node/core/app_stats.h"
#include "node/core/delay_cause.h"

#include <stdio.h>

void
own_wait_end(struct worker *w, const char *what, usec_t took, uint32_t commands)
{
    hist_add(&w->latency->waited, took > 0 ? (uint64_t)took : 0, commands);
    if (took > own_wait_slow_limit(w)) {
        struct app_slow slow = { .ended = w->now, .took = took, .commands = commands };

        snprintf(slow.command, sizeof slow.command, "%s", what);
        app_stats_add_slow(w->node->apps, &slow);
    }
}

void
own_wait_end_disk(struct worker *w, const char *what, usec_t took, uint32_t commands)
{
    if (commands == 0) {
        return;
    }
    own_wait_end(w, what, took, commands);
    if (took >= APP_STATS_DELAY_MIN) {
        delay_cause_note_own(w->node, APP_CAUSE_NODE, w->now, took);
    }
}

void
own_wait_unblocked(struct worker *w, usec_t took)
{
    uint32_t direct = worker_direct_commands(w);
    uint32_t commands = direct < w->unblocked ? direct : w->unblocked;

    own_wait_begin(w, commands);
    own_wait_end_disk(w, "(disk)", took + w->unblocked_usec / w->unblocked, commands);
    w->unblocked = 0;
    w->unblocked_usec = 0;
}
