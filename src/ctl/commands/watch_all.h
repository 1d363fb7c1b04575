/*
 * watch_all.h - merges the events of all nodes of a cluster: `magpiectl watch --all`.
 *
 * A thread reads each server, so that a silent one holds up no other. The calling thread follows
 * the member list. Slow output stops the reading, and the servers then report skipped lines.
 * Tested in t/cluster/watch_cluster.py.
 */
#pragma once
#include "ctl/cli/subcommand.h"

struct watch_all_job {
    struct subcommand_call *call;
    const char *logs; /* the arguments of "watch" */
    uint32_t count;   /* lines to print; UINT32_MAX: no end */
    /* Gets each line, with " server=NAME" at its end. One thread at a time calls it. */
    err_t (*print)(const struct subcommand_call *c, struct slice line, struct err_detail *d);
};

/* Sends "watch" and expects "OK". */
MUST_CHECK err_t watch_all_subscribe(struct text_client *l, const char *logs, struct err_detail *d);
/* cluster: the "stats cluster" of the call's server. Fails if that server refuses, or if no node
 * can be watched at the start. Later gaps are warnings on standard error. */
MUST_CHECK err_t watch_all_run(const struct watch_all_job *job, struct slice cluster,
                               struct err_detail *d);
