#include "node/core/delay_cause.h"
#include "node/core/app_stats.h"
#include "node/core/worker.h"

/* Returns how much of the time since then lies in the last gap. */
static usec_t
gap_since(const struct node_gaps *g, usec_t then, usec_t now)
{
    usec_t began = g->ticked;
    usec_t ended = now; /* the worker may wake up before the next tick */

    if (began == 0 || now - began < DELAY_CAUSE_GAP) {
        began = g->began;
        ended = g->ended;
    }
    return ended - (began > then ? began : then);
}

void
delay_cause_note_own(const struct node *n, enum app_cause cause, usec_t ended, usec_t took)
{
    struct app_delay delay = { .ended = ended, .took = took };

    delay.cause = settings_is_gateway(n->settings) ? APP_CAUSE_GATEWAY : cause;
    app_stats_add_delay(n->apps, &delay);
}

bool
delay_cause_note(struct worker *w, node_id node, enum app_cause cause, usec_t took)
{
    if (took < APP_STATS_DELAY_MIN) {
        return true;
    }
    if (gap_since(&w->node->gaps, w->now - took, w->now) >= took / 3) {
        delay_cause_note_own(w->node, APP_CAUSE_PAUSE, w->now, took);
        return false;
    }
    if (node != 0) {
        struct app_delay delay = { .ended = w->now, .took = took, .cause = cause };

        view_name(w->view, node, delay.name);
        app_stats_add_delay(w->node->apps, &delay);
    }
    return true;
}
