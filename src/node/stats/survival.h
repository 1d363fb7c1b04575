/*
 * survival.h - computes the share of the cluster's hits that would survive the loss of one node.
 *
 * The loss of a node costs those of its hits that have no copy (node/core/hit_meter.h). The worst
 * node is the one with the most such hits a second:
 *
 *     share = 1 - max over nodes (hit rate without a copy) / sum over nodes (hit rate)
 *
 * Each node gets the reports of the others with their pongs (node/peer/link_ping.h). The share is
 * unknown while a live member's report is missing, or while there are too few hits. The reports
 * differ in age, so each rate is taken to have changed since then as this node's own rate has.
 *
 * Any thread; no allocation.
 */
#pragma once
#include "base/clock.h"
#include "cluster/view.h"
#include "node/core/node.h"
#include "types/hit_report.h"

/* What this node knows of one member's hits. */
struct survival_member {
    bool has_report; /* false: it is dead, unreachable or of an older release */
    struct hit_report report;
    double growth; /* of its rate since the report, as a fraction; an estimate */
};

struct survival {
    bool is_known;
    double share;   /* 0 to 1 */
    uint16_t worst; /* view index; VIEW_NO_NODE: unknown, or no loss would cost a hit */
};

/* Whether a member may lack copies of keys because it has been full. Later values take precedence
 * in a cluster. */
enum survival_copies {
    SURVIVAL_COPIES_COMPLETE,
    SURVIVAL_COPIES_PARTIAL, /* it keeps the copies of hot keys */
    SURVIVAL_COPIES_UNKNOWN, /* an older release does not say */
};

/* Gets the reports in the order of v, a view of the node that the calling thread holds.
 * ret_members has room for v->count members. */
void survival_collect(const struct node *n, const struct view *v, usec_t now,
                      struct survival_member *ret_members);
struct survival survival_of(const struct view *v, const struct survival_member *members);

enum survival_copies survival_member_copies(const struct member_info *m);
/* The same for all live members together. */
enum survival_copies survival_cluster_copies(const struct view *v);
