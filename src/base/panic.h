/*
 * panic.h - prints a crash report on a failed assertion or a fatal signal.
 *
 * The report has build, signal, time, thread and backtrace.  It goes to standard error and the log
 * file, using only async-signal-safe calls.  The signal's default action follows (core dump).
 */
#pragma once
#include <assert.h>
#include <stdint.h>

/* Checks too costly for production; assert() itself is always on. */
#ifdef MAGPIE_DEBUG
#define DEBUG_ASSERT(condition) assert(condition)
#else
#define DEBUG_ASSERT(condition) ((void)sizeof(condition))
#endif

/* Installs handlers for SIGABRT, SIGSEGV, SIGBUS, SIGFPE and SIGILL, except where one exists (a
 * sanitizer's).  Stores the pointer build.  Call once, before starting threads. */
void panic_install(const char *build);
/* Names the functions in backtraces.  table has lines of "OFFSET SIZE NAME", with hexadecimal
 * numbers.  Stores the pointer.  Call before starting threads. */
void panic_set_functions(const char *table, uintptr_t load_address);
/* Names a new file that a crash creates for its report if there is no log file.  Stores the
 * pointer.  Call before starting threads. */
void panic_set_file(const char *path);
/* Sets the log file that also receives the report; -1: none. */
void panic_set_log(int fd);
/* Gives the calling thread an alternate signal stack, so that a stack overflow is reported too.
 * Optional; once per thread. */
void panic_thread_start(void);
void panic_thread_stop(void);
