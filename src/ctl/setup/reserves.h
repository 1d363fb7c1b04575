/*
 * reserves.h - chooses the reserves of the pools in a folder of `magpiectl init`.
 *
 * A team gets 15 %, sessions 10 % and locks 1 %. If these would add up to too much, all of them
 * shrink by one factor, so the last team gets as much as the first. A comment in node/pools records
 * the factor. A reserve with any other value is the operator's, and never changes.
 * Errors and texts go to the file set.
 * Tested in t/system/ctl_init.py and t/scenarios/init_limits.py.
 */
#pragma once
#include "ctl/setup/pools_text.h"

/* Makes room for one more reserve, and returns its option. May move the lines of the file. */
const char *reserves_add(struct file_set *s, enum pools_text_use use);
/* Gives the room of removed pools to the others. */
void reserves_grow(struct file_set *s);
/* Adds a notice if the reserves are lower than in an earlier node/pools, which may be NULL. */
void reserves_report(struct file_set *s, const char *earlier);
