/*
 * process_pool.h - executes many runs in a few child processes and returns the results in order.
 *
 * A run that ends its process by an assertion or a signal fails without affecting other runs.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>

/*
 * Calls fn(i, result of i, arg) for each i in 0..count-1, spread over `jobs` child processes. ret
 * is an array of count results of size bytes each, initially zeroed. Returns count, or the lowest i
 * for which the process died. With jobs == 0 it runs in this process, for a debugger.
 */
unsigned process_pool_run(unsigned jobs, unsigned count, size_t size, void *ret,
                          void (*fn)(unsigned i, void *result, const void *arg), const void *arg);
/* Returns the number of cores. */
unsigned process_pool_jobs(void);
