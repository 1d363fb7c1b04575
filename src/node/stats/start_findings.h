/*
 * start_findings.h - tells which keys wait for which node after a start, and for how long.
 */
#pragma once
#include "findings/finding_list.h"
#include "node/core/worker.h"

/* The worker's thread. */
void start_findings_add(struct finding_list *l, const struct worker *w);
