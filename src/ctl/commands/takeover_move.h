/*
 * takeover_move.h - runs the command of --move, and watches for writes to both caches meanwhile.
 *
 * A value in the cluster is outdated if another client changes its key on the old server later, and
 * no copy mends that. So the old server's writes must end when the gateway's begin.
 * Tested in t/cluster/takeover.py and t/scenarios/takeover_faults.py.
 */
#pragma once
#include "ctl/cli/subcommand.h"

/* True if the command of --move loads the rules of contrib/takeover.nft. */
bool takeover_move_uses_rules(const char *command);
/* Gets a number that changes with each write to the server, and with its restart. */
MUST_CHECK err_t takeover_move_writes(struct text_client *l, uint64_t *ret, struct err_detail *d);
/* Runs c->move, and then closes the old server's connections: takeover_clients_close(). Sets
 * *ret_is_split if clients have written to both caches, or may have. Gets the old server's
 * copy_run_writes() at the end. Returns ERR_DENIED if the command fails. May reconnect both links.
 */
MUST_CHECK err_t takeover_move_run(struct subcommand_call *c, struct text_client *old,
                                   bool *ret_is_split, uint64_t *ret_writes, struct err_detail *d);
