/*
 * prefix_report.h - adds up the replies of several nodes to "stats prefixes".
 *
 * The replies may come from any server.  A key counts in the row with its longest prefix, so the
 * rows add up to the whole cache.  Tested in t/unit/encoding/prefix_tree.c and t/fuzz/prefixes.c.
 */
#pragma once
#include "base/json.h"
#include "encoding/prefix_tree.h"

#define PREFIX_REPORT_KEY_MAX 250u /* bytes */

/* Starts zeroed. */
struct prefix_report {
    double keys, items;            /* distinct keys, and those with their copies */
    unsigned nodes;                /* replies that were added */
    unsigned hidden;               /* those of them that have only these totals, because of -X */
    double total[PREFIX_MEASURES]; /* of the whole cache, also with -X: the measures of misses */
    struct slice stripped; /* set by the caller: a gateway's key_prefix that the next reply lacks */
    /* Set by prefix_report_finish(); the most memory first. */
    const struct prefix_tree_node *row[PREFIX_TREE_SHOWN];
    unsigned rows;
    double memory; /* of all rows */
    /* Private. */
    struct prefix_tree *tree;
    struct buf largest; /* keys, each behind a byte with its length; the offsets are their ids */
};

/* Adds the rows of one reply.  ERR_CORRUPT, without a change: it is no such reply.  ERR_NOMEM. */
MUST_CHECK err_t prefix_report_add(struct prefix_report *r, struct slice rows);
/* Chooses the rows, after the last reply.  Returns false if out of memory. */
MUST_CHECK bool prefix_report_finish(struct prefix_report *r);
void prefix_report_fini(struct prefix_report *r);

/* Returns the measure with this name in a reply, or PREFIX_MEASURES. */
enum prefix_measure prefix_report_measure(struct slice name);
/* Returns the share of reads that hit, or NAN if too few were sampled. */
double prefix_report_hit_ratio(const struct prefix_tree_node *row);
/* Returns the share of keys that never expire, or NAN if there are no keys. */
double prefix_report_no_ttl(const struct prefix_tree_node *row);
/* Returns the key that has largest_size[i], which must not be 0. */
struct slice prefix_report_largest(const struct prefix_report *r,
                                   const struct prefix_tree_node *row, unsigned i);
/* Returns the name of a cause in JSON and in metrics. */
const char *prefix_report_cause(enum prefix_cause cause);
/* Returns a cause's share of the misses, or NAN if too few were sampled.  own: of a row, or total.
 */
double prefix_report_miss_share(const double *own, enum prefix_cause cause);
/* Writes all those shares as the member "miss_causes", which is null if they are NAN. */
void prefix_report_json_misses(const double *own, struct json *j);
/* Writes the rows as an array of objects. */
void prefix_report_json(const struct prefix_report *r, struct json *j, const char *name);
