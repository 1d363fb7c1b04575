/*
 * own_findings.h - decides the findings of this process, and answers "stats findings".
 *
 * Each request applies the rules anew.  A regular review does the same, so that the process knows
 * how long a condition has lasted.  A gateway sends its findings to all nodes, which list them too.
 * Deciding allocates memory, and takes longer with more members.
 *
 * A worker's thread, unless noted.  Tested in t/integration/findings.py.
 */
#pragma once
#include "node/core/worker.h"
#include "types/finding.h"

#define OWN_FINDINGS_EVERY (2 * USEC_PER_SEC)

/* Returns NULL if out of memory.  The caller frees the result with free().  Any thread. */
struct own_findings *own_findings_new(const struct settings *s);
/* Begins or ends a finding without values that only the daemon can decide.  Any thread. */
void own_findings_set(const struct node *n, enum finding_id id, bool holds);
/* Notes refusals of a tenant, of which one was for this key.  The key may be empty. */
void own_findings_note_refusal(const struct worker *w, struct slice tenant, struct slice key,
                               unsigned count);
/* Notes that a gateway with this tenant's key was refused, as no pool names it.  Any thread. */
void own_findings_note_lockout(const struct node *n, const char *tenant, usec_t now);
/* Calls log() for each finding with FINDING_IS_LOGGED that has begun.  Overwrites w->blob.
 * Worker 0, after a change of the settings, and every OWN_FINDINGS_EVERY unless it sleeps. */
void own_findings_review(struct worker *w, void (*log)(const char *text));
