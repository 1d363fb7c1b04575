/*
 * release_text.h - shows which version each member runs, for `magpiectl status`.
 *
 * rows is the reply to "stats cluster". Tested in t/system/ctl.py.
 */
#pragma once
#include "base/slice.h"
#include "ctl/cli/output.h"
#include <stdio.h>

/* Prints a line for each version in the cluster. */
void release_text_print(FILE *out, struct slice rows);
/* Adds the member "versions" to the JSON object. */
void release_text_say(struct output *s, struct slice rows);
