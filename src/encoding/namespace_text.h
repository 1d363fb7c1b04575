/*
 * namespace_text.h - takes a gateway's `key_prefix` out of the percent-encoded keys of statistics
 * and events.
 *
 * The prefix is not encoded, and may be empty. Tested in t/cluster/key_prefix.py and
 * t/fuzz/key_namespace.c.
 */
#pragma once
#include "base/slice.h"

/* Advances *key behind the prefix. Returns false, without a change, if the key lacks it. */
bool namespace_text_strip(struct slice prefix, struct slice *key);
/* Splits a line of "watch" into the parts before and behind the prefix of its key. A line without
 * a key, or with a hidden one, is the first part. Returns false if its key lacks the prefix. */
bool namespace_text_split(struct slice prefix, struct slice line, struct slice ret[2]);
