/*
 * stat_rows.h - parses the "STAT name value" lines of a reply.
 *
 * Results point into the text of the reply.  Tested in t/unit/ctl/cli/stat_query.c.
 */
#pragma once
#include "base/slice.h"
#include <stdbool.h>

/* Takes the next row off *rest.  False at the first line that is not a row. */
bool stat_rows_next(struct slice *rest, struct slice *ret_name, struct slice *ret_value);
/* The same for the next row with this name. */
bool stat_rows_seek(struct slice *rest, const char *name, struct slice *ret_value);
/* Returns the value of a row, or an empty slice if there is no such row. */
struct slice stat_rows_find(struct slice rows, const char *name);
/* The same for the row "<id>:<name>". */
struct slice stat_rows_find_of(struct slice rows, struct slice id, const char *name);
/* True if the row has this value. */
bool stat_rows_says(struct slice rows, const char *name, const char *value);

#define STAT_ROWS_REAL_MAX 1e15

/* Parses a decimal number.  Returns 0 if it is none, or beyond that limit. */
double stat_rows_real(struct slice value);
/* The same for the value of a row. */
double stat_rows_number(struct slice rows, const char *name);
