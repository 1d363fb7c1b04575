/*
 * flash_text.h - words the state of a node's flash, for "status".
 *
 * Tested in t/unit/ctl/cli/flash_text.c.
 */
#pragma once
#include "base/slice.h"
#include <stdio.h>

/*
 * Prints the lines about flash.  The rows are those of "stats", "stats flash" and "stats latency"
 * of a node that has flash.
 */
void flash_text_print(FILE *out, struct slice general, struct slice flash, struct slice latency);
