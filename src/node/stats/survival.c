#include "node/stats/survival.h"
#include "node/core/hit_meter.h"
#include "node/peer/link_ping.h"
#include "node/peer/link_stats.h"

#include <string.h>

#define GUESS_MAX 0.01 /* share of the cluster's hits that may count as lost without samples */
#define TREND_MIN (10 * HIT_REPORT_RATE_UNIT) /* a lower rate says little about other nodes */

/* -- reports ----------------------------------------------------------------------------------- */

struct walk {
    const struct view *view;
    usec_t now;
    uint32_t own_rate; /* 0 on a gateway */
    struct survival_member *members;
};

static void
row_collect(void *arg, const struct link_stats_row *row)
{
    const struct walk *k = arg;
    uint16_t at = view_find(k->view, row->node);

    /* On a gateway, the worker that is asked for the status collects the reports. */
    if (at != VIEW_NO_NODE && k->view->node[at].state < MEMBER_DEAD &&
        (row->worker == LINK_PING_REPORTER || k->view->is_gateway) &&
        link_ping_hits(row, k->now, &k->members[at].report)) {
        double then = (double)link_stats_get(row, PEER_ROW_OWN_RATE);

        k->members[at].has_report = true;
        k->members[at].growth = then >= TREND_MIN && k->own_rate > 0 ? k->own_rate / then - 1 : 0;
    }
}

void
survival_collect(const struct node *n, const struct view *v, usec_t now,
                 struct survival_member *ret_members)
{
    struct walk k = { .view = v, .now = now, .members = ret_members };

    memset(ret_members, 0, v->count * sizeof *ret_members);
    if (v->self != VIEW_NO_NODE) {
        ret_members[v->self].has_report = true;
        ret_members[v->self].report = hit_meter_read(n, now);
        k.own_rate = v->is_gateway ? 0 : ret_members[v->self].report.rate;
    }
    link_stats_each(n->peer_rows, row_collect, &k);
}

/* -- the share --------------------------------------------------------------------------------- */

static double
member_rate(const struct survival_member *m)
{
    return m->report.rate * (1 + m->growth);
}

/* Without enough samples, all of a node's hits count as lost. */
static double
member_lost_rate(const struct survival_member *m)
{
    unsigned copied = m->report.copied == HIT_REPORT_UNKNOWN ? 0 : m->report.copied;

    return member_rate(m) * (HIT_REPORT_ALL - copied) / HIT_REPORT_ALL;
}

struct survival
survival_of(const struct view *v, const struct survival_member *members)
{
    const struct survival unknown = { .worst = VIEW_NO_NODE };
    uint16_t worst = VIEW_NO_NODE;
    double total = 0, lost = 0;

    for (uint16_t i = 0; i < v->count; i++) {
        if (v->node[i].state >= MEMBER_DEAD) {
            continue;
        }
        if (!members[i].has_report) {
            return unknown;
        }
        total += member_rate(&members[i]);
        if (member_lost_rate(&members[i]) > lost) {
            lost = member_lost_rate(&members[i]);
            worst = i;
        }
    }
    if (total < HIT_REPORT_RATE_UNIT) {
        return unknown;
    }
    if (worst != VIEW_NO_NODE && members[worst].report.copied == HIT_REPORT_UNKNOWN &&
        lost > GUESS_MAX * total) {
        return unknown;
    }
    return (struct survival){ .is_known = true, .share = 1 - lost / total, .worst = worst };
}

/* -- copies of keys ---------------------------------------------------------------------------- */

enum survival_copies
survival_member_copies(const struct member_info *m)
{
    if (!member_can(m, CAN_COPIES)) {
        return SURVIVAL_COPIES_UNKNOWN;
    }
    return m->features & CLUSTER_PARTIAL ? SURVIVAL_COPIES_PARTIAL : SURVIVAL_COPIES_COMPLETE;
}

enum survival_copies
survival_cluster_copies(const struct view *v)
{
    enum survival_copies all = SURVIVAL_COPIES_COMPLETE;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        enum survival_copies one = survival_member_copies(&n->info);

        all = n->state < MEMBER_DEAD && one > all ? one : all;
    }
    return all;
}
