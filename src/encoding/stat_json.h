/*
 * stat_json.h - converts what a server has sent to members of a JSON object.
 *
 * Tested in t/unit/ctl/cli/stat_query.c and t/unit/admin/admin.c.
 */
#pragma once
#include "base/json.h"
#include "base/slice.h"

/*
 * Writes the value of a "STAT" row: decimals as numbers, yes and no as booleans, "-" and "" as
 * null, and the rest as strings.  Identifiers (ids, addresses, keys) are always strings.  With
 * j->quotes_long_numbers, so are numbers that may overflow a reader's 64 bits.
 */
void stat_json_put(struct json *j, const char *name, struct slice value);
/* The same for a name that has no NUL at its end. */
void stat_json_put_row(struct json *j, struct slice name, struct slice value);
/* Writes all rows as one object.  Consecutive rows "a:b" and "a:c" nest: {"a":{"b":1,"c":2}}. */
void stat_json_put_rows(struct json *j, const char *name, struct slice rows);
/* Writes any bytes: as the string "name", or as "name_base64" if they are not UTF-8. */
void stat_json_put_bytes(struct json *j, const char *name, struct slice bytes);
