/*
 * invariants.h - checks the SWIM invariants on every node after every step.
 *
 * - An incarnation never decreases at any observer.
 * - All data stored about a member was announced by that member.
 * - A dead or departed member returns only with a higher incarnation or as a new process.
 * - A step sends only a few datagrams.
 */
#pragma once
#include "swim_cluster.h"

struct invariants;

struct invariants *invariants_new(unsigned nodes);
void invariants_free(struct invariants *t);
/* Resets a node's recorded views when it starts. */
void invariants_started(struct swim_cluster *w, unsigned node);
/* Checks a node after a step. Calls swim_cluster_fail() on a violation. */
void invariants_check(struct swim_cluster *w, unsigned node, const struct swim_event *ev,
                      const struct swim_out *out);
