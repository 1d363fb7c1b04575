/*
 * sandbox.h - restricts system calls with a seccomp filter.
 *
 * A compromised node cannot run programs, inspect processes or gain new kinds of access.  The
 * filter is permanent and covers all threads.  Requires libseccomp at build time.
 */
#pragma once
#include "base/err.h"

/* Installs the filter; call after all steps that need root.  ERR_UNKNOWN: the build or kernel
 * lacks seccomp, or a sanitizer is active.  Any thread. */
MUST_CHECK err_t sandbox_close(struct err_detail *d);
