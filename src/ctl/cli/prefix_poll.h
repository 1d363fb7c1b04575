/*
 * prefix_poll.h - asks all nodes for "stats prefixes", and adds up their replies.
 *
 * Dead members are not asked: other nodes count the keys that they have taken over.  Tested in
 * t/cluster/usage.py.
 */
#pragma once
#include "ctl/cli/subcommand.h"
#include "encoding/prefix_report.h"

/* Starts zeroed. */
struct prefix_poll {
    bool only_counts; /* only totals are needed, and no keys */
    struct prefix_report report;
    unsigned asked;     /* nodes; those that report.nodes lacks are in `missing` */
    struct buf missing; /* a line "NAME: reason" for each */
};

/* cluster: the "stats cluster" of the call's server, or empty.  timeout: for each other node. Fails
 * if out of memory, or if a standalone server fails.  The caller calls prefix_poll_fini() anyway.
 */
MUST_CHECK err_t prefix_poll_run(struct prefix_poll *p, struct subcommand_call *c,
                                 struct slice cluster, usec_t timeout, struct err_detail *d);
void prefix_poll_fini(struct prefix_poll *p);

/* The cluster's distinct keys, for status and top. */
struct prefix_poll_keys {
    double keys, items; /* items: with copies */
    unsigned asked, answered;
};
#define PREFIX_POLL_TEXT_MAX 128

/* Polls with a short timeout.  After a failure no node has answered. */
struct prefix_poll_keys prefix_poll_count(struct subcommand_call *c, struct slice cluster);
/* Writes "1000 distinct keys, 2000 with their copies", or why they are unknown.  Returns out. */
const char *prefix_poll_keys_text(const struct prefix_poll_keys *k, char out[PREFIX_POLL_TEXT_MAX]);
/* Writes the members distinct_keys and keys_with_copies; null unless all nodes have answered. */
void prefix_poll_keys_json(const struct prefix_poll_keys *k, struct json *j);
