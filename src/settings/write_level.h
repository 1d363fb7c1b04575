/*
 * write_level.h - how many nodes must have a write before it is answered: write_level, and
 * write_levels for keys with a prefix.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"

/* In the order of the setting's choices. */
enum write_level { WRITE_LEVEL_ONE, WRITE_LEVEL_ALL, WRITE_LEVEL_QUORUM };

/* Rules are "PREFIX=LEVEL,PREFIX=LEVEL"; the longest prefix of the key counts, else otherwise. */
enum write_level write_level_of(const char *rules, struct slice key, enum write_level otherwise);
/* Says what is wrong with rules. */
MUST_CHECK err_t write_level_check(const char *rules, struct err_detail *d);
