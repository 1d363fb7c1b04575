/*
 * sizing_text.h - tells what more or less memory would change, from the rows of "stats sizing".
 *
 * Both functions write nothing for empty rows. Tested in t/unit/ctl/cli/sizing_text.c.
 */
#pragma once
#include "base/json.h"
#include "base/slice.h"
#include <stdio.h>

/* Prints the lines of `magpiectl status`. */
void sizing_text_print(FILE *out, struct slice rows, bool is_cluster);
/* Adds the member "sizing", with the rows under their own names; an unknown ratio is null. */
void sizing_text_say(struct json *j, struct slice rows);
