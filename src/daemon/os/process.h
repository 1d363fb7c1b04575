/*
 * process.h - sets resource limits, daemonizes and manages the pid file.
 *
 * Main thread; all but process_remove_pid() before other threads start.  Tested in
 * t/system/process.py.
 */
#pragma once
#include "base/err.h"
#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* Descriptors beside the connections: listeners, loops, standard streams, what libraries open. */
#define PROCESS_RESERVED_FDS(threads) (64u + 4u * (unsigned)(threads))

/* Raises RLIMIT_NOFILE to the hard limit, because the sandbox forbids that later, and the hard
 * limit to connections + reserved if it can.  A hard limit of at least connections is
 * tolerated: accepting then pauses when descriptors run out. */
MUST_CHECK err_t process_limit_files(size_t connections, size_t reserved, struct err_detail *d);
/* Raises the limit for core files as far as it goes. */
MUST_CHECK err_t process_limit_core(struct err_detail *d);
/* Locks all memory, and future mappings if the limit can be lifted.  Call as root: afterwards
 * the limit would keep threads from starting. */
MUST_CHECK err_t process_lock_memory(struct err_detail *d);

/*
 * Continues in a child without a terminal.  The parent exits with 0 on process_ready(), so clients
 * can connect at once, or with the child's code if that exits first.  Messages go to standard error
 * until then.  Pass *ret_ready to process_ready().
 */
MUST_CHECK err_t process_daemonize(int *ret_ready, struct err_detail *d);
/* Notifies the parent.  close_streams redirects the standard streams to /dev/null; change_dir
 * changes to "/".  A negative ready is allowed. */
void process_ready(int ready, bool close_streams, bool change_dir);

/* Writes or overwrites the pid file and stores its absolute path for process_remove_pid().
 * owner: the user that may overwrite it later, or (uid_t)-1. */
MUST_CHECK err_t process_write_pid(const char *path, uid_t owner, struct err_detail *d);
/* Removes what process_write_pid() wrote, if it did. */
void process_remove_pid(void);
