/*
 * setup_check.h - finds mistakes in a setup that no single node can see, or that only its log has.
 *
 * Tested in t/cluster/setup_check.py.
 */
#pragma once
#include "ctl/cli/member_poll.h"

/* Asks the live members, and prints a line of "status" for each finding. A member that does not
 * answer is not judged. The caller sets the poll's link, connector and cluster. */
void setup_check_print(struct member_poll *poll);
