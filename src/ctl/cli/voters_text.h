/*
 * voters_text.h - describes a cluster's witnesses.
 *
 * Tested in t/scenarios/sites.py.
 */
#pragma once
#include "base/slice.h"

/* Prints the lines of "status", if any. cluster: the rows of "stats cluster". */
void voters_text_print(struct slice cluster);
