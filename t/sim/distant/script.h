/*
 * script.h - plays the faults of one run, and requires that the regions get in sync after them.
 *
 * Faults in different regions and between them overlap freely. Within a region they follow
 * doc/guarantees.md: one at a time, and the next waits until the cluster is in sync.
 */
#pragma once

/* Call it after globe_start(). Exits if a check fails. */
void script_play(void);
