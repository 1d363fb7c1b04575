/*
 * verdict_poll.h - asks a server and its members for their findings.
 *
 * Tested in t/cluster/setup_check.py and t/integration/findings.py.
 */
#pragma once
#include "ctl/cli/member_poll.h"
#include "findings/finding_list.h"

/* The caller sets the poll's link, connector and cluster, and frees *ret in any case.  release: the
 * server's version of Magpie. */
MUST_CHECK err_t verdict_poll_run(struct member_poll *poll, struct slice release,
                                  struct finding_list *ret, struct err_detail *d);
