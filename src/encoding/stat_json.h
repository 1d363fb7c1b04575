/*
 * stat_json.h - what the value of a "STAT" row is in JSON, for all who show statistics so.
 */
#pragma once
#include "base/json.h"
#include "base/slice.h"

/*
 * Adds one value: decimal numbers as numbers, yes and no as true and false, "-" and nothing as
 * null, all else as text.  Rows that name something (ids, addresses, keys) are text whatever they
 * look like.
 */
void stat_json_put(struct json *j, struct slice name, struct slice value);
