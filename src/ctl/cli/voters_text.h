/*
 * voters_text.h - describes a cluster's witnesses.
 *
 * Tested in t/scenarios/sites.py.
 */
#pragma once
#include "base/slice.h"
#include <stdio.h>

/* Prints the lines of "status", if any. cluster: the rows of "stats cluster". */
void voters_text_print(FILE *out, struct slice cluster);
