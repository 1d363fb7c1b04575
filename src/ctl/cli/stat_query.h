/*
 * stat_query.h - fetches "stats" replies and looks up values in them.
 *
 * Rows are consecutive "STAT name value\r\n" lines. Returned slices point into them.
 */
#pragma once
#include "base/buf.h"
#include "base/slice.h"
#include "encoding/stat_rows.h"
#include "net/client/text_client.h"
#include <stdbool.h>

/* Sends a line, adding CRLF, and appends the reply's rows to *ret. ERR_UNKNOWN: the command is
 * not supported. ERR_DENIED: another error reply. */
MUST_CHECK err_t stat_query_ask(struct text_client *l, const char *line, struct buf *ret,
                                struct err_detail *d);
/* The same, but those two are no errors. */
MUST_CHECK err_t stat_query_try(struct text_client *l, const char *line, struct buf *ret,
                                struct err_detail *d);
/* Reads the answer to a line that was sent already. */
MUST_CHECK err_t stat_query_read(struct text_client *l, const char *line, struct buf *ret,
                                 struct err_detail *d);
/* Returns ERR_DENIED, and quotes the error reply. */
err_t stat_query_refuse(const struct text_client *l, struct slice answer, struct err_detail *d);
struct slice stat_query_of(const struct buf *b);

/* The number in a row, or 0. */
uint64_t stat_query_number(struct slice rows, const char *name);
/* Takes the next row "<first>-<last> <id>" of "cluster ring". */
bool stat_query_range(struct slice *rest, uint32_t *ret_first, uint32_t *ret_last,
                      struct slice *ret_id);
