/*
 * takeover_rights.h - checks that the gateway's team may use the old server's keys.
 *
 * Tested in t/scenarios/takeover_teams.py.
 */
#pragma once
#include "ctl/cli/copy_run.h"

/* Looks up an even sample of the old server's keys at the gateway. Returns ERR_DENIED if one is
 * refused. A step for copy_run_retry(); it uses w->list. */
MUST_CHECK err_t takeover_rights_check(struct copy_run *w, struct err_detail *d);
