/*
 * setup_check.h - finds mistakes in a setup that no single node can see, or that only its log has.
 *
 * Tested in t/cluster/setup_check.py.
 */
#pragma once
#include "base/json.h"
#include "ctl/cli/member_poll.h"

/* Asks the live members, and adds each finding to the open array of j. If j is NULL, prints it as
 * a line of "status". A member that does not answer is not judged. The caller sets the poll's link,
 * connector and cluster. */
void setup_check_run(struct member_poll *poll, struct json *j);
