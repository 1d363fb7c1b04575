/*
 * setup_findings.h - finds valid settings that do not fit the node's machine, files or cluster.
 *
 * The worker's thread.  Tested in t/system/setup_warnings.py, t/cluster/rights.py and
 * t/cluster/login_rights.py.
 */
#pragma once
#include "findings/finding_list.h"
#include "node/core/worker.h"

/* first_limit: memory_limit at the start. */
void setup_findings_add(struct finding_list *l, const struct worker *w, size_t first_limit);
