/*
 * turnover.h - plays an autoscaler, which replaces or removes machines in order.
 *
 * It starts machines, waits for their readiness, and stops others with a signal. It sends no
 * command, and never waits for "in sync".
 */
#pragma once
#include "workload.h"

/* Lets time pass until the last old machine has stopped and the last new one has started. */
void turnover_play(struct workload *w, struct episode *e);
