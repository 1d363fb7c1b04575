/*
 * explain_json.h - converts a server's reply to "explain" to members of a JSON object.
 *
 * Tested in t/system/explain.py.
 */
#pragma once
#include "base/json.h"

/* Writes "key", the plain rows, and the rows "N:NAME" as the array "replicas". */
void explain_json_put(struct json *j, struct slice key, struct slice rows);
