/*
 * tar.h - reads the regular files of a tar archive in memory.
 *
 * Accepts the formats ustar and pax (POSIX.1-2001) and GNU, without compression. The archive may
 * be hostile. Any thread. Tested in t/system/ctl_install.py and t/fuzz/tar.c.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"

/* Both slices point into the archive. */
struct tar_file {
    struct slice name; /* without directories; ptr is NULL at the end of the archive */
    struct slice content;
};

/* Consumes the archive up to and including its next regular file. Skips directories.
 * ERR_INVALID: the archive is damaged or incomplete, or has a link or a special file. */
MUST_CHECK err_t tar_take(struct slice *archive, struct tar_file *ret, struct err_detail *d);
