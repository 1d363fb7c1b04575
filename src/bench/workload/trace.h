/*
 * trace.h - reads a trace of requests to keys from a file, a table as trace_table.h has it.
 *
 * Blank lines are skipped.  Anything else that is no request ends the trace with an error that
 * names the line, the column, and what was expected.  The file is read in pieces and may be larger
 * than memory.
 */
#pragma once
#include "bench/workload/trace_table.h"

#define TRACE_LINE_MAX 4096u /* bytes */

struct trace;

/*
 * Opens a regular file; records behind the first warmup (0..1) of its bytes are late.  Keeps path.
 * Gives: trace_close().
 */
MUST_CHECK err_t trace_open(const char *path, double warmup, struct trace **ret,
                            struct err_detail *d);
void trace_close(struct trace *t);
/* The next record, whose key is lent until the next call; *ret_end is true if there is none. */
MUST_CHECK err_t trace_next(struct trace *t, struct trace_record *ret, bool *ret_end,
                            struct err_detail *d);
/* True if the records have times; known from the first on. */
bool trace_has_times(const struct trace *t);
