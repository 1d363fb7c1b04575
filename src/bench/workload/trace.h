/*
 * trace.h - streams a request trace from a file in the format of trace_table.h.
 *
 * Skips blank lines. An invalid row ends the trace with an error that names the line, the column
 * and the expected content. The file may be larger than memory.
 */
#pragma once
#include "bench/workload/trace_table.h"

#define TRACE_LINE_MAX 4096u /* bytes */

struct trace;

/* Opens a regular file. Records after the first warmup (0..1) of its bytes are marked late. path
 * must outlive the trace. The caller frees the result with trace_close(). */
MUST_CHECK err_t trace_open(const char *path, double warmup, struct trace **ret,
                            struct err_detail *d);
void trace_close(struct trace *t);
/* Reads the next record; its key is valid until the next call. *ret_end is true at the end. */
MUST_CHECK err_t trace_next(struct trace *t, struct trace_record *ret, bool *ret_end,
                            struct err_detail *d);
/* True if the trace has a time column. Valid after the first record. */
bool trace_has_times(const struct trace *t);
