/*
 * stats_sizing.c - answers "stats sizing", for this node and for the cluster.
 *
 * Each node gets the estimates of the others with their pongs (node/peer/link_ping.h).
 * Tested in t/scenarios/sizing.py.
 */
#include "cluster/view.h"
#include "node/peer/link_ping.h"
#include "node/peer/link_stats.h"
#include "node/stats/size_sum.h"
#include "node/stats/stats.h"
#include "store/store_sizing.h"

#include <stdlib.h>

struct walk {
    const struct view *view;
    usec_t now;
    bool *is_counted; /* by view index */
    struct size_sum sum;
};

static void
row_collect(void *arg, const struct link_stats_row *row)
{
    struct walk *k = arg;
    uint16_t at = view_find(k->view, row->node);
    struct size_report report;

    /* On a gateway, the worker that is asked for the status collects the reports. */
    if (at != VIEW_NO_NODE && !k->is_counted[at] && k->view->node[at].state < MEMBER_DEAD &&
        (row->worker == LINK_PING_REPORTER || k->view->is_gateway) &&
        link_ping_sizes(row, k->now, &report)) {
        k->is_counted[at] = true;
        size_sum_add(&k->sum, &report);
    }
}

/* The result is unknown while the report of a primary is missing. */
static struct size_report
cluster_report(struct stats_sink *s, const struct view *v, const struct size_report *own)
{
    struct walk k = { .view = v,
                      .now = s->worker->now,
                      .is_counted = calloc(v->count + 1u, sizeof(bool)) };
    bool is_complete = true;

    if (!k.is_counted) {
        s->failed = true;
        return size_report_unknown(0);
    }
    if (v->self != VIEW_NO_NODE && !v->is_gateway) {
        k.is_counted[v->self] = true;
        size_sum_add(&k.sum, own);
    }
    link_stats_each(s->worker->node->peer_rows, row_collect, &k);
    for (uint16_t i = 0; i < v->count; i++) {
        is_complete = is_complete && (k.is_counted[i] || !view_is_member(v, i) ||
                                      !v->node[i].serving || v->node[i].state >= MEMBER_DEAD);
    }
    free(k.is_counted);
    return is_complete ? size_sum_report(&k.sum) : size_report_unknown(0);
}

static const char *
ratio_text(struct stats_sink *s, uint16_t ratio)
{
    return ratio == SIZE_REPORT_UNKNOWN ? "-"
                                        : stats_decimal(s, 4, (double)ratio / SIZE_REPORT_ALL);
}

static const char *
safe_text(struct stats_sink *s)
{
    const struct worker *w = s->worker;
    usec_t time;

    if ((w->view && w->view->is_gateway) || !store_safe_time(w->node->store, w->now, &time)) {
        return "-";
    }
    return stats_decimal(s, 1, (double)time / USEC_PER_SEC);
}

static const char *
state_text(const struct size_report *r, bool is_on)
{
    for (unsigned i = 0; is_on && i < SIZE_REPORT_SIZES; i++) {
        if (r->ratio[i] == SIZE_REPORT_UNKNOWN) {
            return "learning";
        }
    }
    return is_on ? "ready" : "off";
}

void
stats_sizing_emit(struct stats_sink *s)
{
    const struct view *v = s->worker->view;
    struct size_report own;
    bool is_on = store_size_report(s->worker->node->store, &own);

    if (v && v->is_gateway) {
        own = size_report_unknown(0);
        is_on = false;
    }
    struct size_report all = v ? cluster_report(s, v, &own) : own;

#define STATS_ROWS ROWS_OF_SIZING
#include "node/stats/stats_rows.def"
}
