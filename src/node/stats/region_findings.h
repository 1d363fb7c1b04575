/*
 * region_findings.h - reports other regions that are not in sync, and settings that let no change
 * travel.
 *
 * None of this affects readiness. Tested in t/scenarios/regions_display.py and
 * t/integration/findings.py.
 */
#pragma once
#include "findings/finding_list.h"
#include "node/core/node.h"

/* Runs in the worker's thread. */
void region_findings_add(struct finding_list *l, const struct worker *w);
