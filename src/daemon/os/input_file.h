/*
 * input_file.h - reads a file for an event loop, which must not wait for a file system that hangs.
 *
 * A thread of its own, mp-read, copies the file into memory.  The event loop waits for that copy
 * for 0.5 s at most, and not at all while an earlier read of the same path hangs.  Threads that
 * have not called input_file_limit_waits() use the file themselves.
 *
 * Any thread.  Tested in t/scenarios/hung_disk.py.
 */
#pragma once
#include <sys/stat.h>

/* Marks the calling thread as an event loop. */
void input_file_limit_waits(void);

/* As open() with O_RDONLY, O_CLOEXEC and these flags.  fstat() shows the type, mode and size of the
 * file.  ETIMEDOUT: its file system does not answer. */
int input_file_open(const char *path, int flags);
/* As stat(), with ETIMEDOUT as above. */
int input_file_stat(const char *path, struct stat *ret);
