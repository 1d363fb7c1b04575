/*
 * config_convert.h - converts memcached's configuration files to the format of magpie.conf.
 *
 * Reads Debian's /etc/memcached.conf (options and "logfile") and /etc/sysconfig/memcached of
 * Red Hat and SUSE (shell assignments).  Understands quotes and comments; expands nothing.
 * Options that the systemd unit replaces (-d, -P, -u, logfile) become comments, and so do
 * redirections and other words that memcached ignores.
 * Tested in t/system/convert.py.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "base/slice.h"

/*
 * Appends the converted text to *out.  On failure *d names the first error, and *ret_line is its
 * line, or 0 if the error concerns the whole file.
 */
MUST_CHECK err_t config_convert_text(struct slice text, struct buf *out, unsigned *ret_line,
                                     struct err_detail *d);
