/*
 * stat_json.h - converts the value of a "STAT" row to JSON.  Tested in t/system/ctl.py.
 */
#pragma once
#include "base/json.h"
#include "base/slice.h"

/* Writes decimals as numbers, yes and no as booleans, "-" and "" as null, and the rest as
 * strings.  Identifiers (ids, addresses, keys) are always strings. */
void stat_json_put(struct json *j, struct slice name, struct slice value);
