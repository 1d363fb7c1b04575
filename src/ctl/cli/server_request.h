/*
 * server_request.h - what verbs share: one line to the server and one back, and complaints about
 * the answer.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include "ctl/cli/subcommand.h"
#include <stdio.h>

/* Sends a line, without its end, and reads the first one of the answer. */
MUST_CHECK PRINTF(4, 5) err_t server_request_line(struct text_client *l, struct slice *ret,
                                                  struct err_detail *d, const char *fmt, ...);
/* The word of a line that stands behind count blanks; empty if there is none. */
struct slice server_request_word(struct slice line, unsigned count);
/* What a server says that it should not, as an error. */
err_t server_request_refuse(const struct text_client *l, struct slice line, struct err_detail *d);
/* Sends a line whose answer is OK if it is done, and says so in JSON if that is wanted. */
MUST_CHECK PRINTF(3, 4) err_t server_request_tell(struct subcommand_call *c, struct err_detail *d,
                                                  const char *fmt, ...);
/* A word that stands in a line of its own making: not empty, no blanks, no control characters. */
MUST_CHECK err_t server_request_check(const char *word, const char *what, struct err_detail *d);
/* The number that an option has, min..max; standard if it is not given. */
MUST_CHECK err_t server_request_number(const char *text, const char *option, uint32_t min,
                                       uint32_t max, uint32_t standard, uint32_t *ret,
                                       struct err_detail *d);
/* Seconds to live as they are sent: relative up to 30 days, a unix time above; 2038 at most. */
int64_t server_request_ttl(int64_t ttl);
/* All of a file, at most max bytes; name is for complaints. */
MUST_CHECK err_t server_request_file(FILE *file, const char *name, size_t max, struct buf *ret,
                                     struct err_detail *d);
