/*
 * script.h - plays the faults of one run, and requires that the regions get in sync after them.
 *
 * Faults in different regions and between them overlap freely. A region has one at a time,
 * but the next one may begin before its cluster is in sync again.
 */
#pragma once

/* Call it after globe_start(). Exits if a check fails. */
void script_play(void);
