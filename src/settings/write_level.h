/*
 * write_level.h - selects the write consistency level of a key: how many nodes must have a write
 * before the reply.  Implements the settings write_level and write_levels.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"

/* In the order of the setting's choices. */
enum write_level { WRITE_LEVEL_ONE, WRITE_LEVEL_ALL, WRITE_LEVEL_QUORUM };

/* rules: "PREFIX=LEVEL,...".  Returns the level of the longest matching prefix, or otherwise. */
enum write_level write_level_of(const char *rules, struct slice key, enum write_level otherwise);
MUST_CHECK err_t write_level_check(const char *rules, struct err_detail *d);
