/*
 * sandbox.h - the system calls that a node needs, and no others: who takes it over by a bug can
 * start no program, look into no process, and get no new kind of access to the machine.
 *
 * Needs libseccomp when it is built.  It holds for all threads and for good.
 */
#pragma once
#include "base/err.h"

/*
 * Closes it.  ERR_UNKNOWN: this build or this kernel has no such filters, or a sanitizer needs more
 * calls than the node.  After everything that a node does only once as root.  Any thread.
 */
MUST_CHECK err_t sandbox_close(struct err_detail *d);
