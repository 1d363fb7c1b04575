/*
 * small_file.h - reads small files (settings, users, keys) into a fixed buffer, and replaces them.
 *
 * Any thread.  Tested in t/system/auth.py.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include <stddef.h>

/* Reads fd to its end.  ERR_IO: see errno; ERR_RANGE: it has size bytes or more. */
MUST_CHECK err_t small_file_read(int fd, char *room, size_t size, size_t *ret_len);
/* Replaces a file atomically and durably, with mode 600.  Returns 0 or errno. */
int small_file_replace(const char *path, struct slice text);
/* Tests whether small_file_replace() would work, and leaves the file.  Returns 0 or errno. */
int small_file_try(const char *path);
