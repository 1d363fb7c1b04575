/*
 * intern.h - keeps one copy of each distinct text until the process ends.
 *
 * A struct that is copied between threads can so refer to a long text that rarely changes. Equal
 * texts have equal pointers. Any thread. Tested in t/unit/settings/pools_file.c.
 */
#pragma once
#include "base/slice.h"

#define INTERN_BYTES_MAX ((size_t)256 << 20) /* of all texts */

/* Returns the copy, which ends with a NUL. Returns NULL if out of memory or above the limit. */
const char *intern_text(struct slice text);
