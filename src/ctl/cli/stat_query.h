/*
 * stat_query.h - "STAT name value" lines of an answer, gathered to look things up in.
 *
 * Rows are text: "STAT name value\r\n", one after the other.  All slices are lent by it.
 */
#pragma once
#include "base/buf.h"
#include "base/json.h"
#include "base/slice.h"
#include "encoding/stat_rows.h"
#include "net/client/text_client.h"
#include <stdbool.h>

/*
 * Adds the rows that a server answers to one line, which has no line end.  ERR_UNKNOWN: the server
 * does not know the command; ERR_DENIED: it complains.
 */
MUST_CHECK err_t stat_query_ask(struct text_client *l, const char *line, struct buf *ret,
                                struct err_detail *d);
/* Reads the answer to a line that was sent already. */
MUST_CHECK err_t stat_query_read(struct text_client *l, const char *line, struct buf *ret,
                                 struct err_detail *d);
struct slice stat_query_of(const struct buf *b);

/* The number in a row, or 0. */
uint64_t stat_query_number(struct slice rows, const char *name);
/* The next member of "stats cluster": its id, and where clients reach it. */
bool stat_query_member(struct slice *rest, struct slice *ret_id, struct slice *ret_client);

/*
 * All rows as members of a JSON object, values as encoding/stat_json.h has them; "a:b" becomes
 * {"a":{"b":...}}.
 */
void stat_query_json(struct json *j, struct slice rows);
