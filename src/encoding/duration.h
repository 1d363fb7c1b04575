/*
 * duration.h - writes a duration for people, such as "3 m 05 s".
 *
 * Tested in t/unit/ctl/cli/text_table.c.
 */
#pragma once

#define DURATION_MAX 32 /* bytes, with the NUL */

/* A negative or absurd number counts as 0.  Returns out. */
const char *duration_of_seconds(double seconds, char out[DURATION_MAX]);
