/*
 * outage.h - plays the episodes in which all or most machines go down, and some may never return.
 *
 * No operator acts while the promises are judged. Afterwards one may forget the lost machines, and
 * has to if the quorum keys have lost their majority. New machines then replace them.
 */
#pragma once
#include "workload.h"

/* Lets time pass until the last machine has started. Notes the times and the losses in *e. */
void outage_play(struct workload *w, struct episode *e);
