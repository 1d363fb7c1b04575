/*
 * takeover_check.h - refuses a takeover that could leave outdated values, before anything moves.
 *
 * Tested in t/cluster/takeover.py.
 */
#pragma once
#include "ctl/cli/subcommand.h"
#include "ctl/commands/takeover_mark.h"

/* Of the nodes that serve. */
struct takeover_nodes {
    uint64_t clock;          /* the lowest version; all later writes have a higher one */
    uint64_t tombstone_life; /* the shortest, in seconds */
    uint64_t free_bytes;     /* of all memory limits */
};

/* Fails unless the call's server is in a cluster, and all nodes answer and can judge a copy. */
MUST_CHECK err_t takeover_check_nodes(struct subcommand_call *c, struct takeover_nodes *ret,
                                      struct err_detail *d);
/* Fails unless the server is one to take over. Sets m->server to its name. */
MUST_CHECK err_t takeover_check_source(struct text_client *l, struct takeover_mark *m,
                                       struct err_detail *d);
/* Fails unless the old server's keys can be copied safely. Reconnects. */
MUST_CHECK err_t takeover_check_items(struct text_client *l, const struct takeover_mark *m,
                                      struct err_detail *d);
/* Fails if the old server's clients could not find their keys at the call's server, or if more
 * machines could. */
MUST_CHECK err_t takeover_check_gateway(struct subcommand_call *c, struct text_client *old,
                                        struct err_detail *d);
/* Reads the mark. Fails if the target may hold outdated values, or if the options do not fit the
 * stage. May reconnect c->link. */
MUST_CHECK err_t takeover_check_target(struct subcommand_call *c, struct takeover_mark *m,
                                       struct err_detail *d);
