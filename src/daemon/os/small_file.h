/*
 * small_file.h - small files that a node is given: settings, users, keys.
 *
 * Any thread.
 */
#pragma once
#include "base/err.h"
#include <stddef.h>

/*
 * Reads all that is left of a file into room, which is larger than any useful one.  ERR_IO: errno
 * says why; ERR_RANGE: it has size bytes or more.
 */
MUST_CHECK err_t small_file_read(int fd, char *room, size_t size, size_t *ret_len);
