/*
 * episode.h - plays one episode of a scenario: the failure, its end, and the wait for "in sync".
 */
#pragma once
#include "workload.h"

/* Lets time pass until the episode is healed, and notes its times in *e. FAILURE_STALLS returns
 * earlier if FAILURE_DEMOTED follows; that one heals both. */
void episode_run(struct workload *w, struct scenario *s, struct episode *e);
/* Changes settings of the cluster. Returns after `lead`, or with 0 when all nodes are in sync. */
void episode_change_settings(struct workload *w, unsigned changes, usec_t lead);
